# shellcheck shell=bash disable=SC2154  # try-kubernetes defines the variables.
# The life of the CSI driver on a host without pods: unfit tokens, an upgrade, the order of a shutdown, a boot without
# ZooKeeper and the API server, and the removal.

# token_is_refused FILE PATTERN
token_is_refused() {
  local output
  ! output=$(on h1 "mirrorctl setup --kubernetes --token-file $1" 2>&1) || fail "setup has accepted the token in $1"
  grep -E "$2" <<<"$output" || fail "the token in $1 was refused for an unexpected reason: $output"
}

driver_is_deregistered() {
  kubectl get csinode "$1" && ! driver_is_registered "$1"
}

kubernetes_installation() {
  local order
  step "setup refuses unfit tokens, and keeps the driver"
  on h1 'base64 token >encoded; head -c -9 token >truncated'
  kubectl create token default >"$work/h1/root/powerless"
  token_is_refused encoded 'base64 -d'
  token_is_refused truncated 'rejects the token'
  token_is_refused powerless 'does not permit the driver to get pods'
  on h1 'mirrorctl setup --kubernetes | grep "Nothing needed"; mirrorctl setup; systemctl is-active mirrorctl-csi'

  step "an upgrade restarts the driver"
  # The driver has the same program as the other services, so only a replaced library outdates it alone.
  # shellcheck disable=SC2016  # The host's shell expands these.
  on h1 'library=/root/libextra.so; cp /usr/lib/mirrorctl/java/lib/libsyslookup.so $library
    systemctl set-environment LD_PRELOAD=$library; systemctl restart mirrorctl-csi; systemctl unset-environment LD_PRELOAD
    cp $library new; mv new $library; mirrorctl upgrade | grep "restart *mirrorctl-csi"'
  await "the registration" driver_is_registered h1

  step "the kubelet stops before the driver, and the driver before the volumes are detached"
  on h3 'systemctl is-active mirrorctl-detach mirrorctl-shutdown-nodes
    systemd-run --quiet --scope --unit cri-containerd-test --property DefaultDependencies=no sleep infinity &>/dev/null &'
  await "the scope" on h3 'systemctl show -p After cri-containerd-test.scope | grep mirrorctl-detach'
  shut_down "${hosts[@]}"
  order=$(journalctl --directory "$work/h3/var/log/journal" --output cat |
    sed -nE 's/^Stopped (kubelet|cri-containerd-test|mirrorctl-csi|mirrorctl-detach|mirrorctl@node)\..*/\1/p' | tail -n 5 | paste -sd' ')
  [[ $order == kubelet\ *\ mirrorctl-detach\ mirrorctl@node && $order == *cri-containerd* && $order == *-csi* ]] ||
    fail "the units have stopped in the order: $order"

  step "the driver and the kubelet start without ZooKeeper and the API server"
  kill -STOP "${control_plane[kube-apiserver]}"
  boot h3
  await "the driver" on h3 'systemctl is-active mirrorctl-csi && systemctl is-active kubelet'
  kill -CONT "${control_plane[kube-apiserver]}"
  await "the registration" on h3 'journalctl -b -u mirrorctl-csi | grep "has registered the driver"'
  on h3 'systemctl show -p NRestarts mirrorctl-csi | grep -x NRestarts=0'
  boot h1
  boot h2
  await "the cluster" on h3 'systemctl is-active mirrorctl@node'

  step "the driver is removed, and installed again"
  on h3 'mirrorctl setup --remove-kubernetes; test ! -e /etc/mirrorctl/kubernetes.json'
  await "the deregistration" driver_is_deregistered h3
  on h3 'mirrorctl setup --kubernetes --token-file token'
  await "the registration" driver_is_registered h3
}
