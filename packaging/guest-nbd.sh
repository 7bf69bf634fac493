# shellcheck shell=bash disable=SC2016,SC2154  # The guest expands the commands, and try-guest defines the variables.
# Two scenarios of try-guest. They test the backend that a current kernel gets with --via nbd, or without FUSE.
# "nbd" kills each process, and reloads and upgrades the attach service. "nbd-failover" fails a file system and a raw
# device over. Together, they can take longer than a piece of .ci/long may.
#
# The node runs outside the guest, because an emulated one would occupy a processor and miss its timeouts.
# KILLS is the number of kills of the worker (by default 5).

install_nbd_fixtures() {
  # Overwrites eight pieces in turn without ever flushing, and first compares each with its previous contents.
  cat >"$work/shared/verifier" <<'END'
set -eo pipefail
mkdir -p /run/verifier && cd /run/verifier
for ((n = 0; ; n++)); do
  piece=$((n % 8))
  ((n < 8)) || dd if=/data/pieces bs=1M count=2 skip=$((piece * 2)) iflag=direct status=none | cmp - $piece
  head -c 2M /dev/urandom >$piece
  dd if=$piece of=/data/pieces bs=1M seek=$((piece * 2)) oflag=direct conv=notrunc status=none
  echo $n >>rounds
done
END
  # Writes numbered blocks to the raw device, and logs each durable one outside the array.
  cat >"$work/shared/raw-writer" <<'END'
n=$(wc -l </root/blocks)
while printf '%4095d\n' $n | dd of=/run/mirrorctl/attach/raw/device bs=4k seek=$n iflag=fullblock oflag=direct conv=nocreat,fsync status=none; do
  printf '%4095d\n' $((n++)) >>/root/blocks
  sleep 1
done
exit 1
END
  cat >"$work/shared/functions" <<'END'
set -E -o pipefail
attached=/run/mirrorctl/attach
node=$(</host/node)
supervisor() { systemctl show --value -p MainPID mirrorctl-attachments; }
worker() { pgrep -P "$(supervisor)" -f attach-worker; }
on_h2() { nsenter --all --target "$(machinectl show --value -p Leader h2)" "$@"; }

# within SECONDS CONDITION
within() {
  local deadline=$((SECONDS + $1))
  until eval "$2"; do
    ((SECONDS < deadline)) || { echo "timed out waiting for: $2"; return 1; }
    sleep 0.3
  done
}

# grows FILE LINES: waits until the file has that many more lines.
grows() {
  within 300 "((\$(wc -l <$1) >= $(wc -l <"$1") + $2))"
}

# verifies PIECES: waits until the verifier has compared that many more pieces.
verifies() {
  within 300 "! systemctl is-active --quiet verifier || ((\$(wc -l </run/verifier/rounds) > $(wc -l </run/verifier/rounds) + $1))"
  systemctl is-active --quiet verifier || { journalctl --no-pager -n 10 -u verifier; return 1; }
}

start_verifier() {
  mkdir -p /run/verifier && : >/run/verifier/rounds
  systemd-run --quiet --collect --unit verifier bash /root/verifier
  verifies 8
}

# fill_socket FILE: writes /run/large, which exceeds the buffer of the kernel's socket, and sets sender. The worker must be
# suspended. The function returns when the kernel has sent a part of a request, and waits to send the rest.
fill_socket() {
  dd if=/run/large of="$1" bs=16M oflag=direct conv=notrunc,nocreat status=none &
  sender=$!
  within 60 "grep -q nbd_send_cmd /proc/$sender/stack"
}

renew_large() { head -c 12M /dev/urandom >/run/large; }
has_large() { dd if=/data/large bs=16M iflag=direct status=none | cmp - /run/large; }

is_nbd() {
  [[ $("${@:2}" readlink "$attached/$1/device") == /dev/nbd* ]]
}
END
  # A suspended supervisor stands for a frozen host, whose systemd would not kill it.
  guest 'cp /host/{verifier,raw-writer} /root; touch blocks; mkdir -p /data
    cd /etc/systemd/system
    printf "%s\n" [Service] "ExecStart=/bin/bash /root/raw-writer" >raw-writer.service
    mkdir mirrorctl-attachments.service.d
    cp mirrorctl@.service.d/emulated.conf mirrorctl-attachments.service.d
    printf "%s\n" [Match] Name=eth0 [Network] Address=10.0.2.15/24 >../network/guest.network
    systemctl daemon-reload; systemctl start systemd-networkd'
}

# outside ARGUMENT...: runs mirrorctl on this machine.
outside() {
  XDG_STATE_HOME=$work/state MIRRORCTL_SOCKET=$work/node.sock "$work/package/usr/lib/mirrorctl/bin/mirrorctl" "$@"
}

