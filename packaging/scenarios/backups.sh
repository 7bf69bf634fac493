# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# The scenario "backups": types docs/backups.md on three hosts, while PostgreSQL runs under pgbench. The database is
# snapshotted, cloned, backed up by the timer, and rolled back. Then all hosts are lost, and it is restored into a new
# cluster from the backup and from the last disk. Each copy must recover with every commit that preceded it.

# shellcheck disable=SC2034  # test-hosts.sh reads these.
extra_packages=(borgbackup postgresql) logged_units=('backup@vol' pgbench) disk_size=4G usr_copy_options=(--link)

# Borg would ask whether it may use a repository that it has not seen before.
readonly trust_repository='1i export BORG_UNKNOWN_UNENCRYPTED_REPO_ACCESS_IS_OK=yes'

# as_postgres COMMAND...: runs one of PostgreSQL's programs on h3.
as_postgres() {
  on h3 "cd /; runuser -u postgres -- /usr/lib/postgresql/15/bin/$*"
}

# start_database DIRECTORY PORT
start_database() {
  on h3 "rm -f $1/pg/postmaster.pid"
  as_postgres "pg_ctl start --silent --timeout 240 -D $1/pg -o '-p $2' -l /tmp/postgres-$2.log" ||
    fail "PostgreSQL does not start: $(on h3 "cat /tmp/postgres-$2.log")"
}

start_pgbench() {
  on h3 'install -d -o postgres /data/pg'
  as_postgres 'initdb --data-checksums --no-sync /data/pg >/dev/null'
  on h3 "printf '%s\n' max_wal_size=64MB min_wal_size=32MB recovery_init_sync_method=syncfs >>/data/pg/postgresql.conf; sync -f /data"
  start_database /data 5432
  as_postgres 'pgbench --initialize --quiet'
  as_postgres "psql -qc 'alter table pgbench_history add id serial'"
  on h3 'systemd-run --quiet --unit pgbench --uid postgres pgbench --no-vacuum --client 4 --rate 100 --time 3600'
}

# list_commits PORT
list_commits() {
  as_postgres "psql -At -p $1 -c 'select id, aid, delta, mtime from pgbench_history'" | sort
}

has_new_commits() {
  list_commits 5432 >"$work/$1.commits" && (($(wc -l <"$work/$1.commits") > $2 + 50))
}

# record_commits NAME: waits until pgbench has made progress, and stores all commits so far.
record_commits() {
  await "commits" has_new_commits "$1" "$(list_commits 5432 | wc -l)"
}

# check_database VOLUME NAME: the database in the volume recovers, is consistent, and has the commits that were recorded.
check_database() {
  local missing
  on h3 "mountpoint -q /mnt/$1 || mirrorctl attach $1 --at /mnt/$1"
  start_database "/mnt/$1" 5433
  list_commits 5433 >"$work/found.commits"
  missing=$(comm -23 "$work/$2.commits" "$work/found.commits")
  [[ -z $missing ]] || fail "$1 lacks commits: $missing"
  as_postgres "psql -At -p 5433 -c 'select sum(abalance) from pgbench_accounts union select sum(tbalance) from pgbench_tellers
    union select sum(bbalance) from pgbench_branches union select sum(delta) from pgbench_history'" >"$work/sums"
  [[ $(wc -l <"$work/sums") == 1 ]] || fail "the balances in $1 differ: $(cat "$work/sums")"
  as_postgres 'pg_amcheck -p 5433 --install-missing --heapallindexed postgres'
  as_postgres "pg_ctl stop --silent --mode immediate -D /mnt/$1/pg"
  on h3 "mirrorctl detach $1"
  echo "$1 has all $(wc -l <"$work/$2.commits") earlier commits, and $(wc -l <"$work/found.commits") in total"
}

# check_backups COUNT: the repository has that many archives, and the service has left no snapshot.
check_backups() {
  on h3 "borg list /backup/vol | tee archives; [[ \$(wc -l <archives) == $1 ]]; mirrorctl snapshot --list >list; ! grep vol@borg list"
}

