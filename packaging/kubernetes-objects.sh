# shellcheck shell=bash disable=SC2154  # try-kubernetes defines the variables.
# Creates and examines the Kubernetes objects that the scenarios of try-kubernetes have in common.

apply() {
  kubectl apply --filename -
}

# field KIND/NAME PATH
field() {
  kubectl get "$1" --output "jsonpath={$2}"
}

field_is() {
  [[ $(field "$1" "$2") == "$3" ]]
}

# storage_class NAME YAML-LINE
storage_class() {
  apply <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: $1}
provisioner: csi.mirrorctl.io
allowVolumeExpansion: true
$2
END
}

# claim NAME CLASS SIZE [ACCESS-MODE [VOLUME-MODE]]
claim() {
  apply <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: $1}
spec: {storageClassName: "$2", accessModes: [${4:-ReadWriteOnce}], volumeMode: ${5:-Filesystem}, resources: {requests: {storage: $3}}}
END
}

# pod NAME HOST CLAIM [Block|ReadOnly]: starts a pod without a controller, which has the volume at /data.
pod() {
  local use='volumeMounts: [{name: data, mountPath: /data}]' readOnly=false
  [[ ${4:-} != Block ]] || use='volumeDevices: [{name: data, devicePath: /data}]'
  [[ ${4:-} != ReadOnly ]] || readOnly=true
  apply <<END
apiVersion: v1
kind: Pod
metadata: {name: $1}
spec:
  nodeSelector: {kubernetes.io/hostname: $2}
  terminationGracePeriodSeconds: 1
  containers: [{name: main, image: $image, imagePullPolicy: Never, $use}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: $3, readOnly: $readOnly}}]
END
}

await_pod() {
  kubectl wait "pod/$1" --for condition=Ready --timeout 240s >/dev/null || fail "$1 does not start: $(kubectl describe "pod/$1")"
}

in_pod() {
  kubectl exec "$1" -- sh -ec "$2"
}

# has_event NAME TEXT
has_event() {
  kubectl get events --field-selector "involvedObject.name=$1" --output 'jsonpath={.items[*].message}' | grep -qF -- "$2"
}

# Prints the name of a claim's volume.
volume_of() {
  local handle
  handle=$(field "pv/$(field "pvc/$1" .spec.volumeName)" .spec.csi.volumeHandle)
  echo "${handle%/*}"
}

# has_no_volumes HOST
has_no_volumes() {
  on "$1" 'mirrorctl status --json' >"$work/status.json" || return
  ! grep -F '"claim"' "$work/status.json" && [[ -z $(kubectl get pv --output name) ]]
}

is_tainted() {
  field "node/$1" '.spec.taints[*].key' | grep -qF csi.mirrorctl.io/unavailable
}

# Succeeds if a host has neither a device nor a lease.
is_unstaged() {
  on "$1" '! ls /run/mirrorctl/attach/*/state && ! ls /run/mirrorctl/pods/*/request'
}

# Waits until the hosts can lose one of them again.
await_health() {
  local host
  for host in "${hosts[@]}"; do
    await "$host to be ready" node_is "$host" True
    await "$host to lose its taint" eval "! is_tainted $host"
    await "$host to be dispensable" on "$host" mirrorctl ok-to-stop
  done
}
