# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# The scenario "replicas": types docs/replicas.md on the PostgreSQL of the scenario "failover", with the single host h5 as
# the second site behind a slow link. It cuts that link and the power of the holder, loses the whole first site, promotes
# the replica, and fails back. The client's ledger confirms each state.

# shellcheck source=packaging/scenarios/backups.sh
source "$here/scenarios/backups.sh"

readonly on_dr='s/^dr#/h5#/'

prepare_replicas() {
  local image=$work/image
  echo manual >"$image/etc/postgresql/$postgresql/main/start.conf"
  mkdir -p "$image/root/.ssh"
  chroot "$image" ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
  cp "$image"/root/.ssh/{id_ed25519.pub,authorized_keys}
  echo "h1,dr $(cat "$image/etc/ssh/ssh_host_ed25519_key.pub")" >"$image/root/.ssh/known_hosts"
  echo '192.0.2.5 dr' >>"$image/etc/hosts"
}

# replica_has HOST FILTER: the replica of that host's site satisfies a filter of jq.
replica_has() {
  on "$1" "mirrorctl status --json | jq -e '.replicas[] | select(.role == \"replica\") | $2'"
}

has_no_problems() {
  on "$1" 'mirrorctl status --json | jq -e ".problems == []" || { mirrorctl status; exit 1; }'
}

sql_on_dr() {
  on h5 "cd /; runuser -u postgres -- psql -qAt -c '$1' app"
}

# check_on_dr DIRECTORY STATE: starts PostgreSQL on h5, which must have the commits of that state.
check_on_dr() {
  on h5 "rm -f $1/postgresql/postmaster.pid; pg_conftool $postgresql main set data_directory $1/postgresql"
  on h5 "pg_conftool $postgresql main set recovery_init_sync_method syncfs; systemctl start postgresql@$postgresql-main"
  await "the recovery" on h5 pg_isready
  sql_on_dr 'select n from ledger' | check_commits "$2"
  on h5 "cd /; runuser -u postgres -- /usr/lib/postgresql/$postgresql/bin/pg_amcheck --install-missing --heapallindexed app"
}

# check_replica STATE: a clone of the replica's newest snapshot has the commits of that state.
check_replica() {
  local snapshot
  snapshot=$(replica_has h5 .snapshot | grep -o 'replica-[0-9]*')
  type_console replicas.md 'create test' "$on_dr; s/replica-1/$snapshot/; s/create test.*/& --members 1/"
  on h5 'mirrorctl attach test --at /mnt/clone'
  check_on_dr /mnt/clone "$1"
  on h5 "systemctl stop postgresql@$postgresql-main; mirrorctl detach test; mirrorctl delete test --force"
}

start_replica() {
  step "the first transfer survives a cut of its slow link"
  create_host h5
  tc -n "$prefix" qdisc add dev h5 root tbf rate 8mbit burst 32k latency 400ms
  record first
  type_console replicas.md 'mirrorctl setup' "$on_dr"
  await "some data" on h5 'du --threshold 5M /var/lib/mirrorctl-pools/sdb/*.img-part | grep .'
  isolate h5
  await "the cause" replica_has h5 .cause
  reconnect h5
  await "the first snapshot" replica_has h5 .snapshot

  step "a snapshot is mounted and cloned"
  check_replica first
}

survive_faults() {
  expect_new_server "the holder loses power, and the replica continues" cut_power h1
  type_inline h5 replicas.md 'mirrorctl replicate vol --wait'
  boot h1
  await_standbys
  move_to h1

  step "the replica's host loses power"
  cut_power h5
  boot h5
  record replicated
  await "a transfer" on h5 'mirrorctl replicate vol --wait'
  on h5 'mirrorctl check --all'
  await "a healthy source" has_no_problems h2
  await "a healthy replica" has_no_problems h5
  on h2 'mirrorctl status --json | jq -e ".replicas[0] | .state == \"current\" and .ageSeconds < 300"'
}

take_over() {
  local host
  step "the first site is lost"
  refused h5 'still in use' 'mirrorctl promote vol'
  await_commits
  pause_client
  tail -n 1 "$ledger" | cut -d' ' -f2 >"$work/unreplicated"
  for host in h1 h2 h3; do cut_power $host; done
  refused h5 'cannot be reached' 'mirrorctl promote vol'
  printf '%s\n' '[Unit]' RequiresMountsFor=/data |
    install -D -m 644 /dev/stdin "$work/h5/etc/systemd/system/postgresql@.service.d/mount.conf"
  on h5 'systemctl daemon-reload'
  type_console replicas.md 'promote vol --force' "$on_dr"
  check_on_dr /data replicated
  sql_on_dr 'insert into ledger select generate_series(-100, -1)'
}

fail_back() {
  local host saved
  step "the first site returns, and both sites report the conflict"
  for host in h1 h2 h3; do boot $host; done
  await "the old database" sql 'select 1'
  for host in h2 h5; do await "the alert" on $host 'mirrorctl status | grep both-promoted'; done
  await_redundancy h1 h2 h3
  await "the old holder" on h2 'mirrorctl failover vol --json | jq -e ".holder == \"h1\"" || mirrorctl move vol --to h1'

  step "it follows the second site"
  type_console replicas.md 'ssh dr'
  shut_down h3
  boot h3
  await "a healthy demoted site" has_no_problems h2
  await "a healthy promoted site" has_no_problems h5
  refused h2 demoted 'mirrorctl attach vol --at /mnt/wrong'

  step "the switch back loses nothing, and keeps the diverged data"
  sql_on_dr 'insert into ledger values (-101)'
  sql_on_dr 'select n from ledger' | sort >"$work/switched.commits"
  type_console replicas.md 'dr# mirrorctl demote' "$on_dr" | tee "$work/promotion"
  await "the database" sql 'select 1'
  sql 'select n from ledger' | check_commits switched
  prints '^0$' sql "select count(*) from ledger where n = $(cat "$work/unreplicated")"
  saved=$(grep -o 'vol@before-rollback-[0-9TZ]*' "$work/promotion")
  tc -n "$prefix" qdisc delete dev h5 root
  on h3 "mirrorctl export $saved - | ssh dr 'cat >diverged.img'"
  on h5 'rm /etc/systemd/system/postgresql@.service.d/mount.conf; systemctl daemon-reload'
  on h5 'mirrorctl create diverged --from diverged.img --members 1; mirrorctl attach diverged --at /mnt/diverged'
  record diverged
  check_on_dr /mnt/diverged diverged

  step "the second site follows again without a command"
  resume_client
  await "a new snapshot" replica_has h5 '.state == "current"'
  await_standbys
  await "a healthy source" has_no_problems h2
  await "a healthy replica" has_no_problems h5
}

replicas() {
  prepare_replicas
  set_up_postgresql
  start_replica
  survive_faults
  take_over
  fail_back
}
