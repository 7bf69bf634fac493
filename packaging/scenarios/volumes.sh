# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# The scenario "volumes": three hosts have a pool each, and h3 writes to several volumes. After a grow, a delete, a reboot
# and the emptying of a pool, h1 is lost for good. Every volume must regain two copies without a command, and no
# acknowledged write may be lost.

# shellcheck disable=SC2034  # test-hosts.sh reads these.
disk_size=2G usr_copy_options=(--link)
volumes=(v1 v2 v3 v4)

# Starts a service on h3 for each volume. It writes numbered files, and logs each durable one outside the volume.
start_volume_writers() {
  local volume
  cat >"$work/h3/root/writer" <<'END'
while ((++n)); do
  { seq $n $((n + 500)) >/srv/$1/$n && sync /srv/$1/$n /srv/$1; } 2>>/root/errors || exit
  echo "$(seq $n $((n + 500)) | md5sum | cut -c-32)  /srv/$1/$n" >>/root/acknowledged-$1
  sleep 0.5
done
END
  for volume in "${volumes[@]}"; do
    on h3 "touch errors acknowledged-$volume; systemd-run --quiet --unit writer-$volume bash /root/writer $volume"
  done
  await_volume_writes
}

await_volume_writes() {
  local volume before
  for volume in "${volumes[@]}"; do
    before=$(wc -l <"$work/h3/root/acknowledged-$volume")
    await "the writer of $volume" on h3 "[[ -s errors ]] || ((\$(wc -l <acknowledged-$volume) > $before + 1))"
  done
  [[ ! -s $work/h3/root/errors ]] || fail "a writer got an error: $(cat "$work/h3/root/errors")"
}

# has_two_copies HOST POOLS: every volume runs on the host with two copies in sync, whose pools match the pattern.
has_two_copies() {
  local status
  status=$(on "$1" mirrorctl status) || return
  echo "$status"
  [[ $(grep -cE "\[2/2\] \[UU\]  in $2, $2( |$)" <<<"$status") == "${#volumes[@]}" ]]
}

# has_files COUNT HOST...: the pools of the hosts hold that many member files together.
has_files() {
  local host
  [[ $(for host in "${@:2}"; do on "$host" 'ls /var/lib/mirrorctl-pools/sdb'; done | wc -l) == "$1" ]]
}

check_pool_setup() {
  step "setup refuses a disk with data, and repeats an interrupted format"
  on h3 'mkfs.ext4 -q /dev/sdc'
  refused h3 'holds .*ext' 'mirrorctl setup --pool /dev/sdc'
  on h3 'blkdiscard --force /dev/sdc 2>/dev/null; mkdir bin'
  # shellcheck disable=SC2016  # The script expands this.
  printf '%s\n' '#!/bin/sh' 'kill -KILL $PPID' >"$work/h3/root/bin/xfs_admin"
  # shellcheck disable=SC2016  # The host expands this.
  on h3 'chmod +x bin/xfs_admin; ! PATH=/root/bin:$PATH mirrorctl setup --pool /dev/sdc'
  on h3 'blkid -p /dev/sdc | grep xfs; mirrorctl setup --pool /dev/sdc; xfs_info /var/lib/mirrorctl-pools/sdc | grep reflink=1'
  on h3 'mirrorctl setup --pool /dev/sdc | grep "Nothing needed"'
  step "a removed pool is unmounted, and can be adopted"
  on h3 'mirrorctl setup --remove-pool sdc; ! mountpoint /var/lib/mirrorctl-pools/sdc'
  on h3 'mirrorctl setup --pool /dev/sdc --dry-run >plan; grep "sdc.mount" plan; ! grep ^format plan'
}

volumes() {
  local host volume
  for host in h1 h2 h3; do create_host $host; done
  type_block '--cluster lab' '/mirrorctl \(create\|attach\)/d; /^h3# .*--join/s|$| --pool /dev/sdb|; /setup/s/$/ --replace-after 90s/'
  check_pool_setup

  step "creating the volumes"
  for volume in "${volumes[@]}" scratch; do on h1 "mirrorctl create $volume --size 64M"; done
  for volume in "${volumes[@]}"; do on h3 "mirrorctl attach $volume --at /srv/$volume --mkfs ext4"; done
  start_volume_writers
  refused h3 'attached array' 'mkdir /srv/v1/pool; mirrorctl setup --pool /srv/v1/pool'
  refused h1 'is used by' 'mirrorctl setup --remove-pool sdb'

  step "growing and deleting"
  on h2 'mirrorctl grow v1 --size 128M'
  # shellcheck disable=SC2016  # The host expands this.
  await "the larger device" on h3 '(($(blockdev --getsize64 /run/mirrorctl/attach/v1/device) == 128 << 20))'
  refused h2 'attached on h3' 'mirrorctl delete v1 --force'
  on h2 'mirrorctl delete scratch --force'
  await "the removal of its files" has_files 8 h1 h2 h3

  step "h2 reboots"
  shut_down h2
  await_volume_writes
  boot h2
  await "two copies" has_two_copies h2 'h.:sdb'
  ! on h2 'journalctl | grep -E "ordering cycle|Failed unmounting.*pool"' || fail "the pool's units are not ordered"

  step "emptying the pool of h2"
  on h1 'mirrorctl replace --pool h2:sdb --wait'
  await "the moved copies" has_two_copies h3 'h[13]:sdb'
  await "the removal of the old files" has_files 0 h2
  on h1 'mirrorctl replace --pool h2:sdb --cancel'
  await_volume_writes

  step "h1 is lost for good, which is one problem"
  cut_power h1
  await_volume_writes
  on h3 'mirrorctl status | tee status; grep -c "\[pool-degraded\]" status | grep -x 1; ! grep "\[array-degraded\]" status'
  await "new copies" has_two_copies h3 'h[23]:sdb'
  await_volume_writes

  step "the new copies hold every acknowledged write"
  on h3 "systemctl stop 'writer-*'; mirrorctl status"
  for volume in "${volumes[@]}"; do
    on h3 "mirrorctl detach $volume; mirrorctl check $volume; mirrorctl fail $volume h3:sdb"
    on h3 "mirrorctl attach $volume --at /srv/$volume; md5sum --check --quiet acknowledged-$volume; wc -l acknowledged-$volume"
  done
}