check_nightly_backup() {
  step "the timer makes a backup, although a snapshot was left behind"
  manual_block backups.md 'backup@.service' >"$work/h3/etc/systemd/system/backup@.service"
  manual_block backups.md 'backup@.timer' >"$work/h3/etc/systemd/system/backup@.timer"
  mkdir "$work/h3/backup" "$work/h3/etc/systemd/system/backup@.timer.d"
  printf '%s\n' '[Timer]' OnActiveSec=1 AccuracySec=1 >"$work/h3/etc/systemd/system/backup@.timer.d/now.conf"
  on h3 'mirrorctl snapshot vol@borg'
  record_commits backup
  type_manual h3 backups.md 'borg init' "$trust_repository"
  await "the backup" on h3 'journalctl -u backup@vol | grep -E "Finished|Failed to start"'
  on h3 'journalctl -u backup@vol; ! systemctl is-failed backup@vol'
  on h3 'systemctl show -p TimersCalendar backup@vol.timer | grep 02:00:00; systemctl disable --now backup@vol.timer'
  check_backups 1

  step "an export that fails halfway leaves no backup and no snapshot"
  cat >"$work/h3/usr/local/bin/mirrorctl" <<'END'
#!/bin/bash
set -o pipefail
/usr/bin/mirrorctl "$@" | head -c 8M
END
  on h3 'chmod +x /usr/local/bin/mirrorctl; cp archives earlier'
  refused h3 'backup@vol.service failed' 'systemctl start backup@vol'
  on h3 'rm /usr/local/bin/mirrorctl; journalctl --sync; journalctl -u backup@vol | grep "Command.*exited with status"'
  check_backups 1
  on h3 'cmp earlier archives'
}

# Gives a host that is down the configuration and the state of a new installation.
reinstall() {
  mkdir "$work/$1/lost"
  mv "$work/$1"/{etc,var,root} "$work/$1/lost"
  cp -a "$work/image"/{etc,var,root} "$work/$1"
  (cd "$work/$1/lost" && cp --parents etc/hostname etc/tmpfiles.d/disks.conf ..)
  boot "$1"
}

backups() {
  local host
  echo manual >"$work/image/etc/postgresql/15/main/start.conf"
  for host in h1 h2 h3; do create_host $host; done
  type_block '--cluster lab' 's/--size 10G/--size 384M/'
  start_pgbench

  step "a snapshot, a clone, an export and an import under pgbench"
  record_commits monday
  on h3 'echo monday >/data/report.txt' # The snapshot must write this back.
  type_manual h3 backups.md 'create test'
  check_database test monday
  check_database vol2 monday
  on h3 'mirrorctl delete test --force; mirrorctl delete vol2 --force; md5sum monday.img' | tail -n 1 >"$work/monday.sum"

  step "restoring one file"
  on h3 'rm /data/report.txt'
  type_manual h3 backups.md 'report.txt'
  on h3 'grep -x monday /data/report.txt'

  check_nightly_backup

  step "rolling back, which deletes the original"
  record_commits present
  on h3 'systemctl is-active pgbench; systemctl stop pgbench'
  as_postgres 'pg_ctl stop --silent --mode immediate -D /data/pg'
  ! type_manual h1 backups.md 'before-' || fail "an attached volume was rolled back"
  on h3 'mirrorctl detach vol --forget'
  type_manual h1 backups.md 'before-'
  # shellcheck disable=SC2016  # The host expands this.
  on h3 'mirrorctl create saved --from "$(mirrorctl snapshot --list | grep -o "^vol@before-[0-9]*")"'
  check_database saved present
  check_database vol monday
  [[ -n $(comm -23 "$work/backup.commits" "$work/found.commits") ]] || fail "the volume still has the later commits"
  on h3 'mirrorctl attach vol --at /data --at-boot; echo latest >/data/report.txt; sync /data/report.txt'

  step "all hosts are lost, and only the pool of h1 and the backup are left"
  for host in h1 h2 h3; do cut_power $host; done
  for host in h1 h2 h3; do reinstall $host; done
  type_manual h1 backups.md 'mount -o ro'
  on h1 'md5sum monday.img' | cmp - "$work/monday.sum"
  type_manual h1 backups.md 'latest.img'

  step "restoring into a new cluster"
  type_block '--cluster lab' '/mirrorctl \(create\|attach\)/d; s/sdb/sdc/'
  type_manual h3 backups.md 'borg extract' "$trust_repository"
  check_database restored backup
  on h1 'mirrorctl create latest --from latest.img'
  on h3 'mirrorctl attach latest --at /mnt/latest; grep -x latest /mnt/latest/report.txt'
  check_database latest monday
}