# start_node PORT: sets node, and tells the guest the address at which QEMU shows it the node's loopback interface.
start_node() {
  local deadline=$((SECONDS + timeout))
  : >"$work/node.out"
  XDG_STATE_HOME=$work/state MIRRORCTL_RUNTIME_DIRECTORY=$work/run \
    nsenter "--net=/run/netns/$network" "$work/package/usr/lib/mirrorctl/bin/mirrorctl" node \
    --cluster lab --name n1 --nbd "127.0.0.1:$1" --insecure nbd --embedded-zookeeper "$work/zookeeper" --fence none \
    --session-timeout 20s --socket "$work/node.sock" >"$work/node.out" 2>>"$work/node.log" </dev/null &
  node=$!
  until port=$(grep -oP '^ready .* nbd=[^ ]*:\K\d+' "$work/node.out"); do
    if ! kill -0 "$node" 2>/dev/null || ((SECONDS > deadline)); then fail "the node has not started: $(tail "$work/node.log")"; fi
    sleep 0.2
  done
  echo "10.0.2.2:$port" >"$work/shared/node"
}

# try COMMAND: like guest, but with the functions above.
try() {
  guest "source /host/functions; $1"
}

# The verifier must have compared all pieces, and neither the synced writer nor the kernel may have seen an error.
check_undisturbed() {
  try 'verifies 8; ! dmesg | grep -E "I/O error|EXT4-fs error|block nbd.*(failed|[Uu]nexpected|Double|Wrong)" || exit 1'
  await_writes
}

check_nbd_attach() {
  local array
  step "attaching with the kernel's NBD client"
  dpkg-deb --extract "$package" "$work/package"
  start_node 0
  for array in vol raw; do
    truncate -s 64M "$work/$array".{1,2}
    outside create $array "$work/$array".{1,2} --bitmap clustered --assume-clean --start >/dev/null
  done
  try 'mirrorctl attach vol --nbd $node --via nbd --at /data --mkfs ext4 --wait
    is_nbd vol
    # Otherwise, the kernel would drop flushes.
    grep -x "write back" /sys/block/$(basename $(readlink $attached/vol/device))/queue/write_cache
    renew_large; cp /run/large /data/large; sync /data/large
    systemctl start writer
    start_verifier'
}

check_nbd_kills() {
  local kills=${KILLS:-5}
  step "$kills kills of the worker"
  try "for n in {1..$kills}; do"'
      kill -KILL $(worker)
      verifies 2
    done'
  check_undisturbed

  step "kills of the supervisor, alone and with the worker"
  try 'for n in 1 2; do
      old=$(worker)
      if ((n == 1)); then kill -KILL $(supervisor); else kill -KILL $old $(supervisor); fi
      within 300 "[[ ! -e /proc/$old ]]"
      verifies 2
    done'
  check_undisturbed

  step "a kill of the node"
  kill -KILL "$node"
  wait "$node" 2>/dev/null || true
  start_node "$port"
  check_undisturbed
}

# Without other writers, the kernel sends a request in the context of the program that has made it.
check_nbd_partial_requests() {
  step "the worker is killed while the kernel is sending a write"
  try 'systemctl stop writer; systemctl kill --signal=STOP verifier
    renew_large; sync --file-system /data
    kill -STOP $(worker)
    fill_socket /data/large
    kill -KILL $(worker)
    wait $sender
    has_large'

  # Before Linux 6.14, this can fail the device.
  step "programs are killed while the kernel is sending their writes"
  try 'for n in {1..5}; do
      renew_large; sync --file-system /data
      pid=$(worker)
      kill -STOP $pid
      fill_socket /data/large
      kill -KILL $sender
      sleep 1
      kill -CONT $pid
      wait $sender 2>/dev/null || true
      has_large
    done
    systemctl kill --signal=CONT verifier; systemctl start writer'
  check_undisturbed
}

check_nbd_reload() {
  step "a reload"
  try 'old=$(worker); systemctl reload mirrorctl-attachments; within 60 "[[ ! -e /proc/$old ]]"'
  check_undisturbed

  step "a package upgrade"
  try 'old=$(worker)
    DEBIAN_FRONTEND=noninteractive apt-get install -qq -o DPkg::Lock::Timeout=600 /host/upgrade.deb
    systemctl reload mirrorctl-attachments
    within 60 "[[ ! -e /proc/$old ]]"'
  check_undisturbed
}

check_nbd_forced_detach() {
  step "a forced detach fails a write that is being sent, and does not wait for a worker that hangs"
  try 'mirrorctl attach raw --nbd $node --via nbd; is_nbd raw
    pid=$(worker)
    # The command starts so slowly that a running supervisor would kill the worker first.
    kill -STOP $pid $(supervisor)
    fill_socket $attached/raw/device
    test -e $attached/raw/config
    mirrorctl detach raw --force &
    within 300 "[[ ! -e $attached/raw/config ]]"
    kill -CONT $(supervisor)
    ! wait $sender || exit 1
    kill -CONT $pid # This fails if the watchdog had to kill the worker first.
    wait $!
    [[ ! -L $attached/raw/device ]]
    dmesg --clear'
  check_undisturbed
}

