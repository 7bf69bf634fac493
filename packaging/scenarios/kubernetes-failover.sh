# shellcheck shell=bash disable=SC2154,SC2034  # try-kubernetes has the variables.
# The scenario "failover": PostgreSQL runs in a StatefulSet, while clients commit and keep a ledger. Its host loses
# power, freezes, is cut off, shuts down and is drained. Each time, the pod must move without the loss of a commit.

# shellcheck source=packaging/kubernetes-objects.sh
source "$here/kubernetes-objects.sh"
extra_packages=(postgresql)
clients=()

prepare_host() {
  on "$1" 'systemctl mask --quiet --now postgresql postgresql@15-main'
}

end_scenario() {
  ((${#clients[@]} == 0)) || kill "${clients[@]}"
}

# The pod uses the host's programs and network, because the bed has neither a registry nor services.
start_postgresql() {
  local user
  user=$(chroot "$work/image" id -u postgres)
  apply <<END
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      hostNetwork: true
      securityContext: {runAsUser: $user, fsGroup: $user, fsGroupChangePolicy: OnRootMismatch}
      containers:
        - name: main
          image: $image
          imagePullPolicy: Never
          env: [{name: PGDATA, value: /data/pg}, {name: PATH, value: /bin:/usr/lib/postgresql/15/bin}]
          command:
            - sh
            - -ec
            - |
              test -d /data/lost+found || { echo "the mount point is empty" >/marks/empty; exit 1; }
              test -d /data/pg || { initdb --auth trust; echo 'host all all all trust' >>/data/pg/pg_hba.conf; }
              sync /data/pg/pg_hba.conf
              exec postgres -p 5544 -h '*' -k '' -c shared_buffers=16MB -c dynamic_shared_memory_type=mmap
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: marks, mountPath: /marks}
            - {name: usr, mountPath: /usr, readOnly: true}
            - {name: usr, mountPath: /lib, subPath: lib, readOnly: true}
            - {name: usr, mountPath: /lib64, subPath: lib64, readOnly: true}
            - {name: users, mountPath: /etc/passwd, readOnly: true}
      volumes:
        - {name: marks, hostPath: {path: /var/tmp}}
        - {name: usr, hostPath: {path: /usr}}
        - {name: users, hostPath: {path: /etc/passwd}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {storageClassName: mirrorctl, accessModes: [ReadWriteOnce], resources: {requests: {storage: 512Mi}}}
END
  await "the pod" kubectl get pod db-0
  await_pod db-0
  await "PostgreSQL" sql "$(db_host)" 'create table if not exists ledger (entry text)'
  touch "$work/ledger"
  for host in "${hosts[@]}"; do
    keep_ledger "$host" &
    clients+=($!)
  done
  await "the first commit" has_committed_since 0 ''
}

# sql HOST STATEMENT
sql() {
  timeout 5 ip netns exec "$prefix" chroot "$work/image" /usr/lib/postgresql/15/bin/psql -qAt -c "$2" \
    "host=192.0.2.${1#h} port=5544 user=postgres connect_timeout=2"
}

# Commits on one host, whenever PostgreSQL runs there. An entry has the host, and the times before and after its commit.
keep_ledger() {
  local entry
  while sleep 0.4; do
    entry="$1 $EPOCHREALTIME"
    ! sql "$1" "insert into ledger values ('$entry')" 2>/dev/null || echo "$entry $EPOCHREALTIME" >>"$work/ledger"
  done
}

db_host() {
  field pod/db-0 .spec.nodeName
}

db_instance() {
  field pod/db-0 '.metadata.uid}{.status.containerStatuses[0].restartCount'
}

# has_committed_since TIME EXCEPT-HOST: prints the delay of the first such commit.
has_committed_since() {
  awk -v since="$1" -v old="$2" '$2 > since && $1 != old { printf "%.1f", $3 - since; found = 1; exit } END { exit !found }' "$work/ledger"
}

check_ledger() {
  local host
  cut -d' ' -f1,2 "$work/ledger" | sort >"$work/acknowledged"
  await "the ledger" eval "sql $(db_host) 'select entry from ledger' >$work/stored"
  [[ -z $(sort "$work/stored" | comm -23 "$work/acknowledged" -) ]] || fail "acknowledged commits are lost"
  for host in "${hosts[@]}"; do
    [[ ! -e $work/$host/var/tmp/empty ]] || fail "a container on $host got an empty mount point"
  done
}

# expect_move DESCRIPTION COMMAND...: runs the command with the pod's host, and sets $old to that host.
expect_move() {
  local start
  await_health
  await "the pod to be 30 seconds old" eval "(($(date +%s -d "$(field pod/db-0 .metadata.creationTimestamp)") + 31 < EPOCHSECONDS))"
  old=$(db_host)
  step "$old $1"
  start=$EPOCHREALTIME
  "${@:2}" "$old"
  await "a commit on another host" eval "has_committed_since $start $old || { tail $work/h?/var/log/pods/*/main/*.log; false; }"
  echo "commits again after $(has_committed_since "$start" "$old") s (load $(cut -d' ' -f1 /proc/loadavg))"
  check_ledger
}

freeze() {
  set_frozen "$1" 1
}

drain() {
  kubectl drain "$1" --ignore-daemonsets
  type_manual "$1" kubernetes.md 'kubectl drain' '/^kubectl/d'
}

stop_postgresql() {
  end_scenario
  clients=()
  echo "all $(wc -l <"$work/acknowledged") acknowledged commits are stored"
  kubectl delete statefulset,pvc --all --timeout 240s
}

kubernetes_failover() {
  local old
  start_postgresql

  expect_move "loses power" cut_power
  is_tainted "$old" || fail "$old is not tainted"
  boot "$old"

  expect_move "freezes" freeze
  set_frozen "$old" 0
  await "$old to unstage" is_unstaged "$old"

  expect_move "is cut off" isolate
  reconnect "$old"
  await "$old to unstage" is_unstaged "$old"

  expect_move "shuts down" begin_shutdown
  await_shutdown "$old"
  boot "$old"

  expect_move "is drained" drain
  kubectl uncordon "$old"

  await_health
  check_ledger
  stop_postgresql
  await "the volume to be deleted" has_no_volumes h1
}
