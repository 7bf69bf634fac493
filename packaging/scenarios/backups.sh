# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# The scenario "backups": types docs/backups.md on the PostgreSQL of the scenario "failover", whose client h4 is also the
# backup server. It drops a table, rolls back, undoes that, and cuts the power of the holder. Then all hosts are lost, and
# a new cluster restores the chain of increments and the last disk. The client's ledger confirms each state.

# shellcheck source=packaging/scenarios/failover.sh
source "$here/scenarios/failover.sh"

extra_packages+=(jq openssh-server qemu-utils) logged_units+=('backup@vol')
# shellcheck disable=SC2034  # test-hosts.sh reads this.
disk_size=2G

sql() {
  on h4 "sh sql '$1'"
}

# Lets all hosts, including reinstalled ones, log in to h4 as "vault", and installs the page's files.
prepare_backups() {
  local image=$work/image units=$work/image/etc/systemd/system
  echo manual >"$image/etc/postgresql/$postgresql/main/start.conf"
  mkdir -p "$image/root/.ssh" "$units/backup@.timer.d"
  chroot "$image" ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
  cp "$image"/root/.ssh/{id_ed25519.pub,authorized_keys}
  echo "vault $(cat "$image/etc/ssh/ssh_host_ed25519_key.pub")" >"$image/root/.ssh/known_hosts"
  echo '192.0.2.4 vault' >>"$image/etc/hosts"
  manual_block backups.md 'set -euo pipefail' >"$image/usr/local/sbin/backup-volume"
  manual_block backups.md 'backup@.service' >"$units/backup@.service"
  manual_block backups.md 'backup@.timer' >"$units/backup@.timer"
  printf '%s\n' '[Timer]' OnCalendar= OnActiveSec=1d >"$units/backup@.timer.d/test.conf"
}

# record NAME: stores the numbers of the commits that have been acknowledged so far.
record() {
  cut -d' ' -f2 "$ledger" | sort >"$work/$1.commits"
}

# check_commits NAME: standard input has all commits that were recorded under that name.
check_commits() {
  local missing
  missing=$(sort | comm -13 - "$work/$1.commits")
  [[ -z $missing ]] || fail "commits of the state $1 are missing: $missing"
  echo "all $(wc -l <"$work/$1.commits") commits of the state $1 are present"
}

pause_client() {
  on h4 'touch pause'
  sleep 1
  await "the last commit" on h4 '! pgrep -x timeout'
}

resume_client() {
  on h4 'rm pause'
  await_commits
}

# check_backups HOST KINDS: the current chain has these complete backups, and only the newest one still has its snapshot.
check_backups() {
  prints "^$2\$" on h4 'cut -d. -f6 /backup/vol/.latest/index | xargs'
  prints '^1$' on "$1" 'mirrorctl snapshot --list | grep @offsite- | grep -vc deleting'
}

start_backups() {
  step "the timer joins the services, and the first backup is a full one"
  type_console backups.md 'backup@vol.timer'
  await_standbys
  type_inline h1 backups.md 'systemctl start backup@vol'
  check_backups h1 full

  step "a file on the server is truncated, and the next backup starts a new chain"
  on h4 'truncate -s -1 /backup/vol/*/*.qcow2'
  on h1 'systemctl start backup@vol'
  check_backups h1 full
}

take_snapshots() {
  step "snapshots under load, and a file from one of them"
  sql 'create table orders as select generate_series(1, 1000) n'
  on h1 'echo monday >/data/report.txt' # The snapshot must write this back.
  record monday
  type_manual h1 backups.md '--keep hourly'
  await_commits
  tail -n 1 "$ledger" | cut -d' ' -f2 >"$work/first-later"
  on h1 'rm /data/report.txt'
  type_manual h1 backups.md 'report.txt'
  on h1 'grep -x monday /data/report.txt'
  on h3 'mirrorctl attach vol@monday --at /mnt/old; grep -x monday /mnt/old/report.txt'
  on h3 'mirrorctl delete vol@monday --force && exit 1; (($? == 4)); mirrorctl detach vol@monday'

  step "clones and exports"
  type_manual h2 backups.md 'create test'
  on h2 'mirrorctl delete test --force; mirrorctl delete vol2 --force'
  on h2 'md5sum monday.img' >"$work/monday.sum"
  type_manual h2 backups.md '--since monday'
  on h2 'qemu-img compare /backup/*.full.qcow2 monday.img; qemu-img check /backup/*.inc1.qcow2'
}

