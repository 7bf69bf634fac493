# shellcheck shell=bash disable=SC2154,SC2034,SC2016  # try-kubernetes has the variables, and the pods expand theirs.
# The scenario "claims": provisions, expands, shares, restores, retains and deletes volumes, also while the drivers are
# killed. It checks that bad claims get advice, that damaged data is not formatted, and that the token can be replaced.

# shellcheck source=packaging/kubernetes-objects.sh
source "$here/kubernetes-objects.sh"

# static_claim NAME FILE-SYSTEM: makes a claim for the existing volume NAME.
static_claim() {
  local uuid
  uuid=$(on h1 "mirrorctl detail $1" | grep -oE '([0-9a-f]{8}:){3}[0-9a-f]{8}' | head -n 1)
  apply <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: $1}
spec:
  capacity: {storage: 1Mi}
  accessModes: [ReadWriteOnce]
  claimRef: {namespace: default, name: $1}
  csi: {driver: csi.mirrorctl.io, volumeHandle: "$1/$uuid", fsType: $2}
END
  claim "$1" '' 1Mi
}

claims_first() {
  step "the manual's claim"
  since=$SECONDS
  manual_block kubernetes.md 'kind: PersistentVolumeClaim' | apply
  pod first h1 data
  await_pod first
  echo "bound and mounted: $((SECONDS - since)) s (load $(cut -d' ' -f1 /proc/loadavg))"
  in_pod first 'grep " /data ext4 " /proc/mounts; echo kept >/data/file'
  prints default/data on h2 'mirrorctl status'
  [[ $(kubectl get csistoragecapacities --all-namespaces --output name) ]] || fail "the scheduler knows no capacity"
  ! on h1 "mirrorctl detach $(volume_of data)" || fail "an operator has detached a pod's volume"

  step "a second host waits for the volume, and mounts it read-only"
  pod second h2 data ReadOnly
  await "h2 to ask for the volume" on h2 'ls /run/mirrorctl/pods/*/lease'
  on h2 '! ls /run/mirrorctl/attach/*/state'
  kubectl delete pod first
  await_pod second
  in_pod second 'grep kept /data/file; ! touch /data/other'
  await "h1 to unstage" is_unstaged h1
}

claims_xfs() {
  local volume
  step "XFS grows under its pod"
  storage_class xfs 'parameters: {csi.storage.k8s.io/fstype: xfs}'
  claim big xfs 1Mi
  pod big h3 big
  await_pod big
  in_pod big 'echo original >/data/file; sync'
  kubectl patch pvc big --patch '{"spec": {"resources": {"requests": {"storage": "600Mi"}}}}'
  await "the claim to grow" field_is pvc/big .status.capacity.storage 600Mi
  in_pod big 'test "$(df -m /data | awk "END { print \$2 }")" -gt 500'

  step "a snapshot is restored beside its original"
  volume=$(volume_of big)
  on h1 "mirrorctl snapshot $volume@one; mirrorctl create restored --from $volume@one"
  static_claim restored xfs
  pod restored h3 restored
  await_pod restored
  in_pod restored 'grep original /data/file'
}

claims_shared() {
  step "two hosts write one raw device"
  claim raw mirrorctl 64Mi ReadWriteMany Block
  pod left h1 raw Block
  pod right h2 raw Block
  await_pod left
  await_pod right
  in_pod left 'echo from-left | dd of=/data bs=4096 conv=sync,fsync'
  in_pod right 'echo from-right | dd of=/data bs=4096 seek=1 conv=sync,fsync; dd if=/data bs=4096 count=1 iflag=direct | grep from-left'
  kubectl delete pod left right
  claim own mirrorctl 64Mi ReadWriteOncePod Block
  pod own h3 own Block
  await_pod own
  in_pod own 'echo own | dd of=/data bs=4096 conv=sync,fsync'
}

claims_refused() {
  step "bad claims get advice"
  storage_class btrfs 'parameters: {csi.storage.k8s.io/fstype: btrfs}'
  claim type btrfs 1Gi
  claim many xfs 1Gi ReadWriteMany
  claim huge xfs 100Ti
  await "the advice on the type" has_event type 'use ext4 or xfs'
  await "the advice on the mode" has_event many 'use ReadWriteOnce'
  await "the advice on the size" has_event huge '32'

  step "a damaged volume is not formatted"
  on h1 'mirrorctl create damaged --size 64M; mirrorctl attach damaged'
  on h1 'echo precious | dd of=/run/mirrorctl/attach/damaged/device bs=1M seek=40 conv=fsync; mirrorctl detach damaged'
  static_claim damaged ext4
  pod damaged h1 damaged
  await "the refusal" has_event damaged 'was not formatted'
  kubectl delete pod damaged
  await "h1 to unstage" is_unstaged h1
  on h1 'mirrorctl attach damaged; grep -ac precious /run/mirrorctl/attach/damaged/device; mirrorctl detach damaged'
}

claims_killed() {
  local number host
  step "claims come and go while the drivers are killed"
  for number in {1..8}; do
    claim "brief-$number" xfs 300Mi
    sleep "0.$((RANDOM % 10))"
    ((number % 2 == 0)) || kubectl delete pvc "brief-$number" --wait=false
    if ((number % 4 == 1)); then
      for host in "${hosts[@]}"; do on "$host" 'systemctl kill --signal KILL mirrorctl-csi'; done
    fi
  done
  await "the last claim" field_is pvc/brief-8 .status.phase Bound
  in_pod big 'echo more >>/data/file; sync /data/file'
}

claims_token() {
  local host
  step "the token is replaced"
  kubectl delete secret --namespace mirrorctl mirrorctl-token
  claim late xfs 300Mi
  in_pod big 'echo more >>/data/file; sync /data/file'
  install_driver
  await "the waiting claim" field_is pvc/late .status.phase Bound
}

kubernetes_claims() {
  local host kept
  claims_first
  claims_xfs
  claims_shared
  claims_refused
  claims_killed
  claims_token

  step "everything is deleted, except what is retained"
  kept=$(volume_of late)
  kubectl patch "pv/$(field pvc/late .spec.volumeName)" --patch '{"spec": {"persistentVolumeReclaimPolicy": "Retain"}}'
  kubectl delete pods,pvc --all --timeout 240s
  await "the volumes to be deleted" eval '(($(kubectl get pv --output name | wc -l) == 3))'
  kubectl delete pv --all --timeout 60s
  for host in "${hosts[@]}"; do await "$host to unstage" is_unstaged "$host"; done
  on h1 "for volume in $kept restored damaged; do mirrorctl delete \$volume --force; done"
  await "the last volume to disappear" has_no_volumes h1
}
