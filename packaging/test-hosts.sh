# shellcheck shell=bash
# Test hosts for try-cluster: Debian systems with a real systemd, booted by systemd-nspawn. The host hN has the address
# 192.0.2.N, on a network that has no connection to this machine, and the blank disks /dev/sdb and /dev/sdc.

work=$(mktemp -d "${TMPDIR:-/var/tmp}/mirrorctl-hosts.XXXXXX")
readonly work prefix=mirrorctl-$$
declare -A supervisors=()
disk_loops=() cgroups=()
# A scenario can list further Debian packages for its hosts, and further units whose logs are printed after a failure.
extra_packages=() logged_units=()
disk_size=512M # XFS needs 300 MiB.
# A scenario that changes nothing in /usr can add --link, which saves time and memory.
usr_copy_options=()

fail() {
  printf 'packaging/%s: %s\n' "${0##*/}" "$1" >&2
  exit 1
}

step() {
  printf '\n== [%d s] %s\n' "$SECONDS" "$1"
}

# await DESCRIPTION COMMAND...: repeats the command until it succeeds.
await() {
  local deadline=$((SECONDS + 240))
  until "${@:2}" >"$work/await.log" 2>&1; do
    ((SECONDS < deadline)) || fail "timed out waiting for $1: $(cat "$work/await.log")"
    sleep 1
  done
}

