# shellcheck shell=bash disable=SC2154,SC2034,SC2016  # try-kubernetes has the variables, and the pods expand theirs.
# The scenario "many": a host loses power with ten pods that have two volumes each, with pods that may not be evicted,
# and with one of two writers of a shared device. A pod that is pinned to the host must start again when it returns.

# shellcheck source=packaging/kubernetes-objects.sh
source "$here/kubernetes-objects.sh"

# writers NAME COUNT METADATA SPEC: starts a StatefulSet whose pods log each start to both volumes.
writers() {
  local template='spec: {storageClassName: mirrorctl, accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}'
  apply <<END
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: $1}
spec:
  replicas: $2
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: $1}}
  template:
    metadata: {labels: {app: $1}, $3}
    spec:
      $4
      terminationGracePeriodSeconds: 1
      containers:
        - name: main
          image: $image
          imagePullPolicy: Never
          command: [sh, -ec, 'for f in /a/starts /b/starts; do echo start >>\$f; sync \$f \${f%/*}; done; exec sleep infinity']
          volumeMounts: [{name: a, mountPath: /a}, {name: b, mountPath: /b}]
  volumeClaimTemplates: [{metadata: {name: a}, $template}, {metadata: {name: b}, $template}]
END
}

# running_on APP HOST-SELECTOR COUNT
running_on() {
  (($(kubectl get pods --selector "app=$1" --field-selector "spec.nodeName$2,status.phase=Running" --output name | wc -l) == $3))
}

# has_started POD COUNT
has_started() {
  in_pod "$1" "test \$(wc -l </a/starts) = $2; cmp /a/starts /b/starts"
}

kubernetes_many() {
  local number spared
  step "the pods start on h3"
  kubectl cordon h1 h2
  writers many 10 '' ''
  writers spared 1 'annotations: {csi.mirrorctl.io/evict: "false"}' ''
  writers pinned 1 '' 'nodeSelector: {kubernetes.io/hostname: h3}'
  claim bare mirrorctl 32Mi
  pod bare h3 bare
  since=$SECONDS
  timed "all run" running_on many '=h3' 10
  for name in spared-0 pinned-0 bare; do await_pod $name; done
  for number in {0..9}; do await "many-$number to write" has_started "many-$number" 1; done
  kubectl uncordon h1 h2
  claim raw mirrorctl 32Mi ReadWriteMany Block
  pod left h1 raw Block
  await_pod left
  # This sharer has no pod, because the bed would keep the kubelet's loop device.
  on h3 "mirrorctl attach $(volume_of raw) --shared"
  await_health
  sleep 30 # Younger pods are not evicted.
  spared=$(field pod/spared-0 .metadata.uid)$(field pod/bare .metadata.uid)

  step "h3 loses power"
  since=$SECONDS
  cut_power h3
  timed "all run on other hosts" running_on many '!=h3' 10
  for number in {0..9}; do await "many-$number to write" has_started "many-$number" 2; done
  await "h3 to be not ready" node_is h3 Unknown
  sleep 10
  [[ $(field pod/spared-0 .metadata.uid)$(field pod/bare .metadata.uid) == "$spared" ]] || fail "an exempt pod was evicted"
  in_pod left 'echo from-left | dd of=/data bs=4096 conv=sync,fsync'

  step "h3 is declared dead, and its share of the device is revoked"
  kubectl taint node h3 node.kubernetes.io/out-of-service=dead:NoExecute
  pod right h2 raw Block
  await_pod right
  in_pod right 'dd if=/data bs=4096 count=1 iflag=direct | grep from-left'
  await "the spared pod to move" has_started spared-0 2

  step "h3 returns"
  boot h3
  kubectl taint node h3 node.kubernetes.io/out-of-service-
  await "the pinned pod" has_started pinned-0 2
  await_health
  kubectl delete statefulset,pods,pvc --all --timeout 240s
  await "the volumes to be deleted" has_no_volumes h1
}
