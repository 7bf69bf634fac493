# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# upgrade-zookeeper OLD.deb: three hosts are set up with release 0.6, with whole disks and with an existing ZooKeeper on h4,
# which ruled out TLS. Under a verifying writer, two rounds of mirrorctl upgrade close the cluster.

# shellcheck source=packaging/scenarios/upgrade-cluster.sh
source "$here/scenarios/upgrade-cluster.sh"

# shellcheck disable=SC2034  # The functions that this one calls read the variables.
upgrade_zookeeper() {
  local host before old_cluster_options='--zookeeper h4:2181' restarted_units="'mirrorctl-disk@*' mirrorctl@node"
  [[ $installed != "$package" ]] || fail "this scenario needs OLD.deb"
  for host in h1 h2 h3 h4; do create_host $host; done
  start_plain_zookeeper h4
  type_block '--cluster lab' "$whole_disks"
  await_redundancy h1 h2 h3
  start_writer
  before=$(mount_identity h3)
  install_package
  step "the first pass"
  upgrade_all_hosts
  await_unprotected 'upgrade again on h1, h2, h3'
  step "the second pass"
  upgrade_all_hosts
  check_upgraded
  check_closed
  [[ $(mount_identity h3) == "$before" ]] || fail "the file system was unmounted"
  verify_data
}
