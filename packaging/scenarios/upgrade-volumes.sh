# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# upgrade-volumes OLD.deb: three hosts are set up with release 0.6 and without TLS. Their two volumes have a schedule and a
# snapshot each. "vol" holds the PostgreSQL of the scenario "failover", and h3 writes to "files". While both are being
# written, the hosts make both passes of the upgrade, all at once. The cluster must then refuse strangers, continue its
# schedules, and keep corrupt copies from a client. Both volumes return to their old snapshots, and the rollback of the
# database is undone. Finally, "vol" gets a replica on h5, and a standby whose supervisor still runs 0.6 takes over. The
# client's ledger confirms the commits at both sites.

# shellcheck source=packaging/scenarios/upgrade-cluster.sh
source "$here/scenarios/upgrade-cluster.sh"
# shellcheck source=packaging/scenarios/replicas.sh
source "$here/scenarios/replicas.sh"

# shellcheck disable=SC2034  # test-hosts.sh reads this.
disk_size=4G # The pools hold two volumes and their snapshots.

# All hosts begin with the old package, which has no replicas.
prepare_host() {
  [[ $1 != h5 ]] || install_on h5
}

hash_old_snapshots() {
  on h2 'set -o pipefail; mirrorctl export vol@old - | md5sum; mirrorctl export files@old - | md5sum'
}

