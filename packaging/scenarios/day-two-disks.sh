# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# The scenario "day-two-disks": adding a host with a spare disk, and replacing a dead host, for an array of whole disks.

day_two_disks() {
  local host
  for host in h1 h2 h3 h4; do create_host $host; done
  type_block '--cluster lab' "$whole_disks"
  await_redundancy h3
  start_writer
  step "adding a host and a disk"
  type_block h1,h2,h3,h4
  await_redundancy h4
  on h4 'mirrorctl setup --disk /dev/sdb; mirrorctl add vol h4:sdb'
  refused h1 'vol uses' 'mirrorctl setup --remove-disk sdb'
  await_writes
  step "the spare replaces the disk of a dead host"
  cut_power h2
  await_writes
  await_redundancy h3
  type_block 'eject h2' '/replace --pool/d'
  await_redundancy h1 h3 h4
  step "the replacement has a vote and a copy"
  shut_down h1
  await_writes
  boot h1
  await_redundancy h1 h3
  verify_data
}
