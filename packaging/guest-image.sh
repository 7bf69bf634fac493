#!/usr/bin/env bash
# try-guest and try-sharing source this file for the Debian system of their guests. The caller defines fail and $work,
# and may list further packages in $guest_packages. The packages that match $guest_backports come from the backports.

download_debian() {
  local attempts=0 hooks=()
  # The small, lightly compressed initramfs is quicker to rebuild under emulation.
  mkdir -p "${work:?}/overlay/etc/initramfs-tools/conf.d" "$work/overlay/usr/share/initramfs-tools/modules.d"
  printf '%s\n' MODULES=list COMPRESS=lz4 COMPRESSLEVEL=1 RESUME=none >"$work/overlay/etc/initramfs-tools/conf.d/small"
  printf '%s\n' virtio_pci virtio_scsi sd_mod ext4 >"$work/overlay/usr/share/initramfs-tools/modules.d/guest"
  if [[ -n ${guest_backports:-} ]]; then
    mkdir -p "$work/overlay/etc/apt/"{preferences.d,sources.list.d}
    printf '%s\n' "Package: $guest_backports" "Pin: release n=${suite:?}-backports" 'Pin-Priority: 500' >"$work/overlay/etc/apt/preferences.d/backports"
    hooks=(--setup-hook="sed -n 's/ $suite / $suite-backports /p' \"\$1/etc/apt/sources.list\" >\"\$1/etc/apt/sources.list.d/backports.list\"")
  fi
  until mmdebstrap --quiet --variant=minbase --setup-hook="sync-in $work/overlay /" "${hooks[@]}" \
    --include="systemd-sysv,udev,dbus,kmod,e2fsprogs,xfsprogs,procps,linux-image-amd64,initramfs-tools,lz4,mdadm,nbd-client${guest_packages:+,$guest_packages}" \
    "${suite:-bookworm}" "$work/image"; do
    ((++attempts < 3)) || fail "cannot download Debian; see the messages above"
    rm -rf --one-file-system "$work/image"
  done
  rm -rf "$work"/image/lib/modules/*/kernel/{sound,drivers/{gpu,media,infiniband,staging,net/{wireless,ethernet}}}
}

# Creates the directory $work/image, from $GUEST_IMAGE if that exists.
create_image() {
  if [[ -d ${GUEST_IMAGE:-} ]]; then cp -a "$GUEST_IMAGE" "$work/image"; else download_debian; fi
}
