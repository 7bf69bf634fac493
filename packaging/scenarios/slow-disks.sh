# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# The scenario "slow-disks": the PostgreSQL recipe of the scenario "failover" runs under pgbench, while the pools and
# ZooKeeper are on disks as slow as rotating ones. It goes through 100 snapshots, a check, a reboot and a rebuild. It
# fails if an alert is sent, the database restarts or moves, a member fails, or a commit is lost.

# shellcheck source=packaging/scenarios/failover.sh
source "$here/scenarios/failover.sh"
# shellcheck source=packaging/slow-disks.sh
source "$here/slow-disks.sh"

# shellcheck disable=SC2034  # try-cluster reads these.
disk_size=16G volume_size=1G

attach_disk() {
  attach_slow_disk "$@"
}

end_scenario() {
  set_disks fast
}

# The directory has the data of ZooKeeper, and the state files of the node.
prepare_host() {
  printf '%s\n' '[Mount]' What=/dev/sdc Where=/var/lib/mirrorctl DirectoryMode=0700 '[Unit]' DefaultDependencies=no \
    After=systemd-tmpfiles-setup-dev.service Before=sysinit.target '[Install]' WantedBy=sysinit.target \
    >"$work/$1/etc/systemd/system/var-lib-mirrorctl.mount"
  on "$1" 'mkfs.ext4 -q -E lazy_itable_init=0,lazy_journal_init=0 /dev/sdc 1G; systemctl enable --now var-lib-mirrorctl.mount'
  # shellcheck disable=SC2016  # The hook expands it.
  printf '%s\n' '#!/bin/sh' '# mirrorctl: alerts' '{ echo "$@"; env | grep ^MIRRORCTL_; } >>/var/lib/mirrorctl/alerts' >"$work/$1/root/on-event"
}

start_load() {
  local pgbench="PGPASSWORD=secret PGDATABASE=app /usr/lib/postgresql/$postgresql/bin/pgbench -h $service_address -U app"
  on h4 "$pgbench --initialize --scale 4 --quiet"
  on h4 "systemd-run --quiet --unit pgbench env $pgbench --no-vacuum --client 4 --rate 10 --time 3600"
}

# check_calm HOST...: these hosts have run since the start, and have logged no failure of a member.
check_calm() {
  local host
  await_commits
  [[ $(server) == "$first_server" ]] || fail "PostgreSQL was restarted or moved"
  on h4 'systemctl is-active pgbench'
  for host in h1 h2 h3; do
    on $host '! cat /var/lib/mirrorctl/alerts 2>/dev/null' || fail "$host has sent an alert"
  done
  for host; do
    on "$host" "! journalctl -u mirrorctl@node --since @$calm_since | grep -F '[member-failed]'" || fail "a member has failed"
  done
}

slow_disks() {
  local host number first_server calm_since
  set_up_postgresql
  on h3 'mirrorctl setup --pool /dev/sdb'
  await_standbys
  for host in h1 h2 h3; do
    on $host 'install on-event /etc/mirrorctl/; systemctl enable --now mirrorctl-monitor'
  done
  start_load
  set_disks slow
  first_server=$(server) calm_since=$EPOCHSECONDS

  step "100 snapshots"
  for number in {1..100}; do
    on h1 "mirrorctl snapshot vol@s$number >/dev/null"
  done
  on h1 'filefrag /var/lib/mirrorctl-pools/sdb/vol.*; mirrorctl status'
  check_calm h1 h2 h3
  step "a check"
  on h1 'mirrorctl check vol --test'
  check_calm h1 h2 h3
  step "the standby h2 reboots, with a copy"
  on h2 'mirrorctl ok-to-stop --wait'
  shut_down h2
  boot h2
  await_redundancy h1 h2 h3
  check_calm
  step "a rebuild"
  calm_since=$EPOCHSECONDS
  on h1 'mirrorctl replace vol h2:sdb --with h3:sdb --remove'
  await_redundancy h1 h2 h3
  sleep 60 # An alert would have been sent by now.
  check_calm h1 h2 h3
  finish
}