roll_back_and_undo() {
  local settings='cat /etc/mirrorctl/failover-vol.conf; mirrorctl failover vol --json | jq "[.holder, .running, .paused]"' before
  step "a table is dropped, and refused rollbacks change nothing"
  sql 'drop table orders'
  before=$(on h1 "$settings")
  refused h1 'stop postgresql' 'mirrorctl rollback vol@monday'
  refused h2 'h1 holds vol' 'mirrorctl rollback vol@monday --force'
  on h1 'systemd-run --quiet --unit busy env --chdir /data sleep 600'
  refused h1 'files open' 'mirrorctl rollback vol@monday --force'
  on h1 'systemctl stop busy'
  await_commits
  pause_client

  step "the rollback brings the table back"
  type_manual h1 backups.md 'mirrorctl rollback' | tee "$work/rollback"
  await "the database" sql 'select 1'
  prints '^1000$' sql 'select count(*) from orders'
  sql 'select n from ledger' | check_commits monday
  prints '^0$' sql "select count(*) from ledger where n >= $(cat "$work/first-later")"
  on h1 'systemctl start backup@vol'

  step "the printed command undoes it"
  type_script h1 "$(grep -o 'mirrorctl rollback.*' "$work/rollback")"
  check_ledger
  refused h4 'does not exist' 'sh sql "table orders"'
  [[ $(on h1 "$settings") == "$before" ]] || fail "the rollback has changed the failover"
  resume_client
}

interrupt_rollback() {
  step "the command is killed, and status says how to continue"
  pause_client
  on h1 'mirrorctl snapshot vol@good'
  on h1 'mirrorctl rollback vol@good --force & while mountpoint -q /data; do sleep 0.05; done; kill -KILL $!'
  await "the advice" on h2 'mirrorctl status | grep "rollback vol --reattach"'
  type_inline h1 troubleshooting.md 'mirrorctl rollback vol --reattach'
  on h1 'mirrorctl failover vol --json | jq -e ".running and (.paused | not)"'

  step "a database that cannot start is rolled back, and takeovers stay paused"
  on h1 "mirrorctl failover vol --pause; rm /data/postgresql/PG_VERSION; systemctl kill --signal=KILL postgresql@$postgresql-main"
  await "the failure" on h1 'mirrorctl failover vol | grep "Failure on"'
  on h1 'mirrorctl rollback vol@good --force; mirrorctl failover vol --json | jq -e ".running and .paused"'
  on h1 'mirrorctl failover vol --resume'
  check_ledger
  resume_client
  await_standbys
  move_to h1
}

continue_elsewhere() {
  local host automatic='mirrorctl snapshot --list | grep -v deleting | grep -o "^vol@auto-[0-9TZ]*"'
  step "a backup that arrives damaged does not count, and keeps the base"
  printf '%s\n' '#!/bin/sh' 'truncate -c -s -1 ./*.inc2.qcow2' 'exec /usr/bin/sha256sum "$@"' |
    install /dev/stdin "$work/h4/usr/local/bin/sha256sum"
  refused h1 'backup@vol.service failed' 'systemctl start backup@vol'
  rm "$work/h4/usr/local/bin/sha256sum"
  check_backups h1 'full inc1'

  for host in h2 h3; do
    on $host 'printf "%s\n" OnActiveSec=1 AccuracySec=1 >>/etc/systemd/system/backup@.timer.d/test.conf; systemctl daemon-reload'
  done
  record backup
  expect_new_server "the holder loses power, and the backups and the schedule continue" cut_power h1
  host=$(holder)
  await "the backup" on "$host" 'journalctl -u backup@vol | grep -E "Finished|Failed to start"'
  check_backups "$host" 'full inc1 inc2'
  on h2 "$automatic | xargs mirrorctl delete --force"
  await "a scheduled snapshot" on h2 "$automatic"
  type_inline h2 backups.md 'mirrorctl snapshot vol --keep off'
}

