cluster: lab
zookeeper: zk1:2181,zk2:2181,zk3:2181
zookeeper-user: /secrets/zookeeper.user
fence: none # nbdkit does not fence
nbd: 0.0.0.0:10809
tls-cert: /secrets/node.pem
tls-key: /secrets/node.pem
tls-ca: /secrets/ca.pem
disk-tls-cert: /secrets/node.pem
disk-tls-key: /secrets/node.pem
disk-tls-ca: /secrets/ca.pem
arrays:
  - name: vol
    disks: ["nbds://disk-a:10810", "nbd://disk-b:10810"]
