# Alerts for mirrors of nbdkit dmio.  dmio.rules.test.yml tests them: promtool test rules dmio.rules.test.yml

groups:
  - name: dmio
    rules:
      - alert: DmioDown
        expr: up{job="dmio"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The mirror {{ $labels.instance }} does not answer.

      - alert: DmioWritesRefused
        expr: dmio_writes_refused == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Writes to the mirror {{ $labels.instance }} fail.
          description: "'dmioctl status' says why."

      - alert: DmioDegraded
        expr: dmio_leg_state{dmio_leg_state="in sync"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Region {{ $labels.leg }} ({{ $labels.region }}) is not in sync.

      - alert: DmioLogCopyLost
        expr: dmio_log_copies_in_use < dmio_log_copies
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A copy of the log of the mirror {{ $labels.instance }} is not in use.

      - alert: DmioLegStuck
        expr: dmio_leg_stuck == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Region {{ $labels.leg }} ({{ $labels.region }}) does not come back by itself.
          description: It may have been used without the mirror (split brain).  'dmioctl status' says why.

      - alert: DmioBadSectors
        expr: increase(dmio_leg_repaired_bytes_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: Region {{ $labels.leg }} ({{ $labels.region }}) had data that could not be read.
          description: It has been written again.  Look at the disk before there is more.

      - alert: DmioLegsDiffer
        expr: increase(dmio_events_total{event="scrub-difference"}[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: The regions of the mirror {{ $labels.instance }} differ.
          description: A disk has changed data by itself.  'dmioctl scrub status' says where.

      - alert: DmioWrongData
        expr: increase(dmio_leg_wrong_bytes_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: Region {{ $labels.leg }} ({{ $labels.region }}) has returned wrong data.
          description: It has been written again.  Look at the disk before there is more.

      - alert: DmioDataLost
        expr: increase(dmio_events_total{event="data-lost"}[1d]) > 0
        labels: {severity: critical}
        annotations:
          summary: A block of the mirror {{ $labels.instance }} is wrong on all regions.
          description: "'dmioctl scrub start' finds all such blocks."

      - alert: DmioSlowLeg
        expr: |
          rate(dmio_leg_request_seconds_sum{operation="write"}[10m])
            / rate(dmio_leg_request_seconds_count{operation="write"}[10m]) > 0.01
          and on (instance, leg)
            rate(dmio_leg_request_seconds_sum{operation="write"}[10m])
              / rate(dmio_leg_request_seconds_count{operation="write"}[10m])
            > on (instance) group_left 10 *
              min by (instance) (rate(dmio_leg_request_seconds_sum{operation="write"}[10m])
                / rate(dmio_leg_request_seconds_count{operation="write"}[10m]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Region {{ $labels.leg }} ({{ $labels.region }}) makes all writes slow.
