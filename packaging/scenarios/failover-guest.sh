# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# The scenario "failover-guest": types the recipes for a virtual machine and a container in docs/failover-recipes.md. An
# emulated guest keeps a ledger on the raw device, while its holder is moved, loses power and freezes. The scenario fails
# if an acknowledged entry is lost, or if the guest or the container outlives the lease of its host.

# shellcheck disable=SC2034  # test-hosts.sh reads these.
extra_packages=(iproute2 libvirt-daemon-system libvirt-clients qemu-system-x86 podman crun busybox-static linux-image-cloud-amd64 cpio) \
  logged_units=(vm1 libvirtd web) usr_copy_options=(--link)
readonly supervisor='systemctl kill --kill-whom=main mirrorctl-attachments --signal'

# The guest continues the ledger at its first empty block, and prints each entry when it is durable.
build_guest() {
  local root=$work/image/guest modules=("$work"/image/lib/modules/*) module number=10
  mkdir -p "$root"/{bin,dev,proc,modules}
  cp "$work/image/bin/busybox" "$root/bin/"
  while read -r _ module; do
    cp "$work/image$module" "$root/modules/$((number++)).ko"
  done < <(chroot "$work/image" modprobe --set-version "${modules[0]##*/}" --show-depends --all virtio_pci virtio_blk button evdev |
    awk '$1 == "insmod" && !seen[$2]++')
  cat >"$root/init" <<'END'
