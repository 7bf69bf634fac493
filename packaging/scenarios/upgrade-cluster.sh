# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# upgrade-cluster OLD.deb: three hosts are set up with release 0.6 and without TLS, and a host outside the cluster mounts
# a second volume. Under a verifying writer, they install the package, one of them reboots, and they run mirrorctl upgrade
# all at once; the command of h2 is killed once. A second round closes the cluster, which then turns on failover and is
# upgraded once more.

# The servers that each upgrade must restart.
restarted_units="mirrorctl-zookeeper 'mirrorctl-disk@*' mirrorctl@node"

# Prints a value that changes when /data is unmounted, or its device is created again.
mount_identity() {
  on "$1" "grep ' /data ' /proc/self/mountinfo; systemctl show -p ActiveEnterTimestampMonotonic data.mount"
}

# Starts the upgrade of a host in the background. With a second argument, the command is killed when it prints those
# words, and is then repeated.
start_upgrade() {
  cat >"$work/$1/root/upgrade" <<END
exec >>/root/upgrade.log 2>&1
if [[ -n '${2:-}' ]]; then
  $upgrade_command &
  until grep -q '${2:-}' /root/upgrade.log || ! kill -0 \$!; do sleep 0.1; done
  sleep 1
  kill -KILL \$! && touch /root/killed
  wait
fi
$upgrade_command
echo \$? >/root/upgrade.status
END
  on "$1" 'systemd-run --quiet --unit upgrade bash /root/upgrade'
}

count_upgraded() {
  find "$work"/h?/root -maxdepth 1 -name upgrade.status -size +0 | wc -l
}

has_upgraded() {
  tail -n 3 "$work"/h?/root/upgrade.log
  (($(count_upgraded) >= $1))
}

# Prints when the host began to stop its first server, when its last one was ready, and its name. All hosts share a clock.
turn_of() {
  on "$1" "systemctl show --value -p ActiveExitTimestampMonotonic -p ActiveEnterTimestampMonotonic \
    $restarted_units" | grep . | sort -n | sed -n '1p; $p' | xargs -I{} printf '%s ' {}
  echo "$1"
}

old_version() {
  dpkg-deb --field "$installed" Version
}

install_on() {
  cp "$package" "$work/$1/root/mirrorctl_new.deb"
  type_manual "$1" upgrading.md 'apt install' '/ upgrade/d'
}

install_package() {
  local host
  step "installing the package"
  for host in h1 h2 h3; do install_on $host | grep 'run: mirrorctl upgrade'; done
  on h3 "mirrorctl status | grep -F '$(old_version)'"
  on h1 'mirrorctl upgrade --dry-run | grep "restart mirrorctl-disk@sdb"'
  await_writes
}

# Replaces the program with a copy that poses as a later build.
install_later_build() {
  local host
  for host in h1 h2 h3; do
    on $host 'cd /usr/lib/mirrorctl; cp -p mirror-cli.jar new; mv new mirror-cli.jar'
    pose_as_build $host 99.0.0
  done
}

# upgrade_all_hosts [WORDS]: the words interrupt the command of h2.
upgrade_all_hosts() {
  local host count upgrade_command
  upgrade_command=$(manual_block upgrading.md 'apt install' | tail -n 1)
  rm -f "$work"/h?/root/upgrade.{log,status}
  start_upgrade h1
  start_upgrade h2 "${1:-}"
  start_upgrade h3
  for count in 1 2 3; do await "$count upgraded hosts" has_upgraded $count; done
  tail -n +1 "$work"/h?/root/upgrade.log
  ! grep -vx 0 "$work"/h?/root/upgrade.status || fail "an upgrade has failed"
  await_writes
  for host in h1 h2 h3; do turn_of $host; done | sort -n | tee "$work/turns"
  awk '$1 <= end { exit 1 } { end = $2 }' "$work/turns" || fail "the turns overlap, or a server was not restarted"
}

# Only the supervisor of the old attachment may be left, and setup must find nothing to add.
check_upgraded() {
  local host
  for host in h1 h2 h3; do
    on $host 'mirrorctl upgrade | grep "Nothing needed"; mirrorctl setup | grep "Nothing needed"; systemctl is-active mirrorctl-shutdown'
    await "the versions on $host" on $host \
      "mirrorctl status --test >status; grep -F '[UU]' status; ! grep -F '$(old_version)' status | grep -E 'node|server|worker'"
  done
}

holder_identity() {
  mount_identity h3
  on h3 'systemctl show -p InvocationID mirrorctl-guard@vol'
}