# A second guest would be too slow under emulation, so h2 is a container that uses the guest's kernel and network.
start_second_host() {
  try 'mkdir -p /srv/h2/{usr,var,root}
    cp -a /etc /bin /sbin /lib /lib64 /srv/h2
    mount --bind -o ro /usr /srv/h2/usr
    rm /srv/h2/etc/systemd/system/multi-user.target.wants/agent.service
    : >/srv/h2/etc/machine-id # Without this file, the first boot would enable all units.
    echo h2 >/srv/h2/etc/hostname
    systemd-run --quiet --unit h2 -p Type=notify -p Delegate=yes -p TimeoutStartSec=infinity \
      systemd-nspawn --quiet --boot --keep-unit --notify-ready=yes --console=passive -D /srv/h2 \
      --bind /root $(printf -- "--bind %s " /dev/nbd*)'
}

check_nbd_failover() {
  local array deadline port
  install_nbd_fixtures
  check_nbd_attach
  step "failover of a file system and of a raw device"
  try 'systemctl stop verifier writer'
  start_second_host
  # While h2 starts its services, the writers are suspended, because it would otherwise get too little of the processors.
  try 'mirrorctl attach vol --nbd $node --via nbd --at /data --failover --start writer
    systemctl kill --signal=STOP writer
    on_h2 mirrorctl attach vol --failover --nbd $node --via nbd
    mirrorctl attach raw --nbd $node --via nbd --failover --start raw-writer
    systemctl kill --signal=STOP raw-writer
    on_h2 mirrorctl attach raw --failover --nbd $node --via nbd
    systemctl kill --signal=CONT writer raw-writer
    is_nbd vol; is_nbd raw'

  step "the holder freezes, and h2 takes over"
  # These programs are outside the units, so the end of the lease does not kill them.
  # A probe by udev would hang with its pages locked, and the next step's write would never reach the NBD client.
  try 'udevadm control --stop-exec-queue
    start_verifier
    systemd-run --quiet --unit stray-writer sh -c "exec sleep infinity 3<>$attached/raw/device"
    systemd-run --quiet --unit stray-reader sh -c "exec sleep infinity 3<$attached/raw/device"
    grows blocks 2; grows acknowledged 2
    readlink $attached/raw/device >old-device
    systemctl kill --signal=STOP mirrorctl-attachments
    within 300 "on_h2 systemctl is-active --quiet writer && on_h2 systemctl is-active --quiet raw-writer"
    is_nbd vol on_h2; is_nbd raw on_h2
    grows blocks 2; grows acknowledged 2'

  step "the former holder loses its devices, and its pending write does not reach the array"
  try 'dd if=/dev/urandom of=$attached/raw/device bs=4M count=1 oflag=direct status=none &
    within 60 "grep -q -E \"nbd_|blkdev_direct_IO\" /proc/$!/stack"
    systemctl is-active verifier; systemctl is-active stray-writer
    systemctl kill --signal=CONT mirrorctl-attachments
    # The workers that udev starts for its queue can keep this connection open, so that the command sees no answer.
    udevadm control --timeout=5 --start-exec-queue || udevadm control --timeout=300 --ping
    within 300 "[[ ! -e /proc/$! && ! -L $attached/raw/device && ! -L $attached/vol/device ]]"
    ! wait $! || exit 1
    within 60 "! mountpoint -q /data && ! systemctl is-active --quiet verifier && ! systemctl is-active --quiet stray-writer"'

  step "the arrays move back, and the discarded device stays dead"
  for array in vol raw; do
    deadline=$((SECONDS + timeout))
    until outside failover $array | grep -E 'Standbys *: h1'; do
      ((SECONDS < deadline)) || fail "h1 does not stand by for $array"
      sleep 2
    done
    outside move $array --to h1
  done
  try 'is_nbd vol; is_nbd raw
    systemctl is-active stray-reader
    dd if=$(<old-device) of=/run/stale bs=4k count=1 iflag=direct status=none || true
    [[ -e /run/stale && ! -s /run/stale ]]
    grows blocks 2; grows acknowledged 2
    systemctl stop writer raw-writer
    dd if=$attached/raw/device bs=4k count=$(wc -l <blocks) iflag=direct status=none | cmp - blocks
    wc -l blocks'
  verify_files
}

check_nbd() {
  local port
  install_nbd_fixtures
  check_nbd_attach
  check_nbd_kills
  check_nbd_partial_requests
  check_nbd_reload
  check_nbd_forced_detach
  try 'systemctl stop verifier writer'
  verify_files
}
