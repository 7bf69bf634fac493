# Alarms for mirrorctl, for rule_files in prometheus.yml. The job that scrapes the nodes is to be called mirrorctl.
groups:
  - name: mirrorctl
    rules:
      - alert: MirrorArrayFailed
        expr: mirrorctl_array_state{state="failed"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.array }} has failed: none of its disks holds all data"

      - alert: MirrorMemberAtRisk
        expr: mirrorctl_array_members_at_risk > 0
        labels: {severity: critical}
        annotations:
          summary: "A disk of {{ $labels.array }} would not survive a restart"
          description: "Do not restart anything yet. mirrorctl detail {{ $labels.array }} shows how to save the data."

      - alert: MirrorArrayNotInUse
        expr: mirrorctl_array_state{state=~"waiting|halted|path-lost"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.array }} is not in use on {{ $labels.instance }}: {{ $labels.state }}"
          description: "mirrorctl why {{ $labels.array }} says what it waits for."

      - alert: MirrorRequestsHang
        expr: mirrorctl_array_oldest_request_seconds > 10
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Clients of {{ $labels.array }} on {{ $labels.instance }} get no answer"
          description: "mirrorctl why {{ $labels.array }} says what they wait for."

      - alert: MirrorNodeOutOfCluster
        expr: mirrorctl_cluster_joined == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is out of cluster {{ $labels.cluster }}, and cannot use the shared arrays"

      - alert: MirrorLeaseOver
        expr: mirrorctl_cluster_lease_remaining_seconds == 0 and mirrorctl_cluster_joined == 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "ZooKeeper does not answer {{ $labels.instance }}, so requests to its shared arrays wait"

      - alert: MirrorDataDamaged
        expr: increase(mirrorctl_array_unresolved_blocks_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "Data of {{ $labels.array }} match their checksums on no disk"
          description: "mirrorctl check {{ $labels.array }} shows where. Restore the files there from a backup."

      - alert: MirrorNodeSilent
        expr: up{job="mirrorctl"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer Prometheus"

      - alert: MirrorNodeDown
        expr: min by (cluster, node) (mirrorctl_cluster_node_up) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} of cluster {{ $labels.cluster }} died and is not back"
          description: "If it is gone for good: mirrorctl eject {{ $labels.node }}"

      - alert: MirrorOnePath
        expr: max by (cluster) (mirrorctl_cluster_heads_without_address) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "iSCSI hosts of cluster {{ $labels.cluster }} may find only one path"
          description: "mirrorctl ha status names the nodes that need an address of their own in --iscsi."

      - alert: MirrorArrayDegraded
        expr: mirrorctl_array_degraded == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.array }} has fewer copies than it should"
          description: "mirrorctl detail {{ $labels.array }} shows its disks; mirrorctl add {{ $labels.array }} DISK puts another one in."

      - alert: MirrorDiskReadErrors
        expr: increase(mirrorctl_disk_read_errors_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.disk }} of {{ $labels.array }} cannot read some sectors"
          description: "They were rewritten from another disk. If there are more and more: mirrorctl replace {{ $labels.array }} {{ $labels.disk }} --with DISK"

      - alert: MirrorDiskWrongData
        expr: increase(mirrorctl_disk_wrong_blocks_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.disk }} of {{ $labels.array }} held wrong data"
          description: "Another disk had the right data. If it happens again: mirrorctl replace {{ $labels.array }} {{ $labels.disk }} --with DISK"

      - alert: MirrorDiskSlow
        expr: |
          histogram_quantile(0.99, sum by (instance, array, disk, le) (
            rate(mirrorctl_disk_request_duration_seconds_bucket[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.disk }} of {{ $labels.array }} takes {{ $value | humanizeDuration }} for one request in a hundred"

      - alert: MirrorCopyPaused
        expr: mirrorctl_array_sync_paused{action!="checksums"} == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.action }} of {{ $labels.array }} is paused"
          description: "mirrorctl sync {{ $labels.array }} --resume"
