# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# new-key: under a verifying writer, a running witness is dropped while it leads ZooKeeper, and the cluster's key is then
# replaced as docs/security.md shows, with an interruption in each pass. The dropped host must fail on every port.

zookeeper_leads() {
  ip netns exec "$prefix-$1" ss -ltn | grep -q ':2888 '
}

# admits HOST PORT PEM: succeeds if a port of ZooKeeper completes a handshake with h4, which presents the certificate.
admits() {
  timeout 60 ip netns exec "$prefix-h4" openssl s_client -tls1_2 -connect "192.0.2.${1#h}:$2" -cert "$3" </dev/null >/dev/null 2>&1
}

# check_locked_out PEM CLIENT: the certificate fails on every port of ZooKeeper, and from the host CLIENT on every NBD port.
check_locked_out() {
  local host port tls='--disk-tls-ca /root/ca.pem --disk-tls-cert /root/old.pem --disk-tls-key /root/old.pem'
  for host in h1 h2 h3; do
    for port in 2281 2888 3888; do
      [[ $port != 2888 ]] || zookeeper_leads $host || continue
      admits $host $port "$work/h1/etc/mirrorctl/host.pem" || fail "$host:$port refuses a host of the cluster"
      ! admits $host $port "$1" || fail "$host:$port accepts $1"
    done
  done
  cp "$1" "$work/$2/root/old.pem"
  cp "$work/h1/etc/mirrorctl/cluster-ca.pem" "$work/$2/root/ca.pem"
  for port in 10809/vol "10810/$(on h1 'ls /var/lib/mirrorctl-pools/sdb')"; do
    refused "$2" 'closed|reset|[Bb]roken pipe|certificate|allow|address' "mirrorctl examine nbds://h1:$port $tls"
  done
}

# interrupt HOST COMMAND: kills the command when it begins to restart the services.
interrupt() {
  on "$1" "$2 >pass.log 2>&1 & until grep -q ^restart pass.log; do kill -0 \$!; sleep 0.05; done; kill -9 \$!"
  await_writes
}

new_key() {
  local host before
  for host in h1 h2 h3 h4; do create_host $host; done
  on h1 'mirrorctl setup --cluster lab --hosts h1,h2,h4,h3 --pool /dev/sdb'
  for host in h2 h3 h4; do install -m 644 "$work/h1/etc/mirrorctl/lab.cluster" "$work/$host/root/"; done
  on h4 'mirrorctl setup --join lab.cluster --witness'
  on h2 'mirrorctl setup --join lab.cluster --pool /dev/sdb'
  on h3 "mirrorctl setup --join lab.cluster; [[ \$(stat -c %a lab.cluster) == 600 ]]"
  on h1 'mirrorctl create vol --size 256M'
  await_redundancy h3
  on h3 'mirrorctl attach vol --at /data --mkfs ext4 --at-boot'
  start_writer
  before=$(on h3 "grep ' /data ' /proc/self/mountinfo")
  cp "$work/h1/etc/mirrorctl/host.pem" "$work/forged.pem"
  zookeeper_leads h4 || fail "the witness is expected to lead"

  step "dropping the running leader"
  refused h3 'still running' 'mirrorctl setup --hosts h1,h2,h3'
  for host in h1 h2 h3; do
    on $host 'mirrorctl setup --hosts h1,h2,h3 --force'
    await_redundancy h1 h2 h3
    await_writes
  done
  await "three ZooKeeper servers" on h1 'mirrorctl ok-to-stop'
  check_locked_out "$work/h4/etc/mirrorctl/host.pem" h4
  ! zookeeper_leads h4 || fail "the dropped host still leads"
  await "the problem" prints 'h4 has left the cluster' on h2 'mirrorctl status'

  step "replacing the key"
  interrupt h1 'mirrorctl setup --new-key'
  type_console security.md 'scp /etc/mirrorctl/lab.cluster h3:'
  await "the next step" prints 'next pass on h1, h2, h3' on h2 'mirrorctl status'
  for host in h2 h3; do
    interrupt $host 'mirrorctl setup --new-key'
    type_console security.md 'all# mirrorctl setup --new-key' '1!d'
    await_writes
  done
  check_locked_out "$work/forged.pem" h3
  await "the end of the problem" on h2 'mirrorctl status --test'
  [[ $(on h3 "grep ' /data ' /proc/self/mountinfo") == "$before" ]] || fail "the file system was unmounted"

  step "the cluster restarts with the new key"
  reboot_all h1 h2 h3
  await_redundancy h1 h2 h3
  await_writes
  verify_data
}
