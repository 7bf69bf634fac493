# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# upgrade-tls OLD.deb: three hosts are set up with release 0.6 and with TLS. Under a verifying writer, one round of
# mirrorctl upgrade is enough.

# shellcheck source=packaging/scenarios/upgrade-cluster.sh
source "$here/scenarios/upgrade-cluster.sh"

upgrade_tls() {
  local host before
  [[ $installed != "$package" ]] || fail "this scenario needs OLD.deb"
  for host in h1 h2 h3; do create_host $host; done
  type_block '--cluster lab'
  await_redundancy h1 h2 h3
  start_writer
  before=$(mount_identity h3)
  install_package
  step "all hosts upgrade at once"
  upgrade_all_hosts
  check_upgraded
  check_closed
  [[ $(mount_identity h3) == "$before" ]] || fail "the file system was unmounted"
  verify_data
}
