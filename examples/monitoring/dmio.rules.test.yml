# promtool test rules dmio.rules.test.yml

rule_files:
  - dmio.rules.yml

evaluation_interval: 1m

tests:
  # All is well.
  - interval: 1m
    input_series:
      - series: up{job="dmio", instance="a"}
        values: 1x60
      - series: dmio_writes_refused{instance="a"}
        values: 0x60
      - series: dmio_leg_state{instance="a", leg="0", region="a.img", dmio_leg_state="in sync"}
        values: 1x60
      - series: dmio_leg_state{instance="a", leg="0", region="a.img", dmio_leg_state="failed"}
        values: 0x60
      - series: dmio_log_copies{instance="a"}
        values: 2x60
      - series: dmio_log_copies_in_use{instance="a"}
        values: 2x60
      - series: dmio_leg_request_seconds_sum{instance="a", leg="0", region="a.img", operation="write"}
        values: 0+0.06x60
      - series: dmio_leg_request_seconds_count{instance="a", leg="0", region="a.img", operation="write"}
        values: 0+60x60
      - series: dmio_events_total{instance="a", event="scrub-difference"}
        values: 0x60
      - series: dmio_events_total{instance="a", event="scrub-ended"}
        values: 0+1x60
    alert_rule_test:
      - {eval_time: 50m, alertname: DmioDown}
      - {eval_time: 50m, alertname: DmioLegsDiffer}
      - {eval_time: 50m, alertname: DmioWritesRefused}
      - {eval_time: 50m, alertname: DmioDegraded}
      - {eval_time: 50m, alertname: DmioLogCopyLost}
      - {eval_time: 50m, alertname: DmioLegStuck}
      - {eval_time: 50m, alertname: DmioBadSectors}
      - {eval_time: 50m, alertname: DmioSlowLeg}

  # Nothing is.
  - interval: 1m
    input_series:
      - series: up{job="dmio", instance="b"}
        values: 1x9 0x50
      - series: dmio_writes_refused{instance="b"}
        values: 0x9 1x50
      - series: dmio_leg_state{instance="b", leg="1", region="b.img", dmio_leg_state="in sync"}
        values: 1x9 0x50
      - series: dmio_log_copies{instance="b"}
        values: 2x60
      - series: dmio_log_copies_in_use{instance="b"}
        values: 2x9 1x50
      - series: dmio_leg_stuck{instance="b", leg="1", region="b.img"}
        values: 0x9 1x50
      - series: dmio_leg_repaired_bytes_total{instance="b", leg="1", region="b.img"}
        values: 0x9 4096x50
      - series: dmio_leg_wrong_bytes_total{instance="b", leg="1", region="b.img"}
        values: 0x9 4096x50
      - series: dmio_events_total{instance="b", event="data-lost"}
        values: 0x9 1x50
      - series: dmio_events_total{instance="b", event="scrub-difference"}
        values: 0x9 1x50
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
      - eval_time: 30m
        alertname: DmioWritesRefused
        exp_alerts:
          - exp_labels: {severity: critical, instance: b}
            exp_annotations:
              summary: Writes to the mirror b fail.
              description: "'dmioctl status' says why."
      - {eval_time: 12m, alertname: DmioDegraded}
      - eval_time: 30m
        alertname: DmioDegraded
        exp_alerts:
          - exp_labels:
              {severity: warning, instance: b, leg: "1", region: b.img, dmio_leg_state: in sync}
            exp_annotations:
              summary: Region 1 (b.img) is not in sync.
      - eval_time: 30m
        alertname: DmioLogCopyLost
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: A copy of the log of the mirror b is not in use.
      - eval_time: 30m
        alertname: DmioLegStuck
        exp_alerts:
          - exp_labels: {severity: critical, instance: b, leg: "1", region: b.img}
            exp_annotations:
              summary: Region 1 (b.img) does not come back by itself.
              description: It may have been used without the mirror (split brain).  'dmioctl status' says why.
      - eval_time: 30m
        alertname: DmioBadSectors
        exp_alerts:
          - exp_labels: {severity: warning, instance: b, leg: "1", region: b.img}
            exp_annotations:
              summary: Region 1 (b.img) had data that could not be read.
              description: It has been written again.  Look at the disk before there is more.
      - eval_time: 30m
        alertname: DmioLegsDiffer
        exp_alerts:
          - exp_labels: {severity: warning, instance: b, event: scrub-difference}
            exp_annotations:
              summary: The regions of the mirror b differ.
              description: A disk has changed data by itself.  'dmioctl scrub status' says where.
      - eval_time: 30m
        alertname: DmioWrongData
        exp_alerts:
          - exp_labels: {severity: warning, instance: b, leg: "1", region: b.img}
            exp_annotations:
              summary: Region 1 (b.img) has returned wrong data.
              description: It has been written again.  Look at the disk before there is more.
      - eval_time: 30m
        alertname: DmioDataLost
        exp_alerts:
          - exp_labels: {severity: critical, instance: b, event: data-lost}
            exp_annotations:
              summary: A block of the mirror b is wrong on all regions.
              description: "'dmioctl scrub start' finds all such blocks."
      - eval_time: 40m
        alertname: DmioSlowLeg
        exp_alerts:
          - exp_labels: {severity: warning, instance: b, leg: "1", region: b.img, operation: write}
            exp_annotations:
              summary: Region 1 (b.img) makes all writes slow.
