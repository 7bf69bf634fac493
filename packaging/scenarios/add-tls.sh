# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# add-tls [OLD.deb]: a cluster without TLS turns it on under a verifying writer, while a host outside the cluster has a
# second array mounted. The first array is a volume, and the second consists of whole disks. If OLD.deb follows, the hosts
# are set up with it and with whole disks only, and are upgraded without a restart.

# Prints a value that changes when /data is unmounted, or its device is created again.
mount_identity() {
  on "$1" "grep ' /data ' /proc/self/mountinfo; systemctl show -p ActiveEnterTimestampMonotonic data.mount"
}

# tls_pass HOST PATTERN: the pass succeeds, gives matching advice, and leaves all copies in sync.
tls_pass() {
  local output
  output=$(on "$1" 'mirrorctl setup --tls' 2>&1) || fail "the pass failed on $1: $output"
  echo "$output"
  grep -qE "$2" <<<"$output" || fail "$1 gave unexpected advice"
  [[ $(on "$1" 'mirrorctl status' | grep -c '\[UU\]') == 2 ]] || fail "the pass on $1 has left an array degraded"
  await_writes
}

await_both_arrays() {
  local host
  await_redundancy "$@"
  for host; do
    await "the second array on $host" on "$host" 'mirrorctl wait out --for in-sync --timeout 60s || ! sleep 3'
  done
}

check_outside_mount() {
  on h4 'md5sum --check --quiet sums; seq 10000 >>/data/file; sync /data/file; md5sum /data/file >sums'
}

copy_to_outsider() {
  local file
  for file; do cp -p "$work/h1/etc/mirrorctl/$file" "$work/h4/etc/mirrorctl/"; done
}

add_tls() {
  local host port before kind=
  for host in h1 h2 h3 h4; do create_host $host; done
  [[ $installed == "$package" ]] || kind=$whole_disks
  type_block '--cluster lab' '1s/ --tls//; 1s/h1,h2,h3/&,h4/; s|--pool|--disk /dev/sdc &|;'"$kind"
  on h1 'mirrorctl create out h1:sdc h2:sdc --start'
  await_both_arrays h1 h2 h3
  on h4 'mirrorctl attach out --nbd nbd://h1 --nbd nbd://h2 --at /data --mkfs ext4 --at-boot; touch /data/file; md5sum /data/file >sums'
  start_writer
  before=$(mount_identity h3 && mount_identity h4)
  if [[ $installed != "$package" ]]; then
    step "upgrading the packages"
    for host in h1 h2 h3 h4; do
      cp "$package" "$work/$host/root/new.deb"
      on $host 'dpkg -i new.deb'
    done
  fi
  on h1 'mirrorctl setup 2>&1 | grep "full access"'

  step "the first pass, which a host cannot leave ahead of the others"
  tls_pass h1 'does not offer TLS on h2, h3'
  refused h1 'does not offer TLS on h2, h3' 'mirrorctl setup --tls'
  tls_pass h3 'does not offer TLS on h2;'
  step "a host with the only copy is not restarted"
  shut_down h1
  await_writes
  refused h2 'vol has current data only on' 'mirrorctl setup --tls'
  refused h3 'h1 cannot be checked' 'mirrorctl setup --tls'
  boot h1
  await_both_arrays h1 h2 h3
  tls_pass h2 'the attachment of out on h4'

  step "the second pass waits for the host outside the cluster"
  refused h1 'the attachment of out on h4' 'mirrorctl setup --tls'
  copy_to_outsider cluster-ca.pem host.pem client-tls.conf
  on h4 'systemctl reload mirrorctl-attach@out'
  tls_pass h2 'command on h1, h3, one'
  check_outside_mount
  tls_pass h3 'command on h1, one'
  tls_pass h1 'All nodes and disk servers of the cluster require TLS'
  on h1 'mirrorctl setup --tls | grep "Nothing needed"'
  check_outside_mount

  step "every server refuses plain connections"
  for host in h1 h2 h3; do
    for port in 10809/vol 10810/sdc 10811/sdb; do
      [[ $host != h3 || $port == */vol ]] || continue
      refused h3 'requires TLS' "mirrorctl examine nbd://$host:$port"
    done
  done
  on h3 'mirrorctl examine h1:sdc >/dev/null'
  step "the mount fails over with TLS, and remembered arrays start after a reboot"
  on h3 'systemctl stop mirrorctl@node'
  await_writes
  on h3 'systemctl start mirrorctl@node'
  shut_down h2
  await_writes
  boot h2
  await_both_arrays h2 h3
  check_outside_mount
  [[ $(mount_identity h3 && mount_identity h4) == "$before" ]] || fail "a file system was unmounted"
  verify_data

  step "a host outside the cluster attaches with a certificate"
  on h4 'mirrorctl detach out --forget; rm /etc/mirrorctl/client-tls.conf'
  refused h4 'requires TLS' 'mirrorctl attach out --nbd nbd://h1'
  type_manual h4 security.md '--nbd nbds://h2' '/^scp /d; s/attach vol/attach out/'
  check_outside_mount
}
