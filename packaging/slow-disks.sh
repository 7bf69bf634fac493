# shellcheck shell=bash
# Loop devices that behave like rotating disks: each serves 160 reads and 160 writes per second, and 150 MB/s. The kernel
# does not throttle the metadata of a file system, so each disk is a loop device on top of a throttled one.

readonly throttle=/sys/fs/cgroup/blkio/blkio.throttle
throttled_loops=()

# attach_slow_disk DEVICE FILE: the disk is fast until "set_disks slow". Detaching it also detaches the lower device.
attach_slow_disk() {
  local number=1000
  [[ -e $throttle.read_iops_device ]] || { echo "slow disks need the controller blkio of cgroup v1" >&2; exit 1; }
  while [[ -e /sys/block/loop$number/loop ]]; do ((++number)); done
  [[ -e /dev/loop$number ]] || mknod "/dev/loop$number" b 7 "$number"
  losetup --direct-io=on "/dev/loop$number" "$2"
  losetup --direct-io=on "$1" "/dev/loop$number"
  losetup --detach "/dev/loop$number"
  throttled_loops+=("$(<"/sys/block/loop$number/dev")")
}

# set_disks slow|fast: the limits outlast the devices, so the caller must end with "fast".
set_disks() {
  local device direction requests=0 bytes=0
  [[ $1 == fast ]] || requests=160 bytes=150000000
  for device in "${throttled_loops[@]}"; do
    for direction in read write; do
      echo "$device $requests" >"$throttle.${direction}_iops_device"
      echo "$device $bytes" >"$throttle.${direction}_bps_device"
    done
  done
}
