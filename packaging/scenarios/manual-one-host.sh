# shellcheck shell=bash disable=SC2154,SC2016  # try-cluster defines the variables, and the host expands the commands.
# The scenario "manual-one-host": types the commands of the operator pages on a single host that setup has configured,
# and checks their effects. The array consists of files at first, and then of whole disks.

# shellcheck disable=SC2034  # test-hosts.sh reads these.
disk_size=64M usr_copy_options=(--link)
device=/run/mirrorctl/attach/vol/device # This cannot be read-only, because cut_power has a local variable of that name.

check_settings() {
  step "the status page, the heap size and mail"
  type_inline h1 whole-disks.md 'mirrorctl setup'
  manual_block troubleshooting.md '[Service]' >"$work/h1/root/override"
  # systemctl edit needs a terminal.
  on h1 "SYSTEMD_EDITOR='cp override' script -qec '$(manual_inline troubleshooting.md 'systemctl edit mirrorctl@node')' /dev/null"
  manual_inline monitoring.md 'http: ":9809"' | add_settings h1
  on h1 'grep -zx -- -Xmx2g /proc/$(systemctl show --value -p MainPID mirrorctl@node)/cmdline'
  prints '<title>' http_get h1 127.0.0.1:9809 /
  printf '%s\n' '#!/bin/sh' '{ echo "$@"; cat; } >>/var/mail/root' | install /dev/stdin "$work/h1/usr/local/bin/mail"
  type_manual h1 monitoring.md 'mail-event'
}

# type_tutorial BLOCK: runs the block in /disks, and requires every line of output that it shows. Whether a rebuild has
# already started, and whether bits are still set, depends on timing.
type_tutorial() {
  local block=${1:?} output line
  output=$(type_script h1 "cd /disks; set +e; exec 2>&1; $(sed -n 's/^\$ //p' <<<"$block"); true" |
    sed 's/: recovering, /: degraded, /; s/: active, /: clean, /')
  echo "$output"
  ! grep -q '^mirrorctl: ' <<<"$output" || fail "a command has failed"
  while IFS= read -r line; do
    [[ $line == '$ '* || $line == ... ]] || grep -qxF -- "$line" <<<"$output" || fail "the output lacks: $line"
  done <<<"$block"
}

check_tutorial() {
  step "the tutorial"
  on h1 'mkdir /disks'
  type_tutorial "$(manual_block whole-disks.md 'create vol disk1')"
  type_tutorial "$(manual_block whole-disks.md 'fail vol disk2')"
  type_tutorial "$(manual_block whole-disks.md '--with disk4')"
  type_tutorial "$(manual_block whole-disks.md 'add vol disk1')"
  type_tutorial "$(manual_block whole-disks.md '--size max')"
  type_tutorial "$(manual_block whole-disks.md 'check vol --mend')"
  type_tutorial "$(manual_block whole-disks.md '--checksums on')"
  type_tutorial "$(manual_block whole-disks.md 'stop vol --forget')"
  on h1 'mirrorctl compare /disks/disk[134]'
}

check_files() {
  on h1 'dd if=/data/d/report.pdf iflag=direct bs=1M status=none | cmp - old/d/report.pdf'
}

check_one_disk() {
  step "a disk with data becomes a mirror"
  on h1 'mkdir -p old/d /dev/disk/by-id; head -c 1M /dev/urandom >old/d/report.pdf; mkfs.ext4 -q -d old /dev/sdb'
  on h1 'ln -s ../../sdb /dev/disk/by-id/OLD; ln -s ../../sdc /dev/disk/by-id/NEW'
  type_manual h1 whole-disks.md 'create vol missing' 's/$/ --size 48M/'
  on h1 "grep '$(manual_block whole-disks.md 'ARRAY <ignore>' | cut -d= -f1)=' /etc/mdadm/mdadm.conf"
  type_manual h1 mounting.md 'mkfs.ext4' 's/mkfs.ext4/& -q -b 4096/'
  on h1 'cp -a old/d /data/'
  prints '\[array-degraded\] since' type_manual h1 troubleshooting.md 'mirrorctl why' '/in a cluster/d'
  await "the alert" on h1 'grep "warning from" /var/mail/root'
  type_manual h1 whole-disks.md '/dev/disk/by-id/OLD'
  type_manual h1 reference.md 'status --test'
  on h1 'grep -E "\"inSync\" *: *2" status.json'
  type_inline h1 mounting.md 'mirrorctl detach vol'
  on h1 '! mountpoint /data'
}

worker() {
  on h1 'pgrep -f "[a]ttach-worker"'
}

check_mounting() {
  local before
  step "mounting, reloading and trimming"
  type_manual h1 mounting.md '--at-boot'
  on h1 'systemctl is-enabled data.mount'
  before=$(worker)
  type_manual h1 mounting.md 'systemctl reload'
  check_files
  [[ $(worker) != "$before" ]] || fail "the reload has kept the worker"
  type_inline h1 mounting.md 'fstrim /data'
  prints '^ *vol .* ok' type_inline h1 mounting.md 'mirrorctl attach --list'
  check_files
}

