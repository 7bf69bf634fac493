# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# address: two hosts of a cluster with TLS get new addresses under a verifying writer. A host with disks moves during a
# reboot, and the host with the mount moves while it runs. The hosts have their own settings for HTTP and iSCSI, and the
# cluster has a volume and an array of whole disks. Finally, the hosts with the disks are removed.

# shellcheck disable=SC2034  # test-hosts.sh reads these.
disk_size=1G usr_copy_options=(--link)

await_copies() {
  local host
  await_redundancy "$@"
  for host; do
    await "the whole disks on $host" on "$host" 'mirrorctl wait whole --for in-sync --timeout 60s || ! sleep 3'
  done
}

# check_own_settings HOST ADDRESS: the operator's comment is still there, and the node runs with the settings.
check_own_settings() {
  on "$1" "grep -qx '# For Prometheus and the initiators' /etc/mirrorctl/node.yaml"
  on "$1" "mirrorctl config | grep -A1 ^iscsi: | grep -Fw $2" # Only the active head listens for iSCSI.
  on "$1" "exec 3<>/dev/tcp/$2/9809; printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3; grep -c ^mirrorctl_ <&3"
}

address() {
  local host
  for host in h1 h2 h3; do create_host $host; done
  type_block '--cluster lab' 's|--pool|--disk /dev/sdc &|'
  on h1 'mirrorctl create whole h1:sdc h2:sdc --size 448M --start'
  for host in h1 h2 h3; do
    await_copies $host
    printf '%s\n' '# For Prometheus and the initiators' "http: 192.0.2.${host#h}:9809" 'iscsi:' "  - 192.0.2.${host#h}" \
      >>"$work/$host/etc/mirrorctl/node.yaml"
    on $host 'systemctl restart mirrorctl@node'
  done
  await_copies h1 h2 h3
  start_writer

  step "h2 boots with a new address, and the cluster says what to do"
  on h2 'mirrorctl ok-to-stop --wait'
  shut_down h2
  # The array is idle, so only a full resync would overwrite this marker.
  echo marker | dd of="$work/h2.sdc" bs=1M seek=400 conv=notrunc,fsync status=none
  set_address h2 192.0.2.12
  boot h2
  await_writes
  await "advice in the journal" on h2 'journalctl -b -u mirrorctl-disk@sdb | grep "run mirrorctl setup"'
  await "advice in the status" on h1 'mirrorctl status | grep "new address"'
  refused h2 'mirrorctl setup --hosts h1,h2=192.0.2.12,h3 here' 'mirrorctl setup'
  refused h1 'first run setup there' 'mirrorctl setup --hosts h1,h2=192.0.2.12,h3'

  step "the procedure"
  type_console cluster.md 'h2=192.0.2.12'
  await_copies h1 h2 h3
  await_writes
  check_own_settings h1 192.0.2.1
  check_own_settings h2 192.0.2.12
  on h2 'dd if=/dev/sdc bs=1M skip=400 count=1 iflag=direct status=none | grep -aq marker' || fail "the whole disk was copied again"

  step "the node, the copy and the vote of h2 keep the mount working"
  shut_down h1
  refused h2 'vol has current data only on' 'mirrorctl ok-to-stop'
  on h3 'systemctl stop mirrorctl@node'
  await_writes
  on h3 'systemctl start mirrorctl@node'
  boot h1
  await_copies h1 h2 h3

  step "the host with the mount moves while it runs"
  set_address h3 192.0.2.13
  for host in h3 h1 h2; do on $host 'mirrorctl setup --hosts h1,h2,h3=192.0.2.13'; done
  await_copies h1 h2 h3
  await_writes
  check_own_settings h3 192.0.2.13
  verify_data

  step "a removal keeps the settings, and the last copy of a snapshot needs --force"
  on h3 'mirrorctl snapshot vol@last; mirrorctl detach vol --forget; mirrorctl stop vol --forget; mirrorctl stop whole --forget'
  on h1 'mirrorctl setup --remove --force'
  await "the refusal" on h2 'mirrorctl setup --remove --dry-run 2>&1 | grep "last available copy of vol@last"'
  refused h2 'add --force' 'mirrorctl setup --remove'
  on h2 'mirrorctl setup --remove --force; grep ^http: /etc/mirrorctl/node.yaml; mount -o ro /dev/sdb /mnt; ls /mnt/vol@last.*.img; umount /mnt'
}