# Builds the system that all hosts start from, with the package $1 installed.
prepare_image() {
  local number
  local packages=(systemd systemd-sysv dbus e2fsprogs xfsprogs procps "${extra_packages[@]}")
  if [[ -n ${BASE_IMAGE:-} ]] && dpkg-query --admindir="$BASE_IMAGE/var/lib/dpkg" --status "${packages[@]}" &>/dev/null; then
    cp -a "$BASE_IMAGE" "$work/image"
  else
    local attempts=0
    until mmdebstrap --quiet --variant=minbase --include="${packages[*]}" "${suite:-bookworm}" "$work/image"; do
      ((++attempts < 3)) || fail "cannot download Debian; see the messages above"
      rm -rf --one-file-system "$work/image"
    done
    if [[ -n ${BASE_IMAGE:-} && ! -e $BASE_IMAGE && ${#extra_packages[@]} == 0 ]]; then
      mkdir -p "$(dirname -- "$BASE_IMAGE")"
      cp -a "$work/image" "$BASE_IMAGE.$$"
      mv -T "$BASE_IMAGE.$$" "$BASE_IMAGE"
    fi
  fi
  cp "$1" "$work/image/root/mirrorctl.deb"
  chroot "$work/image" dpkg -i /root/mirrorctl.deb >/dev/null
  rm "$work/image/root/mirrorctl.deb"
  : >"$work/image/etc/machine-id"
  : >"$work/image/etc/resolv.conf"
  if [[ -n ${MIRRORCTL_JAVA_OPTS:-} ]]; then
    printf '[Service]\nEnvironment="MIRRORCTL_JAVA_OPTS=%s"\n' "$MIRRORCTL_JAVA_OPTS" |
      install -D -m 644 /dev/stdin "$work/image/etc/systemd/system/service.d/00-java.conf"
  fi
  { echo '127.0.0.1 localhost' && printf '192.0.2.%d h%d\n' 1 1 2 2 3 3 4 4; } >"$work/image/etc/hosts"
  # The kernel hands out an existing loop device before it creates one, and the hosts have files only for the first 64.
  for number in {0..63}; do
    [[ -e /dev/loop$number ]] || mknod "/dev/loop$number" b 7 "$number"
    [[ -e /sys/block/loop$number ]] || head -c0 "/dev/loop$number"
  done
  ip netns add "$prefix"
  ip -n "$prefix" link add switch up type bridge
}

install_system() {
  mkdir "$work/$1"
  cp -a "${usr_copy_options[@]}" "$work/image/usr" "$work/$1/"
  find "$work/image" -mindepth 1 -maxdepth 1 ! -name usr -exec cp -a -t "$work/$1" {} +
  echo "$1" >"$work/$1/etc/hostname"
}

# A scenario can replace these three functions.
attach_disk() { losetup "$@"; }
prepare_host() { :; }
end_scenario() { :; }

create_host() {
  local host=$1 disk number=200
  install_system "$host"
  ip netns add "$prefix-$host"
  ip -n "$prefix" link add "$host" master switch type veth peer name eth0 netns "$prefix-$host"
  ip -n "$prefix-$host" address add "192.0.2.${host#h}/24" dev eth0
  ip -n "$prefix-$host" link set eth0 up
  ip -n "$prefix-$host" link set lo up
  # All hosts share the kernel's loop devices. Disks get high numbers, for which other hosts have no device file.
  for disk in sdb sdc; do
    flock 9 # A concurrent trial would choose the same number.
    truncate -s "$disk_size" "$work/$host.$disk"
    while [[ -e /sys/block/loop$number/loop ]]; do ((++number)); done
    [[ -e /dev/loop$number ]] || mknod "/dev/loop$number" b 7 "$number"
    attach_disk "/dev/loop$number" "$work/$host.$disk"
    disk_loops+=("/dev/loop$number")
    echo "b /dev/$disk 0600 - - - 7:$number"
  done 9</dev/loop-control >"$work/$host/etc/tmpfiles.d/disks.conf"
  for number in {0..63}; do echo "b /dev/loop$number 0600 - - - 7:$number"; done >>"$work/$host/etc/tmpfiles.d/disks.conf"
  boot "$host"
  prepare_host "$host"
}

boot() {
  local host=$1 tree groups=()
  for tree in /sys/fs/cgroup{,/systemd,/unified}; do
    [[ ! -e $tree/cgroup.procs ]] || groups+=("$tree/$prefix-$host")
  done
  cgroups+=("${groups[@]}")
  remove_cgroups "${groups[@]}"
  mkdir -p "${groups[@]}"
  ip -n "$prefix" link set "$host" up
  (
    for tree in "${groups[@]}"; do echo "$BASHPID" >"$tree/cgroup.procs"; done
    export -f drop_inherited_mounts
    # shellcheck disable=SC2016  # The inner shell expands these.
    exec unshare --mount --propagation private bash -c 'drop_inherited_mounts "$0"; exec "$@"' "$work" \
      systemd-nspawn --quiet --boot --register=no --keep-unit --link-journal=no --resolv-conf=off \
      --console=read-only -M "$prefix-$host" -D "$work/$host" --network-namespace-path="/run/netns/$prefix-$host" \
      --capability=CAP_NET_ADMIN --bind /dev/fuse --bind /dev/loop-control
  ) >>"$work/$host.console" 2>&1 </dev/null &
  supervisors[$host]=$!
  await "$host to boot" on "$host" systemctl is-active basic.target
}

# Runs in a host's private mount namespace, which would otherwise keep the attached arrays of concurrent tests mounted.
# Mounts that contain the directory $1 are kept.
drop_inherited_mounts() {
  local source target
  while read -r source target _; do
    printf -v target %b "$target"
    if [[ $source =~ ^(/dev/loop|/dev/nbd|mirrorctl$) && $1 != "${target%/}"/* ]]; then
      umount --lazy --no-canonicalize --no-mtab "$target"
    fi
  done <<<"$(tac /proc/self/mounts)"
}

remove_cgroups() {
  local group
  for group; do find "$group" -depth -type d -delete 2>/dev/null || true; done
}

init_of() {
  pgrep -x -P "${supervisors[$1]}" 'systemd|systemd-shutdow'
}

# on HOST COMMAND...: runs a shell command there, as ssh would.
on() {
  local init
  init=$(init_of "$1") || return
  timeout 300 nsenter -a -t "$init" env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin bash -ec "cd; ${*:2}" </dev/null
}

# Shuts the hosts down concurrently.
shut_down() {
  begin_shutdown "$@"
  await_shutdown "$@"
}

begin_shutdown() {
  local host
  for host; do kill "${supervisors[$host]}"; done
}

await_shutdown() {
  local host
  for host; do
    await "$host to shut down" test ! -e "/proc/${supervisors[$host]}"
    unset "supervisors[$host]"
    ip -n "$prefix" link set "$host" down
  done
}

# Reboots the hosts concurrently. Each boots as soon as it is down, because a host may need the others to unmount.
reboot_all() {
  local host
  declare -gA rebooting=()
  for host; do
    rebooting[$host]=${supervisors[$host]}
    kill "${supervisors[$host]}"
  done
  await "all hosts to reboot" boot_stopped_hosts
}

boot_stopped_hosts() {
  local host
  for host in "${!rebooting[@]}"; do
    [[ ! -e /proc/${rebooting[$host]} ]] || continue
    boot "$host"
    unset "rebooting[$host]"
  done
  ((${#rebooting[@]} == 0))
}

# Disconnects a host first, so that its peers receive nothing from its dying processes.
cut_power() {
  local device devices
  devices=$(on "$1" 'readlink /run/mirrorctl/attach/*/device') || true
  ip -n "$prefix" link set "$1" down
  for device in $devices; do
    [[ $device != /dev/loop* ]] || timeout 10 losetup -d "$device" || true # This takes effect when the mount disappears.
  done
  # The last process to exit unmounts the host's file systems, and would wait forever if it also had /dev/fuse open. A
  # forced unmount aborts the FUSE connection. The host is frozen, so that none of its programs sees the errors.
  set_frozen "$1" 1
  on "$1" "grep '^mirrorctl ' /proc/mounts | cut -d' ' -f2 | xargs -r -n1 umount --force --no-canonicalize" 2>/dev/null || true
  kill -KILL "$(init_of "$1")" || true
  set_frozen "$1" 0
  wait "${supervisors[$1]}" || true
  unset "supervisors[$1]"
  ip -n "$prefix-$1" address flush dev eth0 dynamic # The network namespace outlives the host.
}

# set_frozen HOST 1|0: suspends or resumes all processes of a host. Its clocks and its network stack keep running.
set_frozen() {
  local tree
  for tree in /sys/fs/cgroup{,/unified}; do
    [[ ! -e $tree/$prefix-$1/cgroup.freeze ]] || echo "$2" >"$tree/$prefix-$1/cgroup.freeze"
  done
}

# set_address HOST ADDRESS: replaces the address of a host, which need not be running, and updates its name on all hosts.
set_address() {
  ip -n "$prefix-$1" -4 address flush dev eth0
  ip -n "$prefix-$1" address add "$2/24" dev eth0
  sed -i "s/.* $1\$/$2 $1/" "$work"/h?/etc/hosts
}

# Drops the traffic of a host, whose link stays up.
isolate() {
  ip -n "$prefix" link set "$1" nomaster
}

reconnect() {
  ip -n "$prefix" link set "$1" master switch
}

remove_hosts() {
  local status=$? host
  set +e
  end_scenario
  for host in "${!supervisors[@]}"; do
    set_frozen "$host" 0
    ((status == 0)) || on "$host" "journalctl --no-pager -n 300 -u 'mirrorctl*' -u data.mount -u writer ${logged_units[*]/#/-u }" >&2
  done
  for host in "${!supervisors[@]}"; do cut_power "$host"; done
  ((${#disk_loops[@]} == 0)) || losetup -d "${disk_loops[@]}"
  for host in "" -h{1..5}; do ip netns delete "$prefix$host" 2>/dev/null; done
  remove_cgroups "${cgroups[@]}"
  chattr -f -i "$work"/h?{/data,/srv/*,.sd?}
  rm -rf --one-file-system "$work"
}
trap remove_hosts EXIT
trap 'exit 1' INT TERM
