# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# upgrade-opt-out OLD.deb: a manual installation of release 0.6 has every setting that is now refused. The package refuses
# to be installed until each has its remedy. The host then reboots without mirrorctl upgrade, and serves its array.

# shellcheck source=packaging/scenarios/upgrade-cluster.sh
source "$here/scenarios/upgrade-cluster.sh"

# refused_package PATTERN: the installation fails with a matching message, and the old release stays installed.
refused_package() {
  refused h1 "$1" 'dpkg -i new.deb'
  prints "^install ok installed" on h1 "dpkg-query -W -f '\${Status}\n' mirrorctl; mirrorctl --version | grep -F '$(old_version)'"
}

upgrade_opt_out() {
  local target=iqn.2026-01.example:vol
  [[ $installed != "$package" ]] || fail "this scenario needs OLD.deb"
  create_host h1
  start_plain_zookeeper h1
  printf '%s\n' 'name: n1' 'cluster: lab' 'zookeeper: 127.0.0.1:2181' 'nbd: 192.0.2.1:10809' 'iscsi: 192.0.2.1' \
    >"$work/h1/etc/mirrorctl/n1.yaml"
  on h1 'systemctl enable --now mirrorctl@n1; mirrorctl create vol /dev/sdb /dev/sdc --size 32M --start'
  on h1 "mirrorctl target create $target; mirrorctl target map $target vol; mirrorctl target allow $target iqn.2026-01.example:host"
  cp "$package" "$work/h1/root/new.deb"

  step "the package refuses each setting"
  opt_out h1 mirrorctl@n1 MIRRORCTL_INSECURE=nbd
  refused_package 'systemctl edit mirrorctl-zookeeper.service.*MIRRORCTL_INSECURE=zookeeper'
  opt_out h1 mirrorctl-zookeeper MIRRORCTL_INSECURE=zookeeper
  refused_package 'example:host.*MIRRORCTL_INSECURE=nbd,iscsi.*nothing fences the member /dev/sdb.*MIRRORCTL_FENCE=none'
  opt_out h1 mirrorctl@n1 MIRRORCTL_FENCE=none
  opt_out h1 mirrorctl@n1 MIRRORCTL_INSECURE=iscsi
  refused_package 'systemctl edit mirrorctl@n1.service.*MIRRORCTL_INSECURE=iscsi,nbd'
  opt_out h1 mirrorctl@n1 MIRRORCTL_INSECURE=iscsi,nbd

  step "the old release starts with the remedies"
  on h1 'systemctl restart mirrorctl@n1'
  await_redundancy h1
  step "the new release starts with them after a reboot"
  on h1 'dpkg -i new.deb; ! ls /var/lib/dpkg/info/mirrorctl*jar'
  shut_down h1
  boot h1
  await_redundancy h1
  prints 'insecure: iscsi, nbd' on h1 'mirrorctl status'
  on h1 "mirrorctl target unmap $target 0" # A LUN is read-only over NBD.
  on h1 'mirrorctl attach vol --nbd nbd://h1 --at /data --mkfs ext4 --wait; mirrorctl upgrade | grep "Nothing needed"'
}
