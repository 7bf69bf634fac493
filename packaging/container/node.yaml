# All nodes in compose.yaml share this configuration. Their names are set on the command line.
cluster: lab
zookeeper: zk1:2181,zk2:2181,zk3:2181
nbd: [0.0.0.0:10809, "unix:/run/mirrorctl/nbd.sock"]
arrays:
  - name: vol
    disks: [/disks/a, /disks/b]
