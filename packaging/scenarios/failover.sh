# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# The scenario "failover": types the PostgreSQL recipe of docs/failover.md on three hosts, while a client on a fourth
# commits through the service address and keeps a ledger. It then makes PostgreSQL hang, moves the array, cuts the power of the holder and of
# another host, freezes and isolates the holder, reboots each host, and restarts all at once. It prints the time from
# each fault to the next commit, and fails if a commit is lost or two hosts have the address together.

# shellcheck disable=SC2034  # test-hosts.sh reads these.
extra_packages=(iproute2 postgresql) logged_units=("postgresql@$postgresql-main") usr_copy_options=(--link)
readonly service_address=192.0.2.50 ledger=$work/h4/root/ledger
results=()

type_recipe() {
  type_console failover.md 'apt install' 's/apt install \(.*\)/dpkg --status \1 >\/dev\/null/' # The hosts are offline.
  type_console failover.md 'cp -a' "s/10.0.0.50/$service_address/"
  type_console failover.md 'create user app'
}

# Each line of the ledger has the time of an acknowledged commit, its number, the server's host and its start time.
start_client() {
  cat >"$work/h1/root/schema.sql" <<'END'
create table ledger (n int primary key);
grant all on ledger to app;
create function server() returns text security definer
  return rtrim(pg_read_file('/etc/hostname'), E'\n') || ' ' || extract(epoch from pg_postmaster_start_time());
END
  on h1 'cd /; runuser -u postgres -- psql -q -v ON_ERROR_STOP=1 app </root/schema.sql'
  cat >"$work/h4/root/sql" <<END
PGPASSWORD=secret exec /usr/lib/postgresql/$postgresql/bin/psql -qAt -c "\$1" \\
  'host=$service_address user=app sslmode=disable connect_timeout=2 tcp_user_timeout=2000'
END
  cat >"$work/h4/root/client" <<'END'
while ((++n)); do
  while [[ -e /root/pause ]]; do sleep 0.2; done
  server=$(timeout 5 sh /root/sql "insert into ledger values ($n) returning server()") &&
    echo "$EPOCHREALTIME $n $server" >>/root/ledger
  sleep 0.2
done
END
  on h4 'touch ledger; systemd-run --quiet --unit client bash /root/client'
  await_commits
}

hosts_with_address() {
  local host
  for host in h1 h2 h3; do
    [[ -z $(ip -n "$prefix-$host" -oneline address show to "$service_address") ]] || echo $host
  done
}

# Runs until the hosts are removed.
watch_address() {
  local hosts
  while [[ -e /run/netns/$prefix-h1 ]]; do
    hosts=$(hosts_with_address 2>/dev/null | xargs)
    [[ $hosts != *' '* ]] || echo "$hosts at $SECONDS s" >>"$work/overlaps"
    sleep 0.5
  done
}

set_up_postgresql() {
  local host
  for host in h1 h2 h3 h4; do create_host $host; done
  on h4 'systemctl stop postgresql'
  type_block '--cluster lab' '/ attach /d'
  watch_address &
  type_recipe
  await_redundancy h1
  start_client
}

holder() {
  tail -n 1 "$ledger" | cut -d' ' -f3
}

server() {
  tail -n 1 "$ledger" | cut -d' ' -f3,4
}

await_commits() {
  local before
  before=$(wc -l <"$ledger")
  await "commits" on h4 "((\$(wc -l <ledger) > $before + 2))"
}

# Waits until the array is redundant, and the other two hosts stand by.
await_standbys() {
  on h4 'touch pause' # A rebuild yields to the client's I/O.
  await_redundancy h1 h2 h3
  on h4 'rm pause'
  await_commits
  await "two standbys" on "$(holder)" "mirrorctl failover vol | grep -E 'Standbys *: h., h.'"
  [[ $(hosts_with_address) == "$(holder)" ]] || fail "the address is on: $(hosts_with_address)"
}

zookeeper_leader() {
  local host
  for host in h1 h2 h3; do
    [[ -z $(ip netns exec "$prefix-$host" ss -Hltn 'sport = 2888') ]] || echo $host
  done
}

describe() {
  local roles=()
  [[ $1 == h3 ]] || roles+=('a copy')
  [[ $1 != "$(zookeeper_leader)" ]] || roles+=("ZooKeeper's leader")
  echo "$1${roles[0]:+ (${roles[0]}${roles[1]:+, ${roles[1]}})}"
}

report() {
  results+=("$1")
  echo "$1"
}

