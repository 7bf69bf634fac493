# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# upgrade-volumes OLD.deb: three hosts are set up with release 0.6, with TLS and two volumes that have a snapshot each.
# "vol" holds the PostgreSQL of the scenario "failover", and h3 writes to "files". While both are being written, the hosts
# upgrade all at once. Both volumes then return to their old snapshots. Finally, the rollback of the database is undone, and
# a standby whose supervisor still runs 0.6 takes over.

# shellcheck source=packaging/scenarios/upgrade-cluster.sh
source "$here/scenarios/upgrade-cluster.sh"
# shellcheck source=packaging/scenarios/backups.sh
source "$here/scenarios/backups.sh"

# shellcheck disable=SC2034  # test-hosts.sh reads this.
disk_size=4G # The pools hold two volumes and their snapshots.

hash_old_snapshots() {
  on h2 'set -o pipefail; mirrorctl export vol@old - | md5sum; mirrorctl export files@old - | md5sum'
}

take_old_snapshots() {
  step "release 0.6 takes snapshots under both writers"
  record old
  on h1 'mirrorctl snapshot vol@old'
  on h3 'cp acknowledged acknowledged.old; mirrorctl snapshot files@old; touch /srv/files/later'
  await_commits
  tail -n 1 "$ledger" | cut -d' ' -f2 >"$work/first-later"
  hash_old_snapshots >"$work/old.sums"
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
  expect_same_server "all hosts upgrade at once" upgrade_all_hosts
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

upgrade_volumes() {
  [[ $installed != "$package" ]] || fail "this scenario needs OLD.deb"
  set_up_postgresql
  on h3 'mirrorctl create files --size 256M; mirrorctl attach files --at /srv/files --mkfs ext4 --at-boot'
  await_standbys
  start_writer /srv/files
  take_old_snapshots
  upgrade_under_writers
  roll_back_to_old_snapshots
  await_standbys
  lose_holder
  check_indexes
  finish
}
