# Runs three nodes that access their members through two disk servers. Each disk server is on a separate network.
x-zookeeper: &zookeeper
  image: ${ZOOKEEPER_IMAGE}
  restart: on-failure
  networks: [ensemble]
  volumes: ["../../../../../packaging/container/zoo.cfg:/conf/zoo.cfg:ro"]

x-node: &node
  image: ${MIRRORCTL_IMAGE}
  init: true
  restart: on-failure
  networks: [clients, ensemble, storage-a, storage-b]
  depends_on: {secrets: {condition: service_completed_successfully}}
  volumes: ["secrets:/secrets:ro", "./disks-node.yaml:/etc/mirrorctl/node.yaml:ro"]

services:
  secrets:
    image: ${MIRRORCTL_IMAGE}
    entrypoint: [bash, /create-secrets]
    command: ["node,localhost,disk-a,disk-b"]
    volumes: ["secrets:/secrets", "../../../../../packaging/container/create-secrets:/create-secrets:ro"]

  zk1:
    <<: *zookeeper
    environment: {ZOO_MY_ID: "1"}
  zk2:
    <<: *zookeeper
    environment: {ZOO_MY_ID: "2"}
  zk3:
    <<: *zookeeper
    environment: {ZOO_MY_ID: "3"}

  disk-a:
    image: ${MIRRORCTL_IMAGE}
    init: true
    restart: on-failure
    command: [serve-disk, /disks/a, --nbd, "0.0.0.0:10810", --tls-cert=/secrets/node.pem, --tls-key=/secrets/node.pem, --tls-ca=/secrets/ca.pem]
    networks: [storage-a]
    depends_on: {secrets: {condition: service_completed_successfully}}
    volumes: ["disks:/disks", "secrets:/secrets:ro"]
  disk-b:
    image: ${NBDKIT_IMAGE}
    init: true
    restart: on-failure
    command: [--port, "10810", file, /disks/b]
    networks: [storage-b]
    volumes: ["disks:/disks"]

  n1:
    <<: *node
    command: [node, --config, /etc/mirrorctl/node.yaml, --name, n1]
    ports: ["127.0.0.1::10809"]
  n2:
    <<: *node
    command: [node, --config, /etc/mirrorctl/node.yaml, --name, n2]
    ports: ["127.0.0.1::10809"]
  n3:
    <<: *node
    command: [node, --config, /etc/mirrorctl/node.yaml, --name, n3]
    ports: ["127.0.0.1::10809"]

networks:
  clients:
  ensemble:
    internal: true
  storage-a:
    internal: true
  storage-b:
    internal: true

volumes:
  disks:
  secrets:
