# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# The scenario "failover-services": the commands of failover and their refusals, changes of the settings, and what happens
# when a service, the guard, the supervisor or ZooKeeper fails, or the file system is busy. h1 and h2 are the
# candidates.

# shellcheck disable=SC2034  # test-hosts.sh reads these.
extra_packages=(iproute2) logged_units=(app echo.socket echo) usr_copy_options=(--link)
readonly failover_options='--failover --start app --start echo.socket --address 2001:db8::50/64'
readonly attach="mirrorctl attach vol --at '/srv/my 5%' $failover_options" data="'/srv/my 5%'"

# app ignores SIGTERM, so an operator's stop leaves it in the state "failed". It does not start while /root/broken exists.
install_services() {
  local units=$work/$1/etc/systemd/system
  echo "trap '' TERM; cd $data; while hostname >>log && sync log; do sleep 0.5; done; exit 1" >"$work/$1/root/app"
  printf '%s\n' '[Service]' 'ExecStartPre=/bin/test ! -e /root/broken' 'ExecStart=/bin/sh /root/app' TimeoutStopSec=2 \
    '[Install]' WantedBy=multi-user.target >"$units/app.service"
  printf '%s\n' '[Socket]' ListenStream=7000 '[Install]' WantedBy=sockets.target >"$units/echo.socket"
  printf '%s\n' '[Service]' 'ExecStart=/bin/sleep infinity' >"$units/echo.service"
  printf '%s\n' '[Unit]' 'AssertPathExists=/etc/db/%i' '[Service]' 'ExecStart=/bin/true' >"$units/db@.service"
}