# Prints the names of the snapshots that the schedules have taken, and fails unless both volumes have one.
scheduled_snapshots() {
  on h2 "mirrorctl status --json | jq -er '[.snapshots[] | select(.scheduled and .state == \"ready\")] |
    select(map(.volume) | unique == [\"files\", \"vol\"])[].name'"
}

schedules() {
  on h2 "mirrorctl status --json | jq -ce '.schedules | map({volume, state, keep}) | sort | select(length == 2)'"
}

take_old_snapshots() {
  step "release 0.6 starts the schedules, and takes snapshots under both writers"
  record old
  type_manual h1 backups.md '--keep hourly' 's/monday/old/'
  on h3 'head -c 64K /dev/urandom | tee sample >/srv/files/sample; sync /srv/files/sample; cp acknowledged acknowledged.old'
  type_manual h3 backups.md '--keep hourly' 's/monday/old/; s/ vol/ files/'
  on h3 'touch /srv/files/later'
  await_commits
  tail -n 1 "$ledger" | cut -d' ' -f2 >"$work/first-later"
  hash_old_snapshots >"$work/old.sums"
  await "the scheduled snapshots" scheduled_snapshots
  scheduled_snapshots >"$work/old.scheduled"
  schedules >"$work/old.schedules"
}

# Prints a value that changes when a volume is unmounted, or the holder loses its lease.
attachment_identities() {
  mount_identity h1
  on h1 'systemctl show -p InvocationID mirrorctl-guard@vol'
  on h3 'findmnt -no ID /srv/files; systemctl show -p InvocationID writer'
}

# check_checksum_kind KIND: both copies of both volumes have valid checksums of that kind.
check_checksum_kind() {
  local host
  for host in h1 h2; do
    prints "^$1 $1\$" on $host \
      "mirrorctl examine --json /var/lib/mirrorctl-pools/sdb/{vol,files}.* | jq -r '.[].checksums | select(.kept).kind' | xargs"
  done
}

# check_files LOG: the volume, rather than the page cache of h3, has the files in that log of the writer.
check_files() {
  on h3 "systemctl restart srv-files.mount; cut -d' ' -f2- $1 | md5sum --check --quiet; wc -l $1"
}

check_indexes() {
  on "$(holder)" 'cd /; runuser -u postgres -- /usr/lib/postgresql/*/bin/pg_amcheck --install-missing --heapallindexed app'
}

upgrade_under_writers() {
  local host before old_server
  before=$(attachment_identities) old_server=$(server)
  install_package
  expect_same_server "all hosts make the first pass at once" upgrade_all_hosts
  await_unprotected 'upgrade again on h1, h2, h3'
  # ZooKeeper has always required certificates, so this pass does not restart it.
  restarted_units="'mirrorctl-disk@*' mirrorctl@node" expect_same_server "all hosts make the second pass at once" upgrade_all_hosts
  for host in h1 h2 h3; do
    prints '^false$' on $host 'mirrorctl upgrade --json | jq .changed'
    await "only old supervisors to be left on $host" on $host \
      "mirrorctl status --json | jq -r '.olderServices[].service' | sort -u | xargs | tee /dev/stderr | grep -x attach-service"
  done
  await_standbys
  check_ledger

  check_checksum_kind combined
  await_writes
  [[ $(attachment_identities) == "$before" && $(server) == "$old_server" ]] || fail "a mount or a service was restarted"
  check_ledger
  on h3 'systemctl disable --now writer'
  check_files acknowledged
  hash_old_snapshots | cmp - "$work/old.sums"
}

check_all_ports() {
  local host url
  check_outsider nbds
  step "the hosts of the cluster need their certificates too"
  check_closed
  for url in nbds://h{1,2,3}:10809/vol nbds://h{1,2}:10810/sdb; do
    refused h3 'require a client certificate' "mirrorctl examine $url --disk-tls-ca /etc/mirrorctl/cluster-ca.pem"
  done
  for host in h1 h2 h3; do
    on $host 'ss -Hltnp' | awk '/"java"/ && $4 !~ /127\.0\.0\.1/ { print $4 }' >"$work/listeners"
    prints ':10809$' cat "$work/listeners"
    ! grep -vE ':(10809|10810|2281|2888|3888)$' "$work/listeners" || fail "$host listens on a port that was not tried"
    await "a healthy $host" on $host 'mirrorctl status --test'
  done
}

check_schedules() {
  local snapshots
  step "the schedules of release 0.6 keep their snapshots, and take new ones"
  schedules | diff "$work/old.schedules" -
  snapshots=$(scheduled_snapshots)
  ! grep -vxF "$snapshots" "$work/old.scheduled" || fail "scheduled snapshots are lost"
  # Without its snapshot, the current hour is due again.
  on h2 "mirrorctl delete --force ${snapshots//$'\n'/ }"
  await "new scheduled snapshots" scheduled_snapshots
}

# on_sample_sector HOST COMMAND: runs the command with $copy and $sector, which locate a sector in the middle of the sample.
on_sample_sector() {
  local first offset copy
  copy=$(on "$1" 'ls /var/lib/mirrorctl-pools/sdb/files.*')
  offset=$(on "$1" "mirrorctl examine $copy --export" | sed -n 's/^MD_DATA_OFFSET=//p')
  first=$(on h3 'filefrag -b512 -e /srv/files/sample' | awk '$1 == "0:" { print $4 + 0 }')
  on "$1" "copy=$copy sector=$((offset + first + 64)); $2"
}

# shellcheck disable=SC2016  # The hosts expand the variables.
check_verified_reads() {
  local host repaired=
  local corrupt='dd if=/dev/urandom of=$copy seek=$sector count=1 conv=notrunc,fsync status=none'
  local is_intact='dd if=$copy skip=$sector count=1 status=none | cmp -n 512 - sample 0 $((64 * 512))'
  # Direct reads bypass the page cache, and release 0.6 did not verify reads of single sectors.
  local read_sample='dd if=/srv/files/sample of=received bs=512 iflag=direct status=none'
  step "corruption in either copy does not reach the client"
  on h3 'mirrorctl snapshot files --keep off' # A snapshot at the full hour would preserve the corruption.
  await "the checksums" on h3 "mirrorctl detail files --json | jq -e '.checksums.coveredBytes == .sizeBytes'"
  for host in h1 h2; do
    cp "$work/h3/root/sample" "$work/$host/root/"
    on_sample_sector $host "$is_intact; $corrupt"
    on h3 "$read_sample; cmp received sample"
    ! on_sample_sector $host "$is_intact" || repaired+=" $host"
    on h3 'mirrorctl check files --mend'
  done
  [[ $repaired ]] || fail "no read has repaired a corrupt copy"
  echo "the read has repaired the copy on:$repaired"

  step "a sector without an intact copy is unreadable until it is overwritten"
  for host in h1 h2; do on_sample_sector $host "$is_intact; $corrupt"; done
  refused h3 'Input/output error' "$read_sample"
  await "the alert" on h1 'mirrorctl status | grep data-damaged'
  on h3 "dd if=sample of=/srv/files/sample bs=64K oflag=direct conv=notrunc,fsync status=none; $read_sample; cmp received sample"
  on h3 'mirrorctl check files'
}

roll_back_to_old_snapshots() {
  local undo
  step "both volumes return to the snapshots of release 0.6"
  on h3 'test -e /srv/files/later; mirrorctl rollback files@old --force; mountpoint /srv/files; test ! -e /srv/files/later'
  check_files acknowledged.old
  pause_client
  undo=$(on h1 'set -o pipefail; mirrorctl rollback vol@old --force --json | jq -er .undoCommand')
  await "the database" sql 'select 1'
  sql 'select n from ledger' | check_commits old
  prints '^0$' sql "select count(*) from ledger where n >= $(cat "$work/first-later")"
  check_indexes
  check_checksum_kind combined
  on h2 'mirrorctl check vol; mirrorctl check files'

  step "undoing the rollback brings every commit back"
  type_script h1 "$undo"
  check_ledger
  resume_client
}

feed_replica() {
  start_replica
  tc -n "$prefix" qdisc delete dev h5 root
  await_standbys
  lose_holder
  check_indexes

  step "the replica has every acknowledged commit"
  pause_client
  record last
  type_inline h5 replicas.md 'mirrorctl replicate vol --wait'
  check_replica last
}

# shellcheck disable=SC2034  # type_block reads old_cluster_options.
upgrade_volumes() {
  local old_cluster_options=
  [[ $installed != "$package" ]] || fail "this scenario needs OLD.deb"
  prepare_replicas
  set_up_postgresql
  on h3 'mirrorctl create files --size 256M; mirrorctl attach files --at /srv/files --mkfs ext4 --at-boot'
  await_standbys
  start_writer /srv/files
  take_old_snapshots
  upgrade_under_writers
  check_all_ports
  check_schedules
  check_verified_reads
  roll_back_to_old_snapshots
  feed_replica
  finish
}
