# Example configuration for a node. Copy it to /etc/mirrorctl/n1.yaml, edit it, and run:
#   systemctl enable --now mirrorctl@n1
# The keys correspond to the options of "mirrorctl node". See "mirrorctl help config".
name: n1
nbd: ["unix:/run/mirrorctl/n1.nbd"]

# The node searches these paths for the members of its arrays.
disks:
  - /srv/mirrorctl/*.img
#  - /dev/disk/by-id/wwn-*

# To share arrays with other nodes, set the cluster name, the ZooKeeper servers, and a file with the line
# USER:PASSWORD, which is the same on all nodes.
#cluster: lab
#zookeeper: 10.0.0.1:2181,10.0.0.2:2181,10.0.0.3:2181
#zookeeper-user: /etc/mirrorctl/zookeeper.user

# The node assembles these arrays automatically. "mirrorctl create" and "mirrorctl examine" print the UUID.
#arrays:
#  - name: vol
#    uuid: 447f425b:21f8c7b7:7413fd5d:9af5dfdb
