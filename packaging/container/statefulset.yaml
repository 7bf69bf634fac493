# Runs two nodes that share the array "vol" on Kubernetes. Set the image, the ZooKeeper servers and the disks, and run:
#   kubectl apply -f statefulset.yaml
#   kubectl exec mirrorctl-0 -- mirrorctl create vol nbd://disk-a:10810 nbd://disk-b:10810 --cluster lab
apiVersion: v1
kind: ConfigMap
metadata:
  name: mirrorctl
data:
  node.yaml: |
    cluster: lab
    zookeeper: zookeeper:2181
    nbd: 0.0.0.0:10809 # every pod can write to the array; see docs/manual-setup.md
    arrays:
      - name: vol
        disks: ["nbd://disk-a:10810", "nbd://disk-b:10810"] # these hosts run mirrorctl serve-disk
---
apiVersion: v1
kind: Service # gives each node a URL such as nbd://mirrorctl-0.mirrorctl/vol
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
            - name: state
              mountPath: /var/lib/mirrorctl
            - name: run
              mountPath: /run/mirrorctl
      volumes:
        - name: config
          configMap:
            name: mirrorctl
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