# await_unprotected PATTERN: the critical problem has advice that matches.
await_unprotected() {
  await "the advice: $1" on h1 "! mirrorctl status --test >/dev/null || exit 1
    mirrorctl status --json | tr -d '\n' | grep -E 'cluster-unprotected.*$1'"
}

# Every server refuses a client without a certificate, and serves one with the certificate of the host.
check_closed() {
  local url
  for url in nbd://h{1,2,3}:10809/vol nbd://h{1,2}:10810/sdb; do
    refused h3 'requires TLS' "mirrorctl examine $url"
  done
  on h3 'mirrorctl check vol'
}

# start_plain_zookeeper HOST: starts a single server without authentication on port 2181.
start_plain_zookeeper() {
  printf '%s\n' dataDir=/var/lib/mirrorctl/zookeeper clientPort=2181 standaloneEnabled=false tickTime=1000 initLimit=10 \
    syncLimit=5 "server.1=$1:2888:3888" >"$work/$1/etc/mirrorctl/zoo.cfg"
  on "$1" 'mkdir -p /var/lib/mirrorctl/zookeeper; echo 1 >/var/lib/mirrorctl/zookeeper/myid; systemctl enable --now mirrorctl-zookeeper'
}

check_outside_mount() {
  on h4 'md5sum --check --quiet sums; seq 10000 >>/data/file; sync /data/file; md5sum /data/file >sums'
}

# shellcheck disable=SC2034  # type_block reads old_cluster_options.
upgrade_cluster() {
  local host before old_cluster_options=
  [[ $installed != "$package" ]] || fail "this scenario needs OLD.deb"
  for host in h1 h2 h3 h4; do create_host $host; done
  type_block '--cluster lab' '1s/h1,h2,h3/&,h4/'
  on h1 'mirrorctl create out --size 32M'
  await_redundancy h1 h2 h3
  on h4 'mirrorctl attach out --nbd nbd://h1 --nbd nbd://h2 --at /data --mkfs ext4 --at-boot; touch /data/file; md5sum /data/file >sums'
  start_writer
  before=$(mount_identity h3 && mount_identity h4)
  install_package

  step "h1 reboots before its upgrade, and keeps its plain listeners"
  shut_down h1
  boot h1
  await_redundancy h1 h2 h3
  await_writes
  await_unprotected 'does not offer TLS on h1, h2, h3'

  step "all hosts upgrade at once, and make the first pass"
  restarted_units="'mirrorctl-disk@*' mirrorctl@node"
  upgrade_all_hosts 'restart mirrorctl-disk'
  [[ -e $work/h2/root/killed ]] || fail "the upgrade of h2 was not interrupted"

  step "the second pass waits for the host outside the cluster"
  await_unprotected 'the attachment of out on h4'
  refused h1 'TLS cannot be required yet.*the attachment of out on h4' 'mirrorctl upgrade'
  cp -p "$work"/h1/etc/mirrorctl/{cluster-ca.pem,host.pem,client-tls.conf} "$work/h4/etc/mirrorctl/"
  on h4 'systemctl reload mirrorctl-attach@out'
  await_unprotected 'upgrade again on h1, h2, h3'
  upgrade_all_hosts
  check_upgraded
  check_closed
  check_outside_mount
  [[ $(mount_identity h3 && mount_identity h4) == "$before" ]] || fail "a file system was unmounted"
  shut_down h4

  step "turning on failover, which attaches the array again"
  on h3 'systemctl stop writer'
  for host in h3 h1 h2; do type_manual $host failover.md 'my-app.service' 's/ --start .*//'; done
  on h3 'systemctl start writer'
  await_writes
  await "two standbys" on h3 "mirrorctl failover vol | grep -E 'Standbys *: h., h.'"
  for host in h1 h2 h3; do
    await "the last old process to vanish" on $host "mirrorctl status >status; ! grep -F '$(old_version)' status"
  done

  step "another upgrade restarts the pool servers, and leaves the holder alone"
  before=$(holder_identity)
  install_later_build
  restarted_units+=' mirrorctl-zookeeper'
  upgrade_all_hosts
  grep 'restart mirrorctl-disk@sdb' "$work/h1/root/upgrade.log"
  grep 'reload  attachment vol' "$work/h3/root/upgrade.log"
  [[ $(holder_identity) == "$before" ]] || fail "the holder has lost its mount or its lease"

  step "verifying the data, also after a move"
  verify_data
  on h3 'mirrorctl move vol --to h1'
  cp "$work/h3/root/acknowledged" "$work/h1/root/"
  on h1 "cut -d' ' -f2- acknowledged | md5sum --check --quiet"
}