# Gives a host that is down the configuration and the state of a new installation.
reinstall() {
  mkdir "$work/$1/lost"
  mv "$work/$1"/{etc,var,root} "$work/$1/lost"
  cp -a "$work/image"/{etc,var,root} "$work/$1"
  (cd "$work/$1/lost" && cp --parents etc/hostname etc/tmpfiles.d/disks.conf ..)
  boot "$1"
}

# check_database NAME: the PostgreSQL of h3 is consistent, and has the commits that were recorded under that name.
check_database() {
  await "the recovery" on h3 pg_isready
  on h3 'cd /; runuser -u postgres -- psql -At -c "select n from ledger" app' | check_commits "$1"
  on h3 "cd /; runuser -u postgres -- /usr/lib/postgresql/$postgresql/bin/pg_amcheck --install-missing --heapallindexed app"
}

# start_database DIRECTORY
start_database() {
  on h3 "rm -f $1/postgresql/postmaster.pid; pg_conftool $postgresql main set data_directory $1/postgresql"
  on h3 "pg_conftool $postgresql main set recovery_init_sync_method syncfs; systemctl start postgresql@$postgresql-main"
}

restore_cluster() {
  local host
  step "all hosts are lost, and only the pool of h2 and the backups are left"
  record latest
  on h4 'systemctl stop client; du -h /backup/vol/*/*.qcow2'
  for host in h2 h3; do cut_power $host; done
  for host in h1 h2 h3; do reinstall $host; done
  type_manual h2 backups.md 'mount -o ro'
  on h2 'md5sum monday.img' | cmp - "$work/monday.sum"
  type_manual h2 backups.md 'latest.img'

  step "a new cluster restores the chain"
  type_block '--cluster lab' '/mirrorctl \(create\|attach\)/d; s/sdb/sdc/'
  type_manual h3 backups.md 'create restored' '/create restored/a mirrorctl snapshot restored@new \&\&'
  type_manual h3 backups.md 'qemu-img convert'
  on h3 'mirrorctl export restored@new - | cmp - vol.img'
  start_database /mnt/restored
  check_database backup
  on h3 "systemctl stop postgresql@$postgresql-main"
}

# Rolls back the volume that is mounted on /data of h3, whose database must then run again.
check_rollback_of_units() {
  on h3 'findmnt -no OPTIONS /data >options; cd /; runuser -u postgres -- psql -c "drop table ledger" app'
  on h3 'mirrorctl rollback latest@good --force; findmnt -no OPTIONS /data | cmp - options; systemctl is-active mirrorctl-attach@latest'
  check_database latest
}

roll_back_without_failover() {
  step "a rollback restores a plain mount"
  on h3 'touch /mnt/restored/later; mirrorctl rollback restored@new --force; ls /mnt/restored/report.txt; [[ ! -e /mnt/restored/later ]]'

  step "the last disk is restored, and a rollback restarts the units of --at-boot"
  on h2 'mirrorctl create latest --from latest.img'
  printf '%s\n' '[Unit]' RequiresMountsFor=/data |
    install -D -m 644 /dev/stdin "$work/h3/etc/systemd/system/postgresql@.service.d/mount.conf"
  on h3 'mirrorctl attach latest --at /data --at-boot'
  start_database /data
  check_database latest
  on h3 'mirrorctl snapshot latest@good'
  check_rollback_of_units

  step "a rollback restarts the units of /etc/fstab"
  on h3 "systemctl stop postgresql@$postgresql-main; mirrorctl detach latest --forget"
  echo '/run/mirrorctl/attach/latest/device /data ext4 _netdev,noatime,x-systemd.requires=mirrorctl-attach@latest.service' >>"$work/h3/etc/fstab"
  on h3 "systemctl daemon-reload; systemctl start postgresql@$postgresql-main"
  check_rollback_of_units
}

backups() {
  prepare_backups
  set_up_postgresql
  start_backups
  take_snapshots
  roll_back_and_undo
  interrupt_rollback
  continue_elsewhere
  restore_cluster
  roll_back_without_failover
}
