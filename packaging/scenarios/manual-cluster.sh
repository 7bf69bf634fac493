# shellcheck shell=bash disable=SC2154,SC2016  # try-cluster defines the variables, and the hosts expand the commands.
# The scenario "manual-cluster": types the commands of the operator pages on three hosts that setup has configured, and
# checks their effects, while h3 writes to the volume vol. The pages' addresses in 10.0.0.0/8 are a second network of
# these hosts. The iSCSI initiator is this machine's QEMU (qemu-system-x86 and qemu-block-extra), in the network of h3.

# shellcheck disable=SC2034  # test-hosts.sh reads these.
extra_packages=(iproute2 keepalived netcat-openbsd) logged_units=(keepalived) disk_size=2G usr_copy_options=(--link)
readonly iqn=iqn.2026-01.com.example
# The pages export vol, which is mounted here.
readonly as_lun='s/ vol\b/ lun/'

# The scripts of the pages use ssh, for which the test hosts have no server. A container does not boot again by itself.
ssh() {
  local host=${1#root@}
  echo "$host# ${*:2}" >&2
  [[ ${*:2} == 'systemctl reboot' ]] || { on "$host" "${@:2}"; return; }
  on "$host" systemctl reboot || true
  await_shutdown "$host"
  boot "$host"
}

set_up_cluster() {
  local host address
  for host in h1 h2 h3; do create_host $host; done
  for address in 10.0.0.1 10.0.0.7 10.1.0.7; do ip -n "$prefix-h1" address add $address/24 dev eth0; done
  for address in 10.0.0.2 10.0.0.8 10.1.0.8; do ip -n "$prefix-h2" address add $address/24 dev eth0; done
  ip -n "$prefix-h3" address add 10.0.0.3/24 dev eth0
  type_block '--cluster lab' '/^h3# .*--join/s|$| --pool /dev/sdb|'
  start_writer
}

# has_copies VOLUME POOL POOL: the volume has two copies in sync, in these pools.
has_copies() {
  on h1 mirrorctl status | grep -E "^$1 .*\[UU\]  in ($2:sdb, $3:sdb|$3:sdb, $2:sdb)"
}

check_volumes() {
  local sector
  step "a volume is created, grown, moved and re-added"
  type_inline h1 volumes.md 'mirrorctl create db h1:sdb h3:sdb --size 20G' s/20G/300M/
  on h3 'mirrorctl attach db --at /srv/db --mkfs xfs; mkdir /srv/db/d; head -c 64K /dev/urandom | tee report.pdf >/srv/db/d/report.pdf'
  type_inline h1 volumes.md 'mirrorctl grow db --size 50G' s/50G/320M/
  await "the larger device" on h3 '(($(blockdev --getsize64 /run/mirrorctl/attach/db/device) == 320 << 20))'
  prints 'data blocks changed' type_manual h3 mounting.md 'resize2fs' 's|.*XFS: ||; s|/data|/srv/db|'
  type_inline h1 volumes.md 'mirrorctl replace db h1:sdb --with h2:sdb'
  await "the moved copy" has_copies db h2 h3
  type_inline h1 troubleshooting.md 'mirrorctl fail vol DISK' 's/vol DISK/db h2:sdb/'
  prints '\[array-degraded\] since' type_manual h1 troubleshooting.md 'mirrorctl why'
  type_inline h1 troubleshooting.md 'mirrorctl re-add db h1:sdb' s/h1/h2/
  await "the re-added copy" has_copies db h2 h3

  step "a snapshot is taken, listed and deleted"
  type_inline h3 volumes.md 'mirrorctl snapshot db@monday'
  prints 'db@monday .*ready' type_inline h1 volumes.md 'mirrorctl snapshot --list'
  prints '/var/lib/mirrorctl-pools/sdb/' type_inline h1 volumes.md 'mirrorctl detail db@monday'
  type_inline h1 volumes.md 'mirrorctl delete db@monday --force'

  step "the file that contains a sector of XFS"
  sector=$(on h3 'xfs_bmap /srv/db/d/report.pdf' | sed -n '2s/.*: \([0-9]*\)\.\..*/\1/p')
  on h3 'umount /srv/db'
  prints 'type data .* d/report.pdf' type_manual h3 troubleshooting.md 'xfs_db' "s/158992/$sector/; s|/dev/sdx|/run/mirrorctl/attach/db/device|"
  refused h1 'attached on h3' "$(manual_inline volumes.md 'mirrorctl delete db --force')"
  on h3 'mirrorctl detach db'

  step "unclaimed files become a volume again"
  type_inline h1 troubleshooting.md 'mirrorctl stop db --forget'
  await "the unclaimed files" on h1 'mirrorctl status | grep unclaimed'
  type_inline h1 troubleshooting.md 'mirrorctl assemble db --remember'
  await "the adopted copies" has_copies db h2 h3
  on h3 'mirrorctl attach db --at /srv/db; cmp report.pdf /srv/db/d/report.pdf; mirrorctl detach db'
  type_inline h1 volumes.md 'mirrorctl delete db --force'
  await "the removal of the files" on h3 '! ls /var/lib/mirrorctl-pools/sdb/db.*'
}

# guest_io read|write PATTERN [SED-SCRIPT]: starts the guest of the page without running it, and reads or writes its disk.
guest_io() {
  local qemu output
  qemu=$(manual_block iscsi.md 'qemu-system' | sed -e "s|=/etc/|=$work/h1/etc/|" -e "${3:-}")
  output=$(printf 'qemu-io ide0-hd0 "%s -P %s 0 1M"\nqemu-io ide0-hd0 flush\nquit\n' "$1" "$2" |
    timeout 120 ip netns exec "$prefix-h3" bash -c "$qemu -S -nodefaults -display none -monitor stdio" 2>&1) || true
  [[ $output == *' 1048576/1048576 bytes'* && $output != *failed* ]] || { echo "$output" && false; }
}

has_floating_address() {
  [[ -n $(ip -n "$prefix-$1" address show to 10.0.0.9) ]]
}

check_floating_address() {
  local host
  step "iSCSI through one node at a time"
  type_inline h1 iscsi.md 'mirrorctl create vol --size 10G --coherent' "$as_lun; s/10G/32M/"
  for host in h1 h2; do
    manual_block iscsi.md 'iscsi: 0.0.0.0' | add_settings $host
    manual_block iscsi.md 'vrrp_script' >"$work/$host/etc/keepalived/keepalived.conf"
    type_inline $host iscsi.md 'systemctl restart keepalived'
  done
  type_manual h1 iscsi.md 'disks vol' "$as_lun"
  prints "$iqn:disks" type_inline h1 iscsi.md 'mirrorctl target list'
  await "the address on h1" has_floating_address h1
  guest_io write 1
  on h1 'systemctl kill --signal KILL mirrorctl@node; systemctl stop mirrorctl@node'
  await "the address on h2" has_floating_address h2
  await "the LUN on h2" guest_io read 1
  on h1 'systemctl start mirrorctl@node'
  on h2 "mirrorctl target unmap $iqn:disks 0; mirrorctl target delete $iqn:disks"
  for host in h1 h2; do on $host 'systemctl disable --now keepalived'; done
  await_writes
}

# through ADDRESS: prints the changes that connect the guest to the target "shared", as the initiator host1.
through() {
  echo "s/10.0.0.9/$1/; s/:disks/:shared/; s/$iqn:vm1/iqn.1993-08.org.debian:01:host1/"
}

# Gives the guest the secret of the initiator host1.
save_secret() {
  on h1 "mirrorctl target secret $iqn:shared iqn.1993-08.org.debian:01:host1 | tr -d '\\n' >/etc/mirrorctl/vm1.secret"
}

has_master() {
  type_inline h1 iscsi.md 'mirrorctl ha status' | grep -E ":shared +0 +lun +$1"
}

check_two_nodes() {
  local host address targets
  step "iSCSI through two nodes, an interlink, and metrics"
  for host in h1 h2; do
    sed -i "/^iscsi/d" "$work/$host/etc/mirrorctl/node.yaml"
    {
      manual_block iscsi.md 'iscsi: 10.0.0.7'
      manual_block iscsi.md 'interlink:'
      manual_inline monitoring.md 'http: 10.0.0.1:9809'
    } | sed "s/\.0\.7/.0.$((6 + ${host#h}))/; s/\.0\.1:/.0.${host#h}:/" | add_settings $host
  done
  type_manual h1 iscsi.md 'shared vol' "$as_lun"
  save_secret
  await "the first path" guest_io write 2 "$(through 10.0.0.7)"
  await "the second path" guest_io read 2 "$(through 10.0.0.8)"
  await "the interlink" on h1 'mirrorctl ha status | grep -E "Interlink *: up"'
  has_master h1
  type_inline h1 iscsi.md 'mirrorctl ha failover'
  await "the new master" has_master h2
  type_inline h1 iscsi.md 'mirrorctl ha prefer vol h2' "$as_lun"
  await "the preference" has_master 'h2 +h2'

  targets=$(manual_block monitoring.md 'scrape_configs' | sed -n 's/.*targets: \[\(.*\)\]/\1/p')
  for address in ${targets/,/}; do
    prints '^mirrorctl_.*array="vol"' http_get h3 "$address" /metrics >/dev/null
  done

  step "only the current CHAP secret is accepted"
  on h1 "mirrorctl target secret $iqn:shared iqn.1993-08.org.debian:01:host1 --new" >/dev/null
  for address in 10.0.0.7 10.0.0.8; do
    ! guest_io read 2 "$(through $address)" || fail "$address accepts the former secret"
  done
  save_secret
  for address in 10.0.0.7 10.0.0.8; do
    await "a login with the new secret" guest_io read 2 "$(through $address)"
  done
}

check_whole_disks() {
  local host
  step "whole disks are exported, and a copy is rebuilt"
  for host in h1 h2; do
    type_inline $host whole-disks.md 'mirrorctl setup --disk /dev/sdb' s/sdb/sdc/
    await_redundancy $host
  done
  on h1 'mirrorctl create whole h1:sdc missing --size 32M --checksums --start'
  prints '2 of 2 members' type_inline h3 troubleshooting.md 'mirrorctl add vol NEW --wait' 's/vol NEW/whole h2:sdc/'
  prints 'Array State : AA' type_inline h3 troubleshooting.md 'mirrorctl examine DISK' s/DISK/h2:sdc/
}

check_reset() {
  local host
  step "the cluster's state is reset"
  on h3 'systemctl stop writer'
  type_inline h3 zookeeper.md 'mirrorctl detach NAME' s/NAME/vol/
  for host in h1 h2 h3; do type_inline $host zookeeper.md 'systemctl stop mirrorctl@node'; done
  for host in h1 h2 h3; do
    type_inline $host zookeeper.md 'systemctl stop mirrorctl-zookeeper'
    on $host "mv $(manual_inline zookeeper.md '/var/lib/mirrorctl/zookeeper-*/version-2') /root/"
  done
  for host in h1 h2 h3; do on $host 'systemctl start --no-block mirrorctl-zookeeper'; done
  for host in h1 h2 h3; do on $host 'systemctl start mirrorctl@node'; done
  type_inline h1 zookeeper.md 'mirrorctl assemble NAME --remember' s/NAME/vol/
  type_inline h1 zookeeper.md 'mirrorctl assemble NAME --remember' s/NAME/lun/
  type_inline h1 zookeeper.md 'mirrorctl assemble NAME --remember' 's/NAME/whole h1:sdc h2:sdc/'
  for host in h1 h2 h3; do type_inline $host iscsi.md 'mirrorctl stop vol' "$as_lun"; done
  for host in h1 h2 h3; do type_inline $host iscsi.md 'mirrorctl assemble vol --coherent --remember' "$as_lun"; done
  type_manual h1 iscsi.md 'shared vol' "$as_lun; /target map/s/\$/ --moved/"
  save_secret
  await "the LUN" guest_io read 2 "$(through 10.0.0.8)"
  on h3 'mirrorctl attach vol --at /data --at-boot; systemctl start writer'
  await_writes
}

check_reboots() {
  local before
  step "the hosts reboot one at a time"
  before=$(on h2 'cat /proc/sys/kernel/random/boot_id')
  eval "$(manual_block cluster.md 'systemctl reboot')"
  [[ $(on h2 'cat /proc/sys/kernel/random/boot_id') != "$before" ]] || fail "h2 has not rebooted"
  await_redundancy h3
  await_writes
}

manual_cluster() {
  command -v qemu-system-x86_64 >/dev/null || fail "QEMU is missing; run apt install qemu-system-x86 qemu-block-extra"
  set_up_cluster
  check_volumes
  check_floating_address
  check_two_nodes
  check_whole_disks
  check_reset
  check_reboots
  verify_data
}