# expect_new_server DESCRIPTION COMMAND...: runs the command, and prints the time until another server commits.
expect_new_server() {
  local old start=$EPOCHREALTIME
  old=$(server)
  step "$1"
  "${@:2}"
  await "a new server" on h4 "tail -n 1 ledger | grep -vF '$old'"
  report "$(awk -v start="$start" -v old="$old" -v text="$1" '$1 > start && $3 " " $4 != old {
    printf "%5.1f s until %s commits, %.1f s without commits: %s", $1 - start, $3, $1 - last, text; exit } { last = $1 }' "$ledger")"
  check_ledger
}

# expect_same_server DESCRIPTION COMMAND...: runs the command, which must not restart PostgreSQL.
expect_same_server() {
  local old start=$EPOCHREALTIME
  old=$(server)
  step "$1"
  "${@:2}"
  sleep 20 # A takeover would have happened by now.
  await_commits
  [[ $(server) == "$old" ]] || fail "PostgreSQL was restarted or moved"
  report "$(awk -v start="$start" -v text="$1" '$1 > start && $1 - last > max { max = $1 - last } { last = $1 }
    END { printf "%5.1f s without commits, and no restart: %s", max, text }' "$ledger")"
}

check_ledger() {
  local missing
  cut -d' ' -f2 "$ledger" | sort >"$work/acknowledged"
  await "the table" on h4 'sh sql "select n from ledger" >stored'
  missing=$(sort "$work/h4/root/stored" | comm -13 - "$work/acknowledged")
  [[ -z $missing ]] || fail "acknowledged commits are lost: $missing"
  awk '$4 < last { exit 1 } { last = $4 }' "$ledger" || fail "a replaced server has acknowledged a commit"
  [[ ! -e $work/overlaps ]] || fail "several hosts had the address: $(cat "$work/overlaps")"
}

move_to() {
  [[ $(holder) == "$1" ]] || expect_new_server "a planned move to $1" on h2 "mirrorctl move vol --to $1"
  await_standbys
}

lose_holder() {
  local host
  host=$(holder)
  expect_new_server "the holder $(describe "$host") loses power" cut_power "$host"
  boot "$host"
  await_standbys
}

# check_stands_by HOST: a former holder has dropped everything without a command, and nothing has moved back.
check_stands_by() {
  await_standbys
  [[ $(holder) != "$1" ]] || fail "the array has moved back to $1"
  on "$1" '! pgrep -a postgres && ! mountpoint /data'
}

finish() {
  local host
  check_ledger
  for host in h1 h2 h3; do
    ! on $host 'journalctl | grep "ordering cycle"' || fail "the units of $host form a cycle"
  done
  step "all $(wc -l <"$work/acknowledged") acknowledged commits are stored"
  printf '%s\n' "${results[@]}"
}

failover() {
  local host old
  set_up_postgresql
  await_standbys
  expect_same_server "a health command is added" type_console failover.md 'pg_isready' "s/10.0.0.50/$service_address/"
  expect_new_server "PostgreSQL hangs" on h1 'pkill -STOP -u postgres postgres'
  on h2 'mirrorctl failover vol --resume'
  await_standbys
  move_to h3
  lose_holder
  move_to "$(zookeeper_leader)"
  lose_holder

  host=$(zookeeper_leader)
  [[ $host != "$(holder)" ]] || move_to "h$((${host#h} % 3 + 1))"
  expect_same_server "the standby $(describe "$host") loses power" cut_power "$host"
  boot "$host"
  await_standbys
  expect_same_server "the holder's node is killed" on "$(holder)" 'systemctl kill --signal=KILL mirrorctl@node'
  await_standbys
  expect_same_server "the holder's supervisor is killed" \
    on "$(holder)" 'systemctl kill --kill-whom=main --signal=KILL mirrorctl-attachments'

  host=$(holder)
  expect_new_server "the holder $(describe "$host") freezes" set_frozen "$host" 1
  set_frozen "$host" 0
  check_stands_by "$host"
  host=$(holder)
  expect_new_server "the holder $(describe "$host") is isolated" isolate "$host"
  on "$host" '! pgrep -a -r R,S postgres'
  reconnect "$host"
  check_stands_by "$host"

  for host in h1 h2 h3; do
    on $host 'mirrorctl ok-to-stop --wait'
    if [[ $host == "$(holder)" ]]; then
      expect_new_server "the holder $host shuts down" shut_down $host
    else
      old=$(server)
      step "the standby $host shuts down"
      shut_down $host
      await_commits
      [[ $(server) == "$old" ]] || fail "PostgreSQL was restarted or moved"
    fi
    boot $host
    await_standbys
  done
  expect_new_server "all hosts restart" reboot_all h1 h2 h3
  await_standbys
  expect_new_server "all hosts lose power" power_cycle_all
  await_standbys
  finish
}

power_cycle_all() {
  local host
  for host in h1 h2 h3; do ip -n "$prefix" link set $host down; done
  for host in h1 h2 h3; do cut_power $host; done
  for host in h1 h2 h3; do boot $host; done
}