# runs_on HOST: waits until the services run there, and checks that the other candidate has nothing left.
runs_on() {
  local other=h$((3 - ${1#h}))
  await "the services on $1" on "$1" "systemctl is-active app; systemctl is-active echo.socket; mirrorctl failover vol | grep 'Holder *: $1'"
  await "the address on $1" on h3 'timeout 3 bash -c ": </dev/tcp/2001:db8::50/7000"'
  await "$other to clean up" on $other "! systemctl is-active app echo.socket echo && ! mountpoint $data && ! ip address | grep db8::50"
}

stands_by() {
  await "$1 to stand by" on h3 "mirrorctl failover vol | grep 'Standbys *: $1'"
}

app_run() {
  on "$1" 'systemctl show --value -p InvocationID app'
}

# keeps_running HOST COMMAND: the command neither moves nor restarts the services.
keeps_running() {
  local before
  before=$(app_run "$1")
  on "$1" "$2"
  sleep 20
  runs_on "$1"
  [[ $(app_run "$1") == "$before" ]] || fail "the service was restarted by: $2"
}

# restarts_in_place HOST COMMAND...: the command kills the services, which start again on the same mount.
restarts_in_place() {
  local before mount="findmnt -no ID $data; cat /run/mirrorctl/attach/vol/state | grep ^client" mounted
  before=$(app_run "$1") mounted=$(on "$1" "$mount")
  "${@:2}"
  await "the restart" on "$1" "systemctl show --value -p InvocationID app | grep -v -e '^$' -e $before"
  runs_on "$1"
  [[ $(on "$1" "$mount") == "$mounted" ]] || fail "the array was mounted again"
}

check_refusals() {
  local plain="mirrorctl attach vol --at $data --failover"
  step "bad units and addresses are refused while the array stays mounted"
  refused h1 'no unit nope.service' "$plain --start nope"
  refused h1 'requires /etc/db/typo' "$plain --start db@typo"
  refused h1 'not the name of a systemd unit' "$plain --start 'app; reboot'"
  refused h1 'systemctl disable app.service' "systemctl enable app; $attach"
  refused h1 'systemctl stop app.service' "systemctl disable app; systemctl start app; $attach"
  refused h1 'add --start echo.socket' "systemctl stop app; systemctl start echo.socket; $plain --start echo"
  refused h1 'prefix length' "systemctl stop echo.socket; $plain --address 192.0.2.50"
  refused h1 'no interface' "$plain --address 198.51.100.50/24"
  refused h1 'this host already uses' "$plain --address 192.0.2.1/24"
  refused h1 'another host already uses' "$plain --address 192.0.2.3/24"
  refused h1 'files open' "cd $data; $attach"
  refused h2 'h1' "$attach"
  refused h3 'no failover' 'mirrorctl failover vol --pause'
  on h1 "mountpoint $data; ! ls /etc/mirrorctl/failover-*"
}

check_operator() {
  step "an operator's stop and restart move nothing, and a standby cannot start the service"
  refused h2 'dependency' 'systemctl start app'
  on h1 'systemctl restart app; systemctl stop app; sleep 5; systemctl is-failed app; mirrorctl failover vol | grep "Holder *: h1"'
  await "the problem" on h3 "mirrorctl status | grep 'systemctl start app.service'"
  on h1 "systemctl stop $data; sleep 3; e2fsck -fn /run/mirrorctl/attach/vol/device; systemctl start app echo.socket"
  runs_on h1
}

check_moves() {
  local before
  step "bad destinations are refused before anything stops"
  before=$(app_run h1)
  refused h3 'h3' 'mirrorctl move vol --to h3'
  refused h3 'h1' 'mirrorctl move vol --to h1'
  [[ $(app_run h1) == "$before" ]] || fail "a refused move has restarted the service"
  step "a busy file system"
  on h1 "systemd-run --quiet --unit busy sh -c 'cd /srv/my*; exec sleep infinity'"
  refused h3 '\(sleep\)' 'mirrorctl move vol'
  runs_on h1
  refused h1 '\(sleep\)' 'mirrorctl detach vol'
  runs_on h1
  on h3 'mirrorctl move vol --force'
  runs_on h2
  step "a container keeps the mount and a backup has frozen it, and the array moves away and back"
  stands_by h1
  on h2 "systemd-run --quiet --unit container unshare --mount --propagation private sleep infinity
    echo unsynced >$data/file; fsfreeze --freeze $data"
  refused h3 'mount namespace' 'mirrorctl move vol'
  runs_on h2
  on h3 'mirrorctl move vol --force'
  runs_on h1
  stands_by h2
  on h3 'mirrorctl move vol --to h2'
  runs_on h2
  on h2 "grep unsynced $data/file; systemctl stop container"
}

check_failures() {
  step "a service that fails moves the array"
  stands_by h1
  on h2 'systemctl kill --signal=KILL app'
  runs_on h1
  step "the last host keeps the mount, and the service can be repaired there"
  on h1 'touch broken; systemctl kill --signal=KILL app'
  await "the failure" on h3 "mirrorctl failover vol | grep 'Failure on h1'"
  await "the address to go" on h1 "mountpoint $data; ! ip address | grep db8::50"
  on h1 'rm broken; mirrorctl failover vol --resume'
  runs_on h1
  stands_by h2
}

check_changes() {
  local before host
  step "a change of the settings restarts nothing else, and one that fails is undone"
  before=$(app_run h1)
  for host in h1 h2; do
    printf '%s\n' '[Service]' 'ExecStartPre=/bin/test ! -e /root/failing' 'ExecStart=/bin/sleep infinity' Restart=on-failure \
      RestartSec=5 >"$work/$host/etc/systemd/system/extra.service"
  done
  refused h3 'on h1, .*no unit nope.service.*undone' 'mirrorctl failover vol --add nope'
  refused h2 'no unit nope.service' 'mirrorctl failover vol --add nope'
  refused h3 'no such unit' 'mirrorctl failover vol --remove extra'
  refused h3 'another host already uses' 'mirrorctl failover vol --address 192.0.2.2/24'
  refused h3 'health command fails.*not found.*undone' 'mirrorctl failover vol --health typo'
  on h1 'touch failing'
  refused h3 'on h1, extra.service (did not start|keeps restarting).*undone' 'mirrorctl failover vol --add extra'
  on h1 'rm failing; mirrorctl failover vol --add extra --address 192.0.2.50/24'
  await "the new address" on h3 'timeout 3 bash -c ": </dev/tcp/192.0.2.50/7000"'
  on h1 'systemctl is-active extra; ! ip address | grep db8::50'
  on h2 'mirrorctl failover vol --address 2001:db8::50/64'
  refused h2 'dependency' 'systemctl start extra'
  refused h2 'mirrorctl failover --help' "$attach"
  runs_on h1
  [[ $(app_run h1) == "$before" ]] || fail "a change has restarted the service"

  step "a move to a host on which a unit keeps restarting fails, and the services return"
  on h2 'touch failing'
  refused h3 'on h2, extra.service' 'mirrorctl move vol --to h2'
  runs_on h1
  prints 'last move: from h2 to h1' on h3 'mirrorctl status || true'
  on h2 'rm failing; mirrorctl failover vol --resume'

  step "a host that has missed a change installs it, and cannot take over before that"
  on h2 'mirrorctl detach vol'
  cp "$work"/h1/etc/systemd/system/{extra,late}.service
  prints 'h2 installs the change' on h3 'mirrorctl failover vol --remove extra --add late 2>&1'
  on h1 '! systemctl is-active extra && systemctl is-active late'
  on h2 'systemctl start mirrorctl-failover@vol'
  await "the problem" on h3 'mirrorctl status | grep "no unit late.service"'
  refused h3 'has not installed the current settings' 'mirrorctl move vol --to h2'
  cp "$work"/{h1,h2}/etc/systemd/system/late.service
  stands_by h2
  on h2 'test ! -e /etc/systemd/system/extra.service.d; mirrorctl detach vol --forget; mirrorctl attach vol --failover'
  on h3 'mirrorctl failover vol --remove late'
  keeps_running h1 "$attach"
  stands_by h2
}

stop_zookeeper() {
  on h2 'systemctl stop mirrorctl-zookeeper'
  on h3 'systemctl stop mirrorctl-zookeeper'
  await "the lapse" on h1 '! systemctl is-active app && ! ip address | grep db8::50'
  on h2 'systemctl start --no-block mirrorctl-zookeeper'
  on h3 'systemctl start --no-block mirrorctl-zookeeper'
}

check_lease() {
  local supervisor='systemctl kill --kill-whom=main mirrorctl-attachments --signal'
  step "a reload, a kill and a short freeze of the supervisor interrupt nothing"
  keeps_running h1 "systemctl reload mirrorctl-attachments; $supervisor=STOP; sleep 5; $supervisor=CONT; sleep 3; $supervisor=KILL"
  step "a frozen guard is replaced"
  restarts_in_place h1 on h1 'systemctl kill --signal=STOP mirrorctl-guard@vol'
  step "ZooKeeper loses its majority"
  restarts_in_place h1 stop_zookeeper
  await_redundancy h1 h2
  stands_by h2
  step "during a pause, a frozen supervisor loses its services, but not the array"
  on h3 'mirrorctl failover vol --pause'
  restarts_in_place h1 on h1 "$supervisor=STOP; sleep 25; ! systemctl is-active app || exit; $supervisor=CONT"
  on h3 'mirrorctl failover vol --resume'
  step "a frozen supervisor is replaced"
  on h1 "$supervisor=STOP"
  runs_on_after_freeze "$supervisor=CONT"
}

runs_on_after_freeze() {
  await "the takeover" on h2 'systemctl is-active app'
  on h1 "! ip address | grep db8::50 && $1"
  runs_on h2
  stands_by h1
}

failover_services() {
  local host
  for host in h1 h2 h3; do
    create_host $host
    install_services $host
    ip -n "$prefix-$host" address add "2001:db8::${host#h}/64" dev eth0 nodad
  done
  type_block '--cluster lab' '/ attach /d'
  step "the first host formats the array, and a host that has withdrawn leaves nothing behind"
  on h1 'mirrorctl attach vol --at /data --mkfs ext4 --failover; touch /data/first'
  refused h1 'detach vol --forget' 'mirrorctl setup --remove'
  on h1 'mirrorctl detach vol --forget; rmdir /data; ! grep -r "attach --failover" /etc/systemd/system /etc/mirrorctl'
  on h1 "mirrorctl attach vol --at $data --at-boot; test -e $data/first"
  check_refusals
  step "a mount with --at-boot becomes one with failover, and the command can be repeated"
  on h1 "$attach"
  on h2 "$attach --mkfs ext4"
  runs_on h1
  keeps_running h1 "$attach"
  refused h1 'detach vol --forget' "mirrorctl attach vol --at $data --failover"
  refused h3 'other failover settings' "mirrorctl attach vol --at $data --failover"
  refused h3 'h1 has it attached|failover' 'mirrorctl attach vol'
  check_operator
  check_moves
  check_failures
  check_changes
  check_lease
  step "detaching hands the array over, and a dead host can be forgotten"
  on h2 'mirrorctl detach vol'
  runs_on h1
  shut_down h2
  on h1 'mirrorctl failover vol --forget h2; mirrorctl detach vol --forget'
  on h3 "mirrorctl attach vol; e2fsck -fp /run/mirrorctl/attach/vol/device"
  for host in h1 h2; do
    ! journal $host | grep 'ordering cycle' || fail "the units of $host form a cycle"
  done
}
