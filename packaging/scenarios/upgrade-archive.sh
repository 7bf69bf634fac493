# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# upgrade-archive OLD.deb: a single host is upgraded from one archive to another under a writer. The archives must be in
# the directories of the packages. The upgrade is refused until the link and the units are new, and it continues after
# the node has failed to start.

# copy_archive PACKAGE: copies the archive that was built with the package to h1.
copy_archive() {
  mkdir -p "$work/h1/root/packaging/target"
  cp "$(dirname -- "$1")"/mirrorctl-*.tar.gz "$work/h1/root/packaging/target/mirrorctl-any.tar.gz"
}

upgrade_archive() {
  local drop_in=/etc/systemd/system/mirrorctl@node.service.d
  [[ $installed != "$package" ]] || fail "this scenario needs OLD.deb"
  create_host h1
  on h1 'dpkg --remove mirrorctl'
  copy_archive "$installed"
  type_manual h1 install.md 'tar -C /opt' /udev/d
  type_console whole-disks.md '/dev/sdb /dev/sdc'
  start_clock
  copy_archive "$package"
  on h1 'mkdir /opt/NEW; tar -C /opt/NEW --strip-components=1 -xf packaging/target/mirrorctl-any.tar.gz'

  step "an incomplete installation is refused"
  type_inline h1 upgrading.md '/opt/NEW/bin/mirrorctl upgrade --check'
  refused h1 'first run ln -sfn /opt/NEW/bin/mirrorctl /usr/bin/' '/opt/NEW/bin/mirrorctl upgrade'
  refused h1 'run cp /opt/NEW/systemd/' 'ln -sfn /opt/NEW/bin/mirrorctl /usr/bin/; mirrorctl upgrade'

  step "the node does not come back, and a second command starts it"
  on h1 "mkdir $drop_in; printf '%s\n' '[Service]' ExecStartPre=/bin/false >$drop_in/fault.conf"
  ! type_manual h1 upgrading.md 'ln -sfn' 2>"$work/errors" || fail "the upgrade has ignored the failure"
  grep 'mirrorctl@node.service has failed to start' "$work/errors" || fail "unexpected failure: $(cat "$work/errors")"
  on h1 "systemctl stop mirrorctl@node; rm -r $drop_in"
  on h1 'mirrorctl upgrade; mirrorctl upgrade | grep "Nothing needed"; systemctl is-active mirrorctl-shutdown-announce'
  check_clock
  on h1 'systemctl stop clock'
  check_unsynced_file
  on h1 "mirrorctl status >status; ! grep -F '$(dpkg-deb --field "$installed" Version)' status"
}
