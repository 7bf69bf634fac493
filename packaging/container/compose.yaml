# Runs three nodes that share the array "vol", and three ZooKeeper servers, on one host. To create and start the array:
#   docker compose run --rm --no-deps --entrypoint sh n1 -c \
#       'truncate -s 1G /disks/a /disks/b && mirrorctl create vol /disks/a /disks/b --cluster lab --assume-clean'
#   docker compose up -d
#   docker compose exec n1 mirrorctl status
# The array is available at port 10809, and through the other nodes at ports 10810 and 10811. Clients need a certificate:
#   docker compose cp n1:/secrets/client pki
#   qemu-img info --object tls-creds-x509,id=tls,endpoint=client,dir=pki \
#       --image-opts driver=nbd,host=localhost,port=10809,export=vol,tls-creds=tls
x-zookeeper: &zookeeper
  image: ${ZOOKEEPER_IMAGE:-zookeeper:3.9}
  restart: on-failure
  networks: [ensemble]
  volumes: ["./zoo.cfg:/conf/zoo.cfg:ro"]

x-node: &node
  image: ${MIRRORCTL_IMAGE:-mirrorctl}
  init: true # reaps processes that a fence command leaves behind
  restart: on-failure
  stop_grace_period: 150s
  networks: [clients, ensemble]
  depends_on: {secrets: {condition: service_completed_successfully}}
  volumes: ["disks:/disks", "state:/var/lib/mirrorctl", "secrets:/secrets:ro", "./node.yaml:/etc/mirrorctl/node.yaml:ro"]

services:
  secrets:
    image: ${MIRRORCTL_IMAGE:-mirrorctl}
    entrypoint: [bash, /create-secrets]
    command: ["node,n1,n2,n3,localhost,127.0.0.1"]
    volumes: ["secrets:/secrets", "./create-secrets:/create-secrets:ro"]

  zk1:
    <<: *zookeeper
    environment: {ZOO_MY_ID: "1"}
  zk2:
    <<: *zookeeper
    environment: {ZOO_MY_ID: "2"}
  zk3:
    <<: *zookeeper
    environment: {ZOO_MY_ID: "3"}

  n1:
    <<: *node
    command: [node, --config, /etc/mirrorctl/node.yaml, --name, n1]
    ports: ["127.0.0.1:10809:10809"]
  n2:
    <<: *node
    command: [node, --config, /etc/mirrorctl/node.yaml, --name, n2]
    ports: ["127.0.0.1:10810:10809"]
  n3:
    <<: *node
    command: [node, --config, /etc/mirrorctl/node.yaml, --name, n3]
    ports: ["127.0.0.1:10811:10809"]

networks:
  clients:
  ensemble: # only the nodes need to reach ZooKeeper
    internal: true

volumes:
  disks:
  secrets:
  state:
