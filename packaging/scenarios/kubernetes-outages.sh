# shellcheck shell=bash disable=SC2154,SC2034,SC2016  # try-kubernetes has the variables, and the pods expand theirs.
# The scenario "outages": the PostgreSQL of the scenario "failover" must stay where it is while the drivers, the attach
# service, ZooKeeper and the API server fail, and while all hosts restart. It must move away from a hung attach service,
# and from a dead kubelet once it is deleted. Finally, its claim is deleted while its host is dead.
#
# The scenario ends with a host without power.

# shellcheck source=packaging/scenarios/kubernetes-failover.sh
source "$here/scenarios/kubernetes-failover.sh"

# expect_stay DESCRIPTION COMMAND...: runs the command, which must not restart PostgreSQL.
expect_stay() {
  local before
  await_health
  before=$(db_instance)
  step "$1"
  "${@:2}"
  await "a commit" has_committed_since "$EPOCHREALTIME" ''
  await_health
  [[ $(db_instance) == "$before" ]] || fail "PostgreSQL was restarted or moved"
  check_ledger
}

on_all() {
  local host
  for host in "${hosts[@]}"; do on "$host" "$1"; done
}

stop_zookeeper() {
  on_all 'systemctl kill --signal STOP mirrorctl-zookeeper'
  sleep 40
  on_all 'systemctl kill --signal CONT mirrorctl-zookeeper'
  sleep 25 # An eviction would follow within a lease.
}

stop_api_server() {
  kill -STOP "${control_plane[kube-apiserver]}"
  sleep 60
  await "a commit without the API server" has_committed_since "$EPOCHREALTIME" ''
  kill -CONT "${control_plane[kube-apiserver]}"
  sleep 15
}

hang_supervisor() {
  on "$1" 'systemctl kill --kill-whom main --signal STOP mirrorctl-attachments'
}

delete_without_kubelet() {
  local before
  before=$(db_instance)
  on "$1" 'systemctl stop kubelet'
  await "$1 to be not ready" node_is "$1" Unknown
  sleep 10
  [[ $(db_instance) == "$before" ]] || fail "a pod with a working lease was evicted"
  kubectl delete pod db-0 --force
}

kubernetes_outages() {
  local old before
  start_postgresql
  expect_stay "the drivers and the attach services are killed" \
    on_all 'systemctl kill --kill-whom main --signal KILL mirrorctl-csi mirrorctl-attachments'
  expect_stay "the workers are replaced, as by an upgrade" on_all 'systemctl restart mirrorctl-csi; systemctl reload mirrorctl-attachments'
  expect_stay "ZooKeeper hangs" stop_zookeeper
  expect_stay "the API server hangs" stop_api_server

  step "all hosts lose power"
  before=$(field pod/db-0 .metadata.uid)
  for host in "${hosts[@]}"; do isolate "$host"; done
  for host in "${hosts[@]}"; do cut_power "$host"; done
  for host in "${hosts[@]}"; do reconnect "$host" && boot "$host"; done
  await "a commit" has_committed_since "$EPOCHREALTIME" ''
  field_is pod/db-0 .metadata.uid "$before" || fail "the pod was evicted"
  check_ledger

  expect_move "has a hung attach service" hang_supervisor
  on "$old" 'systemctl kill --kill-whom main --signal CONT mirrorctl-attachments'
  await "$old to unstage" is_unstaged "$old"

  expect_move "loses its kubelet, and the pod is deleted" delete_without_kubelet
  on "$old" 'systemctl start kubelet'
  await "$old to unstage" is_unstaged "$old"

  await_health
  old=$(db_host)
  step "the claim is deleted while $old is dead"
  cut_power "$old"
  stop_postgresql
  await "the volume to be deleted" has_no_volumes "$([[ $old == h1 ]] && echo h2 || echo h1)"
}
