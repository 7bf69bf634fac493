# The Kubernetes objects of mirrorctl's CSI driver. The driver runs as a service on each host, so there are no pods.
#
#   kubectl apply -f /usr/share/mirrorctl/kubernetes.yaml
#   kubectl -n mirrorctl get secret mirrorctl-token -o jsonpath='{.data.token}' | base64 -d >token
#   mirrorctl setup --kubernetes --token-file token   # on each host
apiVersion: v1
kind: Namespace
metadata:
  name: mirrorctl
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: mirrorctl
  namespace: mirrorctl
automountServiceAccountToken: false
---
apiVersion: v1
kind: Secret
metadata:
  name: mirrorctl-token
  namespace: mirrorctl
  annotations:
    kubernetes.io/service-account.name: mirrorctl
type: kubernetes.io/service-account-token
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: mirrorctl
rules:
  # The driver deletes the pods of a dead host, and taints its node.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, delete]
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch, patch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
  # It provisions, expands and deletes volumes.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, watch, patch]
  - apiGroups: [""]
    resources: [persistentvolumeclaims/status]
    verbs: [patch]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses, csinodes]
    verbs: [get, list, watch]
  # It serves snapshots if the snapshot controller is installed.
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshots, volumesnapshotclasses]
    verbs: [get]
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotcontents]
    verbs: [get, list, watch, patch]
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotcontents/status]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: mirrorctl
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: mirrorctl
subjects:
  - kind: ServiceAccount
    name: mirrorctl
    namespace: mirrorctl
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: mirrorctl
  namespace: mirrorctl
rules:
  # The drivers elect a leader.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
  # The leader records each volume that it is creating, so that an interruption leaks none.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, watch, create, delete]
  # It publishes the free space for the scheduler.
  - apiGroups: [storage.k8s.io]
    resources: [csistoragecapacities]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: mirrorctl
  namespace: mirrorctl
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: mirrorctl
subjects:
  - kind: ServiceAccount
    name: mirrorctl
    namespace: mirrorctl
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: csi.mirrorctl.io
spec:
  attachRequired: false
  podInfoOnMount: true
  fsGroupPolicy: File
  storageCapacity: true
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: mirrorctl
provisioner: csi.mirrorctl.io
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
reclaimPolicy: Delete