# The file system is unmounted, because ext4 grows online only with CAP_SYS_RESOURCE, which a container may lack.
check_growth() {
  step "growing"
  on h1 "mirrorctl grow vol --size max --wait; umount /data; e2fsck -fp $device"
  await "the larger device" on h1 "((\$(blockdev --getsize64 $device) > 48 << 20))"
  prints "is now $(($(on h1 "blockdev --getsize64 $device") / 4096)) " type_manual h1 mounting.md 'resize2fs'
}

# corrupt DISK SECTOR: changes a sector of the array on one disk.
corrupt() {
  on h1 "head -c 512 /dev/urandom | dd of=$1 bs=512 seek=$((data_offset + $2)) oflag=direct iflag=fullblock status=none"
}

check_findings() {
  local sector inode
  step "a check finds a corrupt sector, and its file is identified"
  data_offset=$(on h1 'mirrorctl examine /dev/sdb --export' | sed -n 's/^MD_DATA_OFFSET=//p')
  sector=$((8 * $(on h1 "debugfs -R 'bmap /d/report.pdf 0' $device")))
  inode=$(on h1 "debugfs -R 'stat /d/report.pdf' $device" | awk 'NR == 1 { print $2 }')
  corrupt /dev/sdb "$sector"
  refused h1 "sectors $sector\.\." "$(manual_inline checksums.md 'mirrorctl check vol')"
  type_manual h1 troubleshooting.md 'icheck' "s|/dev/sdx|$device|; s/12480/$sector/; s/ncheck 13/ncheck $inode/" >"$work/owner"
  prints "^$((sector / 8))\s+$inode\$" cat "$work/owner"
  prints "^$inode\s+/d/report.pdf" cat "$work/owner"
  on h1 'systemctl is-enabled mirrorctl-check.timer; systemctl start mirrorctl-check; journalctl --sync'
  on h1 'journalctl -u mirrorctl-check | grep "wrong: /dev/.*\(sdb\|OLD\)"'
}

check_saved_copy() {
  local saved sector=$((60 << 11)) # No file uses this sector.
  step "a copy that was discarded after a crash is written back"
  # The writer keeps the chunk dirty, so that the recovery compares the copies.
  on h1 "systemd-run --quiet --unit writer sh -c 'while dd if=/dev/urandom of=$device bs=4k seek=$((sector / 8 + 1)) count=1 oflag=direct,sync status=none; do touch /root/written; sleep 0.1; done'"
  await "the writer" on h1 'test -e written'
  corrupt /dev/sdb $sector
  on h1 'systemctl kill --signal KILL mirrorctl@node'
  await "the saved copy" on h1 'ls /var/lib/mirrorctl/nodes/discarded/*/*-*'
  on h1 'systemctl stop writer; mirrorctl wait vol'
  prints 'nodes/discarded' type_inline h1 checksums.md 'mirrorctl check vol --list'
  saved=$(on h1 "ls /var/lib/mirrorctl/nodes/discarded/*/$sector-*")
  type_manual h1 troubleshooting.md 'FIRST-LAST' "s|FIRST-LAST.DEVICE_UUID|$saved|; s|FIRST|$sector|; s|/dev/sdx|$device|"
  on h1 "for disk in /dev/sdb /dev/sdc; do dd if=\$disk bs=512 skip=$((data_offset + sector)) count=1 iflag=direct status=none | cmp -n 512 - $saved; done"
  type_inline h1 troubleshooting.md 'mirrorctl check vol --acknowledge'
}

check_failed_disk() {
  step "a disk is failed and re-added, and a shrink is refused"
  type_inline h1 troubleshooting.md 'mirrorctl fail vol DISK' 's|DISK|/dev/sdb|'
  prints 'faulty' type_inline h1 troubleshooting.md 'mirrorctl detail vol'
  type_inline h1 troubleshooting.md 'mirrorctl remove vol failed'
  prints '2 of 2 members' type_inline h1 troubleshooting.md 'mirrorctl re-add vol DISK' 's|DISK|/dev/sdb --wait|'
  refused h1 'would destroy data' "$(manual_inline whole-disks.md 'mirrorctl grow vol --size 10G --force' | sed s/10G/16M/)"
}

check_stopped_array() {
  step "the array is given up, inspected and adopted again"
  type_inline h1 whole-disks.md 'mirrorctl detach vol --forget'
  type_inline h1 whole-disks.md 'mirrorctl stop vol --forget'
  prints '1 of 2 members' type_inline h1 whole-disks.md 'mirrorctl assemble inspect DISK --run --readonly' 's|DISK|/dev/sdb|'
  on h1 'mirrorctl stop inspect'
  prints '2 of 2 members' type_inline h1 whole-disks.md 'mirrorctl assemble vol /dev/sdb /dev/sdc --remember'
  type_inline h1 whole-disks.md 'mirrorctl attach vol --at /data --at-boot'
  check_files
}

manual_one_host() {
  create_host h1
  check_settings
  check_tutorial
  check_one_disk
  check_mounting
  check_growth
  check_findings
  check_saved_copy
  check_failed_disk
  check_stopped_array
}
