# All nodes in compose.yaml share this configuration. Their names are set on the command line.
cluster: lab
zookeeper: zk1:2181,zk2:2181,zk3:2181
zookeeper-user: /secrets/zookeeper.user
fence: none # nothing can keep a node away from files on a shared volume
nbd: 0.0.0.0:10809
tls-cert: /secrets/node.pem
tls-key: /secrets/node.pem
tls-ca: /secrets/ca.pem
arrays:
  - name: vol
    disks: [/disks/a, /disks/b]