#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t devtmpfs dev /dev; mount -t proc proc /proc
for module in /modules/*; do insmod $module; done
for button in /dev/input/event*; do (dd if=$button of=/dev/null bs=24 count=1 2>/dev/null; echo shutdown; poweroff -f) & done
boot=$(cat /proc/sys/kernel/random/boot_id) n=$(head -c 16777216 /dev/vda | tr -d '\0' | wc -l)
while echo "entry $n $boot" | dd of=/dev/vda bs=4096 seek=$n conv=sync,fsync,notrunc 2>/dev/null; do
  echo "entry $n $boot"
  n=$((n + 1))
  sleep 0.5
done
sleep 1000000
END
  chmod +x "$root/init"
  chroot "$work/image" sh -ec 'cd /guest; tar -cf /boot/container.tar bin; find . | cpio --quiet -o -H newc >/boot/ledger.cpio
    cp /boot/vmlinuz-* /boot/ledger.kernel'
}

# The hosts are containers without KVM, a network for guests, or control groups of their own.
install_recipes() {
  local direct_boot='<kernel>/boot/ledger.kernel</kernel><initrd>/boot/ledger.cpio</initrd><cmdline>console=ttyS0 quiet</cmdline>'
  local serial='<serial type="file"><source path="/var/log/ledger" append="on"/></serial>'
  local writer='localhost/writer /bin/busybox sh -c "while echo >>/usr/share/nginx/html/log; do sleep 1; done"'
  printf '%s\n' 'cgroup_controllers = []' 'namespaces = []' 'remember_owner = 0' 'security_driver = "none"' >>"$work/image/etc/libvirt/qemu.conf"
  rm -f "$work"/image/etc/libvirt/qemu/networks/autostart/*
  printf '%s\n' '[containers]' keyring=false 'default_sysctls=[]' 'default_ulimits=[]' 'apparmor_profile="unconfined"' >"$work/image/etc/containers/containers.conf"
  printf '%s\n' '[storage]' 'driver="vfs"' 'runroot="/run/containers/storage"' 'graphroot="/var/lib/containers/storage"' >"$work/image/etc/containers/storage.conf"
  manual_block failover-recipes.md '<domain type' |
    sed "s|\"kvm\"|\"qemu\"|; s|2048|192|; s|</os>|$direct_boot&|; s|<devices>|&$serial|" >"$work/image/etc/libvirt/vm1.xml"
  manual_block failover-recipes.md 'PIDFile=' >"$work/image/etc/systemd/system/vm1.service"
  manual_block failover-recipes.md 'podman run' | sed "s|docker.io/library/nginx|$writer|" >"$work/image/etc/systemd/system/web.service"
  touch "$work/image/var/log/ledger"
}

entries() {
  cat "$@" | tr -d '\r' | grep -aE '^entry [0-9]+ [0-9a-f-]{36}$' || true
}

has_more_entries() {
  (($(entries "$work/$1/var/log/ledger" | wc -l) > $2 + 3))
}

holder_of() {
  on "$1" "mirrorctl failover $2" | sed -n 's/^ *Holder *: //p'
}

guest_runs_on() {
  await "the guest on $1" has_more_entries "$1" "$(entries "$work/$1/var/log/ledger" | wc -l)"
}

has_nothing() {
  await "$1 to clean up" on "$1" '! pgrep -a qemu-system && test ! -e /run/mirrorctl/attach/vol/device'
}

all_stand_by() {
  await_redundancy h1 h2 h3
  await "two standbys" on h1 "mirrorctl failover $1 | grep -E 'Standbys *: h., h.'"
}

# await_successor FORMER_HOLDER: sets successor.
await_successor() {
  local witness=h$((${1#h} % 3 + 1))
  await "a takeover" on $witness "mirrorctl failover vol | grep -E 'Holder *: h[^${1#h}]'"
  successor=$(holder_of $witness vol)
  guest_runs_on "$successor"
}

check_guest() {
  local host successor lost
  type_console failover-recipes.md '--start vm1'
  guest_runs_on h1
  has_nothing h2
  refused h2 'dependency' 'systemctl start vm1'
  all_stand_by vol

  step "a move fails while another program holds the device"
  on h1 "systemd-run --quiet --unit busy sh -c 'exec sleep infinity </run/mirrorctl/attach/vol/device'"
  refused h3 '\(sleep\)' 'mirrorctl move vol --to h2'
  guest_runs_on h1
  step "a move shuts the guest down"
  on h1 'systemctl stop busy; systemctl restart libvirtd'
  guest_runs_on_after_move h2
  has_nothing h1

  step "the holder loses power"
  all_stand_by vol
  cut_power h2
  await_successor h2
  boot h2
  all_stand_by vol

  host=$successor
  step "the holder $host freezes, and can hold the device again"
  set_frozen "$host" 1
  await_successor "$host"
  set_frozen "$host" 0
  has_nothing "$host"
  all_stand_by vol
  guest_runs_on_after_move "$host"

  step "the guest dies with the lease, although the supervisor and libvirt hang"
  on h1 'mirrorctl failover vol --pause'
  on "$host" "pkill -STOP libvirtd; $supervisor=STOP; sleep 17; ! pgrep -a -r R,S,D qemu-system || exit; pkill -CONT libvirtd; $supervisor=CONT"
  guest_runs_on "$host"

  for host in h1 h2 h3; do on $host 'mirrorctl detach vol --forget'; done
  on h1 'mirrorctl attach vol; head -c 16M /run/mirrorctl/attach/vol/device | tr -d "\0" >stored; mirrorctl detach vol'
  lost=$(entries "$work"/h?/var/log/ledger | grep -vxFf "$work/h1/root/stored") && fail "acknowledged entries are lost: $lost"
  step "all $(entries "$work"/h?/var/log/ledger | wc -l) acknowledged entries are stored"
}

guest_runs_on_after_move() {
  local from before
  from=$(holder_of h1 vol)
  before=$(grep -ac shutdown "$work/$from/var/log/ledger") || true
  on h3 "mirrorctl move vol --to $1"
  (($(grep -ac shutdown "$work/$from/var/log/ledger") > before)) || fail "the guest on $from was not shut down"
  guest_runs_on "$1"
}

container_runs_on() {
  local before
  await "the container on $1" on "$1" 'test -s /data/log'
  before=$(on "$1" 'wc -l </data/log')
  await "the container on $1" on "$1" "((\$(wc -l </data/log) > $before))"
}

check_container() {
  local host
  step "a container dies with the lease, starts again, and moves"
  on h1 'mirrorctl delete vol --force; mirrorctl create vol --size 256M'
  for host in h1 h2 h3; do on $host 'podman import --quiet /boot/container.tar writer'; done
  type_console failover-recipes.md '--start web' 's/10.0.0.50/192.0.2.50/'
  container_runs_on h1
  on h1 "mirrorctl failover vol --pause; $supervisor=STOP; sleep 17; ! pgrep -a busybox || exit; $supervisor=CONT"
  container_runs_on h1
  on h1 'mirrorctl failover vol --resume'
  all_stand_by vol
  on h3 'mirrorctl move vol --to h2'
  container_runs_on h2
  on h1 '! pgrep -a busybox'
}

failover_guest() {
  local host
  build_guest
  install_recipes
  for host in h1 h2 h3; do create_host $host; done
  type_block '--cluster lab' '/ attach /d'
  check_guest
  check_container
}
