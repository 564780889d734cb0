# promtool test rules dmio.rules.test.yml
# tests/plugin/test-health.sh tests the alert of each cause, on the metrics of real mirrors.

rule_files:
  - dmio.rules.yml

evaluation_interval: 1m

tests:
  # All is well.
  - interval: 1m
    input_series:
      - series: up{job="dmio", instance="a"}
        values: 1x60
      - series: dmio_leg_request_seconds_sum{instance="a", leg="0", region="a.img", operation="write"}
        values: 0+0.06x60
      - series: dmio_leg_request_seconds_count{instance="a", leg="0", region="a.img", operation="write"}
        values: 0+60x60
    alert_rule_test:
      - {eval_time: 50m, alertname: DmioDown}
      - {eval_time: 50m, alertname: DmioDegraded}
      - {eval_time: 50m, alertname: DmioLabelDamaged}
      - {eval_time: 50m, alertname: DmioSpareUnusable}
      - {eval_time: 50m, alertname: DmioBadSectors}
      - {eval_time: 50m, alertname: DmioSlowLeg}

  # Nothing is.
  - interval: 1m
    input_series:
      - series: up{job="dmio", instance="b"}
        values: 1x9 0x50
      - series: dmio_problem{instance="b", cause="leg-not-in-sync", severity="warning", leg="1", region="b.img"}
        values: _x10 1x50
      - series: dmio_problem{instance="b", cause="label-damaged", severity="warning"}
        values: _x10 1x50
      - series: dmio_problem{instance="b", cause="spare-unusable", severity="warning"}
        values: _x10 1x50
      - series: dmio_leg_repaired_bytes_total{instance="b", leg="1", region="b.img"}
        values: 0x9 4096x50
      - series: dmio_leg_wrong_bytes_total{instance="b", leg="1", region="b.img"}
        values: 0x9 4096x50
      - series: dmio_leg_request_seconds_sum{instance="b", leg="0", region="a.img", operation="write"}
        values: 0+0.06x60
      - series: dmio_leg_request_seconds_count{instance="b", leg="0", region="a.img", operation="write"}
        values: 0+60x60
      - series: dmio_leg_request_seconds_sum{instance="b", leg="1", region="b.img", operation="write"}
        values: 0+3x60
      - series: dmio_leg_request_seconds_count{instance="b", leg="1", region="b.img", operation="write"}
        values: 0+60x60
    alert_rule_test:
      - eval_time: 30m
        alertname: DmioDown
        exp_alerts:
          - exp_labels: {severity: critical, job: dmio, instance: b}
            exp_annotations:
              summary: The mirror b does not answer.
      - {eval_time: 12m, alertname: DmioDegraded}
      - eval_time: 30m
        alertname: DmioDegraded
        exp_alerts:
          - exp_labels:
              {cause: leg-not-in-sync, severity: warning, instance: b, leg: "1", region: b.img}
            exp_annotations:
              summary: Region 1 (b.img) is not in sync.
      - eval_time: 12m
        alertname: DmioLabelDamaged
        exp_alerts:
          - exp_labels: {cause: label-damaged, severity: warning, instance: b}
            exp_annotations:
              summary: The label of a disk of the mirror b is damaged, and cannot be written.
              description: "'dmioctl status' says which.  Replace that disk."
      - {eval_time: 12m, alertname: DmioSpareUnusable}
      - eval_time: 30m
        alertname: DmioSpareUnusable
        exp_alerts:
          - exp_labels: {cause: spare-unusable, severity: warning, instance: b}
            exp_annotations:
              summary: A spare of the mirror b cannot be used.
              description: "'dmioctl status' says why."
      - eval_time: 30m
        alertname: DmioBadSectors
        exp_alerts:
          - exp_labels: {severity: info, instance: b, leg: "1", region: b.img}
            exp_annotations:
              summary: Region 1 (b.img) had data that could not be read.
              description: It has been written again.  Look at the disk before there is more.
      - eval_time: 30m
        alertname: DmioWrongData
        exp_alerts:
          - exp_labels: {severity: info, instance: b, leg: "1", region: b.img}
            exp_annotations:
              summary: Region 1 (b.img) has returned wrong data.
              description: It has been written again.  Look at the disk before there is more.
      - eval_time: 40m
        alertname: DmioSlowLeg
        exp_alerts:
          - exp_labels: {severity: info, instance: b, leg: "1", region: b.img, operation: write}
            exp_annotations:
              summary: Region 1 (b.img) makes all writes slow.

  # One exporter has a quick mirror, a slow one whose device has failed, and one that is down.
  - interval: 1m
    input_series:
      - series: dmio_up{instance="c", mirror="gone"}
        values: 0x60
      - series: dmio_problem{instance="c", mirror="slow", cause="device-failed", severity="critical"}
        values: 1x60
      - series: dmio_leg_request_seconds_sum{instance="c", mirror="quick", leg="0", operation="write"}
        values: 0+0.06x60
      - series: dmio_leg_request_seconds_count{instance="c", mirror="quick", leg="0", operation="write"}
        values: 0+60x60
      - series: dmio_leg_request_seconds_sum{instance="c", mirror="slow", leg="0", operation="write"}
        values: 0+3x60
      - series: dmio_leg_request_seconds_count{instance="c", mirror="slow", leg="0", operation="write"}
        values: 0+60x60
    alert_rule_test:
      - {eval_time: 40m, alertname: DmioSlowLeg}
      - eval_time: 5m
        alertname: DmioMirrorDown
        exp_alerts:
          - exp_labels: {severity: critical, instance: c, mirror: gone}
            exp_annotations:
              summary: The server of the mirror gone on c does not run, or hangs.
              description: "'dmioctl start gone' starts it, or says why not."
      - eval_time: 5m
        alertname: DmioDeviceFailed
        exp_alerts:
          - exp_labels: {cause: device-failed, severity: critical, instance: c, mirror: slow}
            exp_annotations:
              summary: The device of the mirror slow gives only errors.
              description: "'dmioctl status' says what to do."

  # A standby host: another serves one volume, and a second is stopped and has lost a copy.
  - interval: 1m
    input_series:
      - series: dmio_up{instance="d", mirror="hot"}
        values: 0x60
      - series: dmio_volume_served{instance="d", mirror="hot", uuid="1", where="elsewhere"}
        values: 1x60
      - series: dmio_volume_whole{instance="d", mirror="cold", uuid="2"}
        values: 0x60
    alert_rule_test:
      - {eval_time: 15m, alertname: DmioMirrorDown}
      - eval_time: 15m
        alertname: DmioVolumeLacksCopies
        exp_alerts:
          - exp_labels: {severity: warning, instance: d, mirror: cold, uuid: "2"}
            exp_annotations:
              summary: The volume cold lacks copies.

  # A thin volume can take more than there is.
  - interval: 1m
    input_series:
      - series: dmio_machine_overcommitted{instance="e"}
        values: 1x60
      - series: dmio_file_system_overcommitted{device="8:1"}
        values: 1x60
      - series: dmio_leg_promised_bytes{leg="0", region="a.img"}
        values: 95x60
      - series: dmio_leg_free_bytes{leg="0", region="a.img"}
        values: 100x60
    alert_rule_test:
      - eval_time: 35m
        alertname: DmioMachineOvercommitted
        exp_alerts:
          - exp_labels: {severity: warning, instance: e}
            exp_annotations:
              summary: Machine e may run full.
              description: Its volumes can take over 90 % of what is free.  Add room, or move some.
      - eval_time: 35m
        alertname: DmioFileSystemOvercommitted
        exp_alerts:
          - exp_labels: {severity: warning, device: "8:1"}
            exp_annotations:
              summary: File system 8:1 may run full.
              description: "'dmioctl status --check' names a leg there.  Add room, or move some."
      - eval_time: 35m
        alertname: DmioLegOvercommitted
        exp_alerts:
          - exp_labels: {severity: info, leg: "0", region: a.img}
            exp_annotations:
              summary: Region 0 (a.img) may fill its file system.
