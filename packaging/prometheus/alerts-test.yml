# promtool test rules alerts-test.yml
rule_files: [alerts.yml]
evaluation_interval: 15s

tests:
  - name: nothing is wrong
    interval: 15s
    input_series:
      - {series: 'up{job="mirrorctl", instance="a:9809"}', values: 1x480}
      - {series: 'mirrorctl_array_state{instance="a:9809", array="vol", state="clean"}', values: 1x480}
      - {series: 'mirrorctl_array_state{instance="a:9809", array="vol", state="failed"}', values: 0x480}
      - {series: 'mirrorctl_array_state{instance="a:9809", array="vol", state="halted"}', values: 0x480}
      - {series: 'mirrorctl_array_degraded{instance="a:9809", array="vol"}', values: 0x480}
      - {series: 'mirrorctl_array_oldest_request_seconds{instance="a:9809", array="vol"}', values: 0.2x480}
      - {series: 'mirrorctl_cluster_joined{instance="a:9809", cluster="c"}', values: 1x480}
      - {series: 'mirrorctl_cluster_lease_remaining_seconds{instance="a:9809", cluster="c"}', values: 4x480}
      - {series: 'mirrorctl_cluster_node_up{instance="a:9809", cluster="c", node="n1"}', values: 1x480}
      - {series: 'mirrorctl_cluster_heads_without_address{instance="a:9809", cluster="c"}', values: 0x480}
      - {series: 'mirrorctl_disk_read_errors_total{instance="a:9809", array="vol", disk="/a"}', values: 3x480}
      - {series: 'mirrorctl_disk_wrong_blocks_total{instance="a:9809", array="vol", disk="/a"}', values: 2x480}
      - {series: 'mirrorctl_array_unresolved_blocks_total{instance="a:9809", array="vol"}', values: 1x480}
      - {series: 'mirrorctl_array_sync_paused{instance="a:9809", array="vol", action="checksums"}', values: 1x480}
      - {series: 'mirrorctl_disk_request_duration_seconds_bucket{instance="a:9809", array="vol", disk="/a", request="read", le="0.01"}', values: 0+100x480}
      - {series: 'mirrorctl_disk_request_duration_seconds_bucket{instance="a:9809", array="vol", disk="/a", request="read", le="+Inf"}', values: 0+100x480}
    alert_rule_test:
      - {eval_time: 2h, alertname: MirrorArrayFailed}
      - {eval_time: 2h, alertname: MirrorArrayNotInUse}
      - {eval_time: 2h, alertname: MirrorRequestsHang}
      - {eval_time: 2h, alertname: MirrorNodeOutOfCluster}
      - {eval_time: 2h, alertname: MirrorLeaseOver}
      - {eval_time: 2h, alertname: MirrorNodeSilent}
      - {eval_time: 2h, alertname: MirrorNodeDown}
      - {eval_time: 2h, alertname: MirrorOnePath}
      - {eval_time: 2h, alertname: MirrorArrayDegraded}
      - {eval_time: 2h, alertname: MirrorDiskReadErrors}
      - {eval_time: 2h, alertname: MirrorDiskWrongData}
      - {eval_time: 2h, alertname: MirrorDataDamaged}
      - {eval_time: 2h, alertname: MirrorDiskSlow}
      - {eval_time: 2h, alertname: MirrorCopyPaused}

  - name: a member file is deleted
    interval: 15s
    input_series:
      - {series: 'mirrorctl_array_members_at_risk{instance="a:9809", array="vol"}', values: 0x4 1x4}
    alert_rule_test:
      - {eval_time: 1m, alertname: MirrorMemberAtRisk}
      - eval_time: 1m15s
        alertname: MirrorMemberAtRisk
        exp_alerts:
          - exp_labels: {severity: critical, instance: "a:9809", array: vol}
            exp_annotations:
              summary: A disk of vol would not survive a restart
              description: Do not restart anything yet. mirrorctl detail vol shows how to save the data.

  - name: a disk fails and is not replaced
    interval: 15s
    input_series:
      - {series: 'mirrorctl_array_degraded{instance="a:9809", array="vol"}', values: 0x4 1x20}
    alert_rule_test:
      - {eval_time: 1m45s, alertname: MirrorArrayDegraded}
      - eval_time: 3m
        alertname: MirrorArrayDegraded
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a:9809", array: vol}
            exp_annotations:
              summary: vol is degraded
              description: mirrorctl detail vol shows the members. It also gives the remedy for each failed disk, which depends on the cause.

  - name: an array fails, a second loses its disks, and requests to a third stall
    interval: 15s
    input_series:
      - {series: 'mirrorctl_array_state{instance="a:9809", array="vol", state="failed"}', values: 0 1x20}
      - {series: 'mirrorctl_array_state{instance="a:9809", array="web", state="path-lost"}', values: 0 1x20}
      - {series: 'mirrorctl_array_oldest_request_seconds{instance="a:9809", array="log"}', values: 0+15x20}
    alert_rule_test:
      - eval_time: 15s
        alertname: MirrorArrayFailed
        exp_alerts:
          - exp_labels: {severity: critical, instance: "a:9809", array: vol, state: failed}
            exp_annotations:
              summary: "vol has failed: no member is in sync"
      - eval_time: 3m
        alertname: MirrorArrayNotInUse
        exp_alerts:
          - exp_labels: {severity: critical, instance: "a:9809", array: web, state: path-lost}
            exp_annotations:
              summary: "web is not running on a:9809: path-lost"
              description: mirrorctl why web shows what the array is waiting for.
      - eval_time: 1m
        alertname: MirrorRequestsHang
        exp_alerts:
          - exp_labels: {severity: critical, instance: "a:9809", array: log}
            exp_annotations:
              summary: Requests to log on a:9809 are stalled
              description: mirrorctl why log shows what is blocking the requests.

  - name: a node dies, is reported by both other nodes, and is ejected later
    interval: 15s
    input_series:
      - {series: 'up{job="mirrorctl", instance="c:9809"}', values: 1 0x40}
      - {series: 'mirrorctl_cluster_node_up{instance="a:9809", cluster="c", node="n3"}', values: 1 0x20 stale}
      - {series: 'mirrorctl_cluster_node_up{instance="b:9809", cluster="c", node="n3"}', values: 1 0x20 stale}
    alert_rule_test:
      - eval_time: 3m
        alertname: MirrorNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, node: n3}
            exp_annotations:
              summary: Node n3 of cluster c died and has not rejoined
              description: "Unless its host is booting, check its power, network and log. If it will not return, run mirrorctl eject n3"
      - {eval_time: 8m, alertname: MirrorNodeDown}
      - eval_time: 3m
        alertname: MirrorNodeSilent
        exp_alerts:
          - exp_labels: {severity: warning, job: mirrorctl, instance: "c:9809"}
            exp_annotations:
              summary: c:9809 cannot be scraped by Prometheus

  - name: two heads listen on the wildcard address, and are given specific addresses one at a time
    interval: 15s
    input_series:
      - {series: 'mirrorctl_cluster_heads_without_address{instance="a:9809", cluster="c"}', values: 0 2x8 1x8 0x8}
      - {series: 'mirrorctl_cluster_heads_without_address{instance="b:9809", cluster="c"}', values: 0 2x8 1x8 0x8}
    alert_rule_test:
      - {eval_time: 1m, alertname: MirrorOnePath}
      - eval_time: 4m
        alertname: MirrorOnePath
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: iSCSI initiators of cluster c may discover only one path
              description: mirrorctl ha status lists the nodes that need their own address in --iscsi.
      - {eval_time: 5m, alertname: MirrorOnePath}

  - name: ZooKeeper is unreachable, and then the node loses its cluster membership
    interval: 15s
    input_series:
      - {series: 'mirrorctl_cluster_lease_remaining_seconds{instance="a:9809", cluster="c"}', values: 4 0x20}
      - {series: 'mirrorctl_cluster_joined{instance="a:9809", cluster="c"}', values: 1x4 0x16}
    alert_rule_test:
      - eval_time: 45s
        alertname: MirrorLeaseOver
        exp_alerts:
          - exp_labels: {severity: critical, instance: "a:9809", cluster: c}
            exp_annotations:
              summary: a:9809 cannot renew its lease in ZooKeeper, so requests to its clustered arrays are paused
      - {eval_time: 4m, alertname: MirrorLeaseOver}
      - eval_time: 4m
        alertname: MirrorNodeOutOfCluster
        exp_alerts:
          - exp_labels: {severity: critical, instance: "a:9809", cluster: c}
            exp_annotations:
              summary: a:9809 is not a member of cluster c and cannot use the clustered arrays

  - name: a disk becomes slow and has read errors
    interval: 15s
    input_series:
      - {series: 'mirrorctl_disk_read_errors_total{instance="a:9809", array="vol", disk="/a"}', values: 0x20 1x100}
      - {series: 'mirrorctl_disk_request_duration_seconds_bucket{instance="a:9809", array="vol", disk="/a", request="read", le="1.0"}', values: 0+90x120}
      - {series: 'mirrorctl_disk_request_duration_seconds_bucket{instance="a:9809", array="vol", disk="/a", request="read", le="2.0"}', values: 0+100x120}
      - {series: 'mirrorctl_disk_request_duration_seconds_bucket{instance="a:9809", array="vol", disk="/a", request="read", le="+Inf"}', values: 0+100x120}
    alert_rule_test:
      - eval_time: 20m
        alertname: MirrorDiskSlow
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a:9809", array: vol, disk: /a}
            exp_annotations:
              summary: /a of vol has a 99th percentile latency of 1.9s
      - eval_time: 20m
        alertname: MirrorDiskReadErrors
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a:9809", array: vol, disk: /a}
            exp_annotations:
              summary: /a of vol has read errors
              description: "The sectors were repaired from another disk. If the errors continue, run mirrorctl replace vol /a --with DISK"

  - name: one disk holds wrong data, and later all do
    interval: 1m
    input_series:
      - {series: 'mirrorctl_disk_wrong_blocks_total{instance="a:9809", array="vol", disk="/a"}', values: 0x4 1x100}
      - {series: 'mirrorctl_disk_wrong_blocks_total{instance="a:9809", array="vol", disk="/b"}', values: 0x105}
      - {series: 'mirrorctl_array_unresolved_blocks_total{instance="a:9809", array="vol"}', values: 0x79 1x25}
    alert_rule_test:
      - eval_time: 6m
        alertname: MirrorDiskWrongData
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a:9809", array: vol, disk: /a}
            exp_annotations:
              summary: /a of vol returned corrupt data
              description: "Another disk had a correct copy. If this happens again, run mirrorctl replace vol /a --with DISK"
      - {eval_time: 79m, alertname: MirrorDataDamaged}
      - {eval_time: 81m, alertname: MirrorDiskWrongData}
      - eval_time: 81m
        alertname: MirrorDataDamaged
        exp_alerts:
          - exp_labels: {severity: critical, instance: "a:9809", array: vol}
            exp_annotations:
              summary: vol has blocks that fail their checksums on every disk
              description: mirrorctl check vol lists the damaged sectors. Restore the affected files from a backup.

  - name: a rollback runs and is then interrupted
    interval: 1m
    input_series:
      - {series: 'mirrorctl_problem{instance="a:9809", code="rollback-incomplete", severity="info", array="db", subject="db"}', values: 1x29 stale}
      - {series: 'mirrorctl_problem{instance="a:9809", code="rollback-incomplete", severity="critical", array="db", subject="db"}', values: _x30 1x9}
    alert_rule_test:
      - {eval_time: 29m, alertname: MirrorRollbackIncomplete}
      - {eval_time: 32m, alertname: MirrorProblemCritical}
      - eval_time: 32m
        alertname: MirrorRollbackIncomplete
        exp_alerts:
          - exp_labels: {severity: critical, instance: "a:9809", array: db}
            exp_annotations:
              summary: db refuses all clients, because its rollback was interrupted
              description: mirrorctl status shows the commands that finish or undo the rollback.

  - name: a rebuild is left paused
    interval: 1m
    input_series:
      - {series: 'mirrorctl_array_sync_paused{instance="a:9809", array="vol", action="recovery"}', values: 1x100}
    alert_rule_test:
      - {eval_time: 59m, alertname: MirrorCopyPaused}
      - eval_time: 61m
        alertname: MirrorCopyPaused
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a:9809", array: vol, action: recovery}
            exp_annotations:
              summary: The recovery of vol is paused
              description: To resume it, run mirrorctl sync vol --resume

  - name: alerts follow the reported problems, and planned work raises no alert
    interval: 15s
    input_series:
      - {series: 'mirrorctl_health_status{instance="a"}', values: 2x20}
      - {series: 'mirrorctl_array_degraded{instance="a", array="vol"}', values: 1x20}
      - {series: 'mirrorctl_problem{instance="a", array="vol", subject="s", code="array-degraded", severity="info"}', values: 1x20}
      - {series: 'mirrorctl_problem{instance="a", array="vol", subject="s", code="io-stalled", severity="critical"}', values: 1x20}
      - {series: 'mirrorctl_problem{instance="a", array="vol", subject="s", code="io-errors", severity="critical"}', values: 1x20}
      - {series: 'mirrorctl_problem{instance="a", array="vol", subject="s", code="spare-unavailable", severity="warning"}', values: 1x20}
    alert_rule_test:
      - {eval_time: 2m, alertname: MirrorArrayDegraded}
      - eval_time: 2m
        alertname: MirrorRequestsHang
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, array: vol}
            exp_annotations:
              summary: Requests to vol on a are stalled
              description: mirrorctl why vol shows what is blocking the requests.
      - eval_time: 2m
        alertname: MirrorProblemCritical
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, array: vol, subject: s, code: io-errors}
            exp_annotations:
              summary: a reports io-errors for s
              description: mirrorctl status shows the cause and the remedy.
      - eval_time: 2m
        alertname: MirrorProblemWarning
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, array: vol, subject: s, code: spare-unavailable}
            exp_annotations:
              summary: a reports spare-unavailable for s
              description: mirrorctl status shows the cause and the remedy.

  - name: a pool raises one alert, however many nodes and volumes it affects
    interval: 1m
    input_series:
      - {series: 'mirrorctl_health_status{instance="a"}', values: 1x20}
      - {series: 'mirrorctl_array_degraded{instance="a", array="v1"}', values: 1x20}
      - {series: 'mirrorctl_array_degraded{instance="a", array="v2"}', values: 1x20}
      - {series: 'mirrorctl_problem{instance="a", subject="h1:sdb", code="pool-degraded", severity="warning"}', values: 1x20}
      - {series: 'mirrorctl_problem{instance="b", subject="h1:sdb", code="pool-degraded", severity="warning"}', values: 1x20}
      - {series: 'mirrorctl_problem{instance="a", subject="h3:sdb", code="pool-degraded", severity="info"}', values: 1x20}
      - {series: 'mirrorctl_problem{instance="a", subject="h2:sdb", code="pool-space-low", severity="warning"}', values: 1x20}
      - {series: 'mirrorctl_problem{instance="a", array="v1", subject="v1", code="volume-waiting", severity="warning"}', values: 1x20}
      - {series: 'mirrorctl_problem{instance="b", array="v2", subject="v2", code="volume-waiting", severity="warning"}', values: 1x20}
      - {series: 'mirrorctl_problem{instance="b", subject="h2:sdb", code="pool-space-low", severity="warning"}', values: 1x20}
    alert_rule_test:
      - {eval_time: 10m, alertname: MirrorArrayDegraded}
      - {eval_time: 10m, alertname: MirrorProblemWarning}
      - eval_time: 10m
        alertname: MirrorPoolDegraded
        exp_alerts:
          - exp_labels: {severity: warning, subject: "h1:sdb"}
            exp_annotations:
              summary: Pool h1:sdb is unavailable, or volumes lack their copies in it
              description: mirrorctl status shows the cause, the volumes and the remedy.
      - eval_time: 10m
        alertname: MirrorPoolFilling
        exp_alerts:
          - exp_labels: {severity: warning, subject: "h2:sdb"}
            exp_annotations:
              summary: Pool h2:sdb is running out of space
              description: Free space in the pool, or move members to another one. When it is full, the members in it fail.
      - eval_time: 10m
        alertname: MirrorVolumesNeedAttention
        exp_alerts:
          - exp_labels: {severity: warning, code: volume-waiting}
            exp_annotations:
              summary: The nodes report volume-waiting
              description: mirrorctl status lists the volumes or files, and the remedy.

  - name: a missed schedule raises one alert for all nodes
    interval: 1m
    input_series:
      - {series: 'mirrorctl_problem{instance="a", subject="snapshots", code="schedule-missed", severity="warning"}', values: 1x10}
      - {series: 'mirrorctl_problem{instance="b", subject="snapshots", code="schedule-missed", severity="warning"}', values: 1x10}
    alert_rule_test:
      - {eval_time: 10m, alertname: MirrorProblemWarning}
      - eval_time: 10m
        alertname: MirrorSnapshotsNotTaken
        exp_alerts:
          - exp_labels: {severity: warning, code: schedule-missed}
            exp_annotations:
              summary: Scheduled snapshots are not being taken (schedule-missed)
              description: mirrorctl status shows the volumes and the cause. If a pool lacks space, delete snapshots, enlarge it, or allow overcommitment.

  - name: a damaged snapshot raises one alert for all nodes
    interval: 1m
    input_series:
      - {series: 'mirrorctl_problem{instance="a", subject="db", code="snapshot-damaged", severity="warning"}', values: 1x10}
      - {series: 'mirrorctl_problem{instance="b", subject="db", code="snapshot-damaged", severity="warning"}', values: 1x10}
    alert_rule_test:
      - {eval_time: 10m, alertname: MirrorProblemWarning}
      - eval_time: 10m
        alertname: MirrorVolumesNeedAttention
        exp_alerts:
          - exp_labels: {severity: warning, code: snapshot-damaged}
            exp_annotations:
              summary: The nodes report snapshot-damaged
              description: mirrorctl status lists the volumes or files, and the remedy.

  - name: a file system raises one alert, which follows it to another host
    interval: 1m
    input_series:
      - {series: 'mirrorctl_problem{instance="a", array="v1", subject="/v1", code="file-system-space-low", severity="warning"}', values: 1x9 stale}
      - {series: 'mirrorctl_problem{instance="b", array="v1", subject="/v1", code="file-system-space-low", severity="warning"}', values: _x10 1x10}
      - {series: 'mirrorctl_problem{instance="a", array="v2", subject="/v2", code="file-system-full", severity="critical"}', values: 1x20}
    alert_rule_test:
      - {eval_time: 5m, alertname: MirrorProblemWarning}
      - {eval_time: 5m, alertname: MirrorProblemCritical}
      - eval_time: 10m
        alertname: MirrorFileSystemFilling
        exp_alerts:
          - exp_labels: {severity: warning, array: v1, subject: /v1}
            exp_annotations:
              summary: The file system of v1 at /v1 is nearly out of space or inodes
              description: Delete files, or enlarge it with the command that mirrorctl status shows.
      - eval_time: 10m
        alertname: MirrorFileSystemFull
        exp_alerts:
          - exp_labels: {severity: critical, array: v2, subject: /v2}
            exp_annotations:
              summary: The file system of v2 at /v2 is out of space or inodes
              description: Delete files, or enlarge it with the command that mirrorctl status shows.

  - name: a slow boot is not critical, but one that does not end is
    interval: 1m
    input_series:
      - {series: 'up{job="mirrorctl", instance="a"}', values: 0 1x10}
      - {series: 'mirrorctl_problem{instance="a", subject="h1", code="node-not-ready", severity="critical"}', values: _ 1x10}
      - {series: 'mirrorctl_array_state{instance="a", array="vol", state="waiting"}', values: _ 1x10}
    alert_rule_test:
      - {eval_time: 4m, alertname: MirrorProblemCritical}
      - {eval_time: 4m, alertname: MirrorArrayNotInUse}
      - {eval_time: 4m, alertname: MirrorNodeNotReady}
      - eval_time: 7m
        alertname: MirrorNodeNotReady
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations: {summary: a does not finish starting or stopping}

  - name: read errors count only while the node blames the disk
    interval: 1m
    input_series:
      - {series: 'mirrorctl_health_status{instance="a"}', values: 1x10}
      - {series: 'mirrorctl_disk_read_errors_total{instance="a", array="vol", disk="/a"}', values: 0 1x10}
      - {series: 'mirrorctl_problem{instance="a", array="vol", subject="/a", code="disk-errors", severity="warning"}', values: _ 1x2 stale}
    alert_rule_test:
      - eval_time: 2m
        alertname: MirrorDiskReadErrors
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, array: vol, disk: /a}
            exp_annotations:
              summary: /a of vol has read errors
              description: The sectors were repaired from another disk. If the errors continue, run mirrorctl replace vol /a --with DISK
      - {eval_time: 6m, alertname: MirrorDiskReadErrors}
