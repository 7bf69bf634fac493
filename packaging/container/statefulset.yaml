# Runs two nodes that share the array "vol" on Kubernetes. Set the image, the ZooKeeper servers and the disks, and run:
#   mirrorctl certificates pki node,mirrorctl-0.mirrorctl,mirrorctl-1.mirrorctl disk-a disk-b
#   kubectl create secret generic mirrorctl --from-file pki/ca.pem --from-file pki/node.pem \
#       --from-literal "zookeeper.user=mirror:$(head -c 24 /dev/urandom | base64)"
#   kubectl apply -f statefulset.yaml
#   kubectl exec mirrorctl-0 -- mirrorctl create vol nbds://disk-a:10810 nbds://disk-b:10810 --cluster lab \
#       --disk-tls-ca /secrets/ca.pem --disk-tls-cert /secrets/node.pem --disk-tls-key /secrets/node.pem
# The disk servers and every client need a certificate from the same directory; see docs/manual-setup.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: mirrorctl
data:
  node.yaml: |
    cluster: lab
    zookeeper: zookeeper:2181
    zookeeper-user: /secrets/zookeeper.user
    nbd: 0.0.0.0:10809
    tls-cert: /secrets/node.pem
    tls-key: /secrets/node.pem
    tls-ca: /secrets/ca.pem
    disk-tls-cert: /secrets/node.pem
    disk-tls-key: /secrets/node.pem
    disk-tls-ca: /secrets/ca.pem
    arrays:
      - name: vol
        disks: ["nbds://disk-a:10810", "nbds://disk-b:10810"] # these hosts run mirrorctl serve-disk
---
apiVersion: v1
kind: Service # gives each node a URL such as nbds://mirrorctl-0.mirrorctl/vol
metadata:
  name: mirrorctl
spec:
  clusterIP: None
  selector:
    app: mirrorctl
  ports:
    - name: nbd
      port: 10809
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: mirrorctl
spec:
  serviceName: mirrorctl
  replicas: 2
  podManagementPolicy: Parallel # nodes may have to wait for each other
  selector:
    matchLabels:
      app: mirrorctl
  template:
    metadata:
      labels:
        app: mirrorctl
    spec:
      terminationGracePeriodSeconds: 150
      securityContext:
        runAsUser: 10809 # the image's user
        runAsNonRoot: true
        fsGroup: 10809
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints: # one node on each host
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app: mirrorctl
      containers:
        - name: node
          image: mirrorctl
          args: [node, --config, /etc/mirrorctl/node.yaml, --name, $(POD_NAME)]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: MIRRORCTL_HTTP
              value: 0.0.0.0:9809 # probes come from outside the pod
          livenessProbe:
            httpGet:
              path: /health
              port: 9809
            timeoutSeconds: 10
          readinessProbe:
            httpGet:
              path: /ready
              port: 9809
            timeoutSeconds: 10
          resources:
            requests:
              memory: 256Mi
            limits:
              memory: 512Mi
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: config
              mountPath: /etc/mirrorctl
            - name: secrets
              mountPath: /secrets
            - name: state
              mountPath: /var/lib/mirrorctl
            - name: run
              mountPath: /run/mirrorctl
      volumes:
        - name: config
          configMap:
            name: mirrorctl
        - name: secrets
          secret:
            secretName: mirrorctl
            defaultMode: 0440
        - name: run
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 100Mi
