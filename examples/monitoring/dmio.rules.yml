# Alerts for mirrors of nbdkit dmio.  dmio.rules.test.yml tests them: promtool test rules dmio.rules.test.yml

groups:
  - name: dmio
    rules:
      - alert: DmioDown
        expr: up{job="dmio"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The mirror {{ or $labels.mirror $labels.instance }} does not answer.

      # An exporter for all mirrors still answers then.
      - alert: DmioMirrorDown
        expr: dmio_up == 0 unless on (job, instance, mirror) dmio_volume_served{where="elsewhere"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The server of the mirror {{ $labels.mirror }} on {{ $labels.instance }} does not run, or hangs.
          description: "'dmioctl start {{ $labels.mirror }}' starts it, or says why not."

      # A volume that no server looks after loses copies unnoticed.
      - alert: DmioVolumeLacksCopies
        expr: dmio_volume_whole == 0 unless on (uuid) dmio_volume_served{where="here"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The volume {{ $labels.mirror }} lacks copies.

      # One for each cause of ill health, see dmio(7).  The server says how severe it is.
      - alert: DmioWritesRefused
        expr: dmio_problem{cause="writes-refused"}
        for: 1m
        annotations:
          summary: Writes to the mirror {{ or $labels.mirror $labels.instance }} fail.
          description: "'dmioctl status' says why."

      - alert: DmioLegStuck
        expr: dmio_problem{cause="leg-stuck"}
        for: 1m
        annotations:
          summary: Region {{ $labels.leg }} ({{ $labels.region }}) does not come back by itself.
          description: It may have been used without the mirror (split brain).  'dmioctl status' says why.

      - alert: DmioDegraded
        expr: dmio_problem{cause="leg-not-in-sync"}
        for: 5m
        annotations:
          summary: Region {{ $labels.leg }} ({{ $labels.region }}) is not in sync.

      - alert: DmioLegUnreachable
        expr: dmio_problem{cause="leg-unreachable"}
        for: 1m
        annotations:
          summary: Region {{ $labels.leg }} ({{ $labels.region }}) cannot be reached.

      - alert: DmioLegUnflushed
        expr: dmio_problem{cause="leg-unflushed"}
        for: 1m
        annotations:
          summary: Region {{ $labels.leg }} ({{ $labels.region }}) has failed a flush.

      - alert: DmioLegHanging
        expr: dmio_problem{cause="leg-hanging"}
        for: 1m
        annotations:
          summary: Region {{ $labels.leg }} ({{ $labels.region }}) does not answer a request.

      - alert: DmioLegSlow
        expr: dmio_problem{cause="leg-slow"}
        for: 1m
        annotations:
          summary: Region {{ $labels.leg }} ({{ $labels.region }}) is much slower than the others.

      - alert: DmioLegUnreliable
        expr: dmio_problem{cause="leg-unreliable"}
        annotations:
          summary: Region {{ $labels.leg }} ({{ $labels.region }}) keeps failing, or returning bad blocks.

      - alert: DmioNoFlush
        expr: dmio_problem{cause="no-flush"}
        annotations:
          summary: A server of the mirror {{ or $labels.mirror $labels.instance }} offers neither flush nor FUA.

      - alert: DmioSpaceLow
        expr: dmio_problem{cause="space-low"}
        annotations:
          summary: A file system of the mirror {{ or $labels.mirror $labels.instance }} is nearly full.
          description: "'dmioctl status' says which.  Free space there, or trim the volume."

      - alert: DmioReconciling
        expr: dmio_problem{cause="reconciling"}
        for: 10m
        annotations:
          summary: The regions of the mirror {{ or $labels.mirror $labels.instance }} are still being reconciled.

      - alert: DmioReplaceStuck
        expr: dmio_problem{cause="replace-stuck"}
        for: 5m
        annotations:
          summary: Region {{ $labels.leg }} ({{ $labels.region }}) cannot take the place of the old one.
          description: "'dmioctl status' says why."

      - alert: DmioLogCopyLost
        expr: dmio_problem{cause="log-copy-unused"}
        for: 5m
        annotations:
          summary: A copy of the log of the mirror {{ or $labels.mirror $labels.instance }} is not in use.

      - alert: DmioLogCopyUnreachable
        expr: dmio_problem{cause="log-copy-unreachable"}
        for: 1m
        annotations:
          summary: A copy of the log of the mirror {{ or $labels.mirror $labels.instance }} cannot be reached.

      - alert: DmioChecksumCopyLost
        expr: dmio_problem{cause="checksum-copy-unused"}
        for: 5m
        annotations:
          summary: A copy of the checksums of the mirror {{ or $labels.mirror $labels.instance }} is not in use.

      - alert: DmioDamageRepairable
        expr: dmio_problem{cause="damage-repairable"}
        annotations:
          summary: A region of the mirror {{ or $labels.mirror $labels.instance }} has wrong blocks.
          description: "'dmioctl status' lists the places, and says what to do."

      - alert: DmioLegsDiffer
        expr: dmio_problem{cause="damage-undecided"}
        annotations:
          summary: The regions of the mirror {{ or $labels.mirror $labels.instance }} differ.
          description: "'dmioctl status' lists the places, and says what to do."

      - alert: DmioDataUnreadable
        expr: dmio_problem{cause="damage-unreadable"}
        annotations:
          summary: A block of the mirror {{ or $labels.mirror $labels.instance }} cannot be read from any region.
          description: "'dmioctl status' lists the places, and says what to do."

      - alert: DmioDataLost
        expr: dmio_problem{cause="damage-lost"}
        annotations:
          summary: A block of the mirror {{ or $labels.mirror $labels.instance }} is wrong on all regions.
          description: "'dmioctl status' lists the places, and says what to do."

      - alert: DmioLabelDamaged
        expr: dmio_problem{cause="label-damaged"}
        annotations:
          summary: The label of a disk of the mirror {{ or $labels.mirror $labels.instance }} is damaged, and cannot be written.
          description: "'dmioctl status' says which.  Replace that disk."

      - alert: DmioSpareUnusable
        expr: dmio_problem{cause="spare-unusable"}
        for: 5m
        annotations:
          summary: A spare of the mirror {{ or $labels.mirror $labels.instance }} cannot be used.
          description: "'dmioctl status' says why."

      - alert: DmioNoTakeover
        expr: dmio_problem{cause="no-takeover"}
        for: 1m
        annotations:
          summary: No other host could take over the mirror {{ or $labels.mirror $labels.instance }}.
          description: "'dmioctl status' says why."

      - alert: DmioStateUnwritable
        expr: dmio_problem{cause="state-unwritable"}
        annotations:
          summary: The state file of the mirror {{ or $labels.mirror $labels.instance }} cannot be written.
          description: "'dmioctl status' says what to do."

      - alert: DmioDeviceFailed
        expr: dmio_problem{cause="device-failed"}
        annotations:
          summary: The device of the mirror {{ or $labels.mirror $labels.instance }} gives only errors.
          description: "'dmioctl status' says what to do."

      - alert: DmioDeviceMisused
        expr: dmio_problem{cause="device-misused"}
        annotations:
          summary: The device of the mirror {{ or $labels.mirror $labels.instance }} holds swap or /var.
          description: "'dmioctl status' says what to do."

      - alert: DmioSnapshotCopying
        expr: dmio_problem{cause="snapshot-copying"}
        for: 1h
        annotations:
          summary: Snapshots of the mirror {{ or $labels.mirror $labels.instance }} lack a copy.
          description: "'dmioctl status' says what to do."

      - alert: DmioSnapshotDegraded
        expr: dmio_problem{cause="snapshot-degraded"}
        annotations:
          summary: A snapshot of the mirror {{ or $labels.mirror $labels.instance }} is damaged or cannot be copied.
          description: "'dmioctl status' says what to do."

      - alert: DmioRollingBack
        expr: dmio_problem{cause="rolling-back"}
        for: 1h
        annotations:
          summary: The rollback of the mirror {{ or $labels.mirror $labels.instance }} has not ended.
          description: "'dmioctl status' says what to do."

  # Early signs, in a mirror that may be healthy.
  - name: dmio-trends
    rules:
      - alert: DmioBadSectors
        expr: increase(dmio_leg_repaired_bytes_total[1d]) > 0
        labels: {severity: info}
        annotations:
          summary: Region {{ $labels.leg }} ({{ $labels.region }}) had data that could not be read.
          description: It has been written again.  Look at the disk before there is more.

      - alert: DmioWrongData
        expr: increase(dmio_leg_wrong_bytes_total[1d]) > 0
        labels: {severity: info}
        annotations:
          summary: Region {{ $labels.leg }} ({{ $labels.region }}) has returned wrong data.
          description: It has been written again.  Look at the disk before there is more.

      - alert: DmioSlowLeg
        expr: |
          rate(dmio_leg_request_seconds_sum{operation="write"}[10m])
            / rate(dmio_leg_request_seconds_count{operation="write"}[10m]) > 0.01
          and on (instance, mirror, leg)
            rate(dmio_leg_request_seconds_sum{operation="write"}[10m])
              / rate(dmio_leg_request_seconds_count{operation="write"}[10m])
            > on (instance, mirror) group_left 10 *
              min by (instance, mirror) (rate(dmio_leg_request_seconds_sum{operation="write"}[10m])
                / rate(dmio_leg_request_seconds_count{operation="write"}[10m]))
        for: 10m
        labels: {severity: info}
        annotations:
          summary: Region {{ $labels.leg }} ({{ $labels.region }}) makes all writes slow.

      - alert: DmioBackupFailed
        expr: dmio_backup_failed == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The backup to {{ $labels.target }} fails.
          description: "'dmioctl status' says why."

      - alert: DmioMachineOvercommitted
        expr: dmio_machine_overcommitted == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Machine {{ or $labels.machine $labels.instance }} may run full.
          description: Its volumes can take over 90 % of what is free.  Add room, or move some.

      - alert: DmioFileSystemOvercommitted
        expr: dmio_file_system_overcommitted == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: File system {{ $labels.device }} may run full.
          description: "'dmioctl status --check' names a leg there.  Add room, or move some."

      - alert: DmioLegOvercommitted
        expr: dmio_leg_promised_bytes > 0.9 * dmio_leg_free_bytes
        for: 30m
        labels: {severity: info}
        annotations:
          summary: Region {{ $labels.leg }} ({{ $labels.region }}) may fill its file system.
