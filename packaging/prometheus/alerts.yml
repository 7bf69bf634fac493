# Alerting rules for mirrorctl. List this file under rule_files in prometheus.yml, and name the scrape job mirrorctl.
# Nodes of earlier releases export no mirrorctl_problem. The "unless" clauses keep their alerts working.
groups:
  - name: mirrorctl
    rules:
      - alert: MirrorArrayFailed
        expr: mirrorctl_array_state{state="failed"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.array }} has failed: no member is in sync"

      - alert: MirrorMemberAtRisk
        expr: |
          max without (code, severity, subject) (mirrorctl_problem{code="member-at-risk", array!=""})
          or (mirrorctl_array_members_at_risk > 0 unless on (instance) mirrorctl_health_status)
        labels: {severity: critical}
        annotations:
          summary: "A disk of {{ $labels.array }} would not survive a restart"
          description: "Do not restart anything yet. mirrorctl detail {{ $labels.array }} shows how to save the data."

      - alert: MirrorNodeNotReady
        expr: max without (code, severity, array, subject) (mirrorctl_problem{code="node-not-ready"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not finish starting or stopping"

      # A node that has just booted gets three more minutes.
      - alert: MirrorArrayNotInUse
        expr: |
          mirrorctl_array_state{state=~"halted|path-lost"} == 1
          or (mirrorctl_array_state{state="waiting"} == 1 unless on (instance) min_over_time(up{job="mirrorctl"}[3m]) == 0)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.array }} is not running on {{ $labels.instance }}: {{ $labels.state }}"
          description: "mirrorctl why {{ $labels.array }} shows what the array is waiting for."

      - alert: MirrorRequestsHang
        expr: |
          max without (code, severity, subject) (mirrorctl_problem{code="io-stalled", severity!="info"})
          or (mirrorctl_array_oldest_request_seconds > 10 unless on (instance) mirrorctl_health_status)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Requests to {{ $labels.array }} on {{ $labels.instance }} are stalled"
          description: "mirrorctl why {{ $labels.array }} shows what is blocking the requests."

      - alert: MirrorNodeOutOfCluster
        expr: mirrorctl_cluster_joined == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not a member of cluster {{ $labels.cluster }} and cannot use the clustered arrays"

      - alert: MirrorLeaseOver
        expr: mirrorctl_cluster_lease_remaining_seconds == 0 and mirrorctl_cluster_joined == 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot renew its lease in ZooKeeper, so requests to its clustered arrays are paused"

      - alert: MirrorDataDamaged
        expr: |
          max without (code, severity, subject) (mirrorctl_problem{code="data-damaged", severity!="info"})
          or (increase(mirrorctl_array_unresolved_blocks_total[1h]) > 0 unless on (instance) mirrorctl_health_status)
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.array }} has blocks that fail their checksums on every disk"
          description: "mirrorctl check {{ $labels.array }} lists the damaged sectors. Restore the affected files from a backup."

      - alert: MirrorRollbackIncomplete
        expr: max without (code, severity, subject) (mirrorctl_problem{code="rollback-incomplete", severity!="info"})
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.array }} refuses all clients, because its rollback was interrupted"
          description: "mirrorctl status shows the commands that finish or undo the rollback."

      - alert: MirrorNodeSilent
        expr: up{job="mirrorctl"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped by Prometheus"

      - alert: MirrorNodeDown
        expr: min by (cluster, node) (mirrorctl_cluster_node_up) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} of cluster {{ $labels.cluster }} died and has not rejoined"
          description: "Unless its host is booting, check its power, network and log. If it will not return, run mirrorctl eject {{ $labels.node }}"

      - alert: MirrorOnePath
        expr: max by (cluster) (mirrorctl_cluster_heads_without_address) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "iSCSI initiators of cluster {{ $labels.cluster }} may discover only one path"
          description: "mirrorctl ha status lists the nodes that need their own address in --iscsi."

      - alert: MirrorArrayDegraded
        expr: |
          max without (code, severity, subject) (mirrorctl_problem{code="array-degraded", severity!="info"})
          or (mirrorctl_array_degraded == 1 unless on (instance) mirrorctl_health_status)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.array }} is degraded"
          description: "mirrorctl detail {{ $labels.array }} shows the members. It also gives the remedy for each failed disk, which depends on the cause."

      # Every node reports every pool, so these rules merge the instances.
      - alert: MirrorPoolDegraded
        expr: max without (instance, code, severity) (mirrorctl_problem{code="pool-degraded", severity!="info"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Pool {{ $labels.subject }} is unavailable, or volumes lack their copies in it"
          description: "mirrorctl status shows the cause, the volumes and the remedy."

      - alert: MirrorPoolFilling
        expr: max without (instance, code, severity) (mirrorctl_problem{code="pool-space-low"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Pool {{ $labels.subject }} is running out of space"
          description: "Free space in the pool, or move members to another one. When it is full, the members in it fail."

      - alert: MirrorVolumesNeedAttention
        expr: |
          max without (instance, severity, array, subject) (
            mirrorctl_problem{code=~"volume-waiting|files-unclaimed|files-kept|snapshot-damaged|snapshot-space", severity!="info"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The nodes report {{ $labels.code }}"
          description: "mirrorctl status lists the volumes or files, and the remedy."

      - alert: MirrorSnapshotsNotTaken
        expr: |
          max without (instance, severity, array, subject) (
            mirrorctl_problem{code=~"schedule-missed|schedule-lost", severity!="info"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Scheduled snapshots are not being taken ({{ $labels.code }})"
          description: "mirrorctl status shows the volumes and the cause. If a pool lacks space, delete snapshots, enlarge it, or allow overcommitment."

      # The instances are merged, so that the alert continues when failover moves the file system.
      - alert: MirrorFileSystemFilling
        expr: max without (instance, code, severity) (mirrorctl_problem{code="file-system-space-low"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The file system of {{ $labels.array }} at {{ $labels.subject }} is nearly out of space or inodes"
          description: "Delete files, or enlarge it with the command that mirrorctl status shows."

      - alert: MirrorFileSystemFull
        expr: max without (instance, code, severity) (mirrorctl_problem{code="file-system-full"})
        labels: {severity: critical}
        annotations:
          summary: "The file system of {{ $labels.array }} at {{ $labels.subject }} is out of space or inodes"
          description: "Delete files, or enlarge it with the command that mirrorctl status shows."

      - alert: MirrorDiskReadErrors
        expr: |
          (increase(mirrorctl_disk_read_errors_total[1h]) > 0
            and on (instance, array, disk) label_replace(mirrorctl_problem{code="disk-errors"}, "disk", "$1", "subject", "(.*)"))
          or (increase(mirrorctl_disk_read_errors_total[1h]) > 0 unless on (instance) mirrorctl_health_status)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.disk }} of {{ $labels.array }} has read errors"
          description: "The sectors were repaired from another disk. If the errors continue, run mirrorctl replace {{ $labels.array }} {{ $labels.disk }} --with DISK"

      - alert: MirrorDiskWrongData
        expr: increase(mirrorctl_disk_wrong_blocks_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.disk }} of {{ $labels.array }} returned corrupt data"
          description: "Another disk had a correct copy. If this happens again, run mirrorctl replace {{ $labels.array }} {{ $labels.disk }} --with DISK"

      - alert: MirrorDiskSlow
        expr: |
          histogram_quantile(0.99, sum by (instance, array, disk, le) (
            rate(mirrorctl_disk_request_duration_seconds_bucket[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.disk }} of {{ $labels.array }} has a 99th percentile latency of {{ $value | humanizeDuration }}"

      - alert: MirrorCopyPaused
        expr: mirrorctl_array_sync_paused{action!="checksums"} == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.action }} of {{ $labels.array }} is paused"
          description: "To resume it, run mirrorctl sync {{ $labels.array }} --resume"

      # This rule covers the problems that have no rule of their own, including those of later releases.
      - alert: MirrorProblemCritical
        expr: |
          mirrorctl_problem{severity="critical", code!~"file-system-full|node-not-ready|rollback-incomplete",
            code!~"array-failed|array-overruled|member-at-risk|array-waiting|path-lost|io-stalled|node-halted|lease-expired|data-damaged"}
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.code }} for {{ $labels.subject }}"
          description: "mirrorctl status shows the cause and the remedy."

      # This rule covers the problems that have no rule of their own, including those of later releases.
      - alert: MirrorProblemWarning
        expr: |
          mirrorctl_problem{severity="warning",
            code!~"array-degraded|node-down|iscsi-path-hidden|sync-paused|node-halted|lease-expired|file-system-space-low",
            code!~"schedule-missed|schedule-lost",
            code!~"pool-degraded|pool-space-low|volume-waiting|files-unclaimed|files-kept|snapshot-damaged|snapshot-space"}
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.code }} for {{ $labels.subject }}"
          description: "mirrorctl status shows the cause and the remedy."
