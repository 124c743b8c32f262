# A Balsa cluster on one machine: `docker compose up` in a clone builds the images where there are none, makes certificates,
# starts the cluster and writes a kubeconfig to .balsa/kubeconfig. Written by `cargo balsa up`. Works with compose v2 and with
# docker-compose 1.29.
#
# BALSA_STATE is the folder of certificates and data; after `cargo balsa up` deploy/.env names that cluster's. A node's folder has
# the same path in its container as outside, because the engine, which mounts volumes into pods, sees the outside one.
# BALSA_RUST and BALSA_DEBIAN are the images that the build starts from.
networks:
  cluster:
    labels:
      balsa.project: balsa
services:
  apiserver1:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: apiserver
    command:
    - --name=apiserver1
    - --store-endpoints=https://store1:2379,https://store2:2379,https://store3:2379
    - --listen=0.0.0.0:6443
    - --listen-grpc=0.0.0.0:6444
    - --service-account-key=/pki/sa.key
    - --service-cidr=10.96.0.0/16
    - --observer=https://observer:10261
    - --tls-ca=/pki/ca.crt
    - --tls-cert=/pki/tls.crt
    - --tls-key=/pki/tls.key
    container_name: balsa-apiserver1
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: apiserver1
    image: balsa/apiserver:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    ports:
    - "127.0.0.1:6443:6443"
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-/var/lib/balsa}/pki/apiserver1:/pki:ro
  apiserver2:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: apiserver
    command:
    - --name=apiserver2
    - --store-endpoints=https://store1:2379,https://store2:2379,https://store3:2379
    - --listen=0.0.0.0:6443
    - --listen-grpc=0.0.0.0:6444
    - --service-account-key=/pki/sa.key
    - --service-cidr=10.96.0.0/16
    - --observer=https://observer:10261
    - --tls-ca=/pki/ca.crt
    - --tls-cert=/pki/tls.crt
    - --tls-key=/pki/tls.key
    container_name: balsa-apiserver2
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: apiserver2
    image: balsa/apiserver:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    ports:
    - "127.0.0.1:16443:6443"
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-/var/lib/balsa}/pki/apiserver2:/pki:ro
  busybox:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: busybox
    command:
    - 'true'
    container_name: balsa-busybox
    depends_on:
    - certificates
    image: balsa/busybox:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    network_mode: none
    pull_policy: never
  certificates:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: apiserver
    command:
    - --cluster=balsa
    - --api-port=6443
    - --store-port=2379
    - --state=${BALSA_STATE:-/var/lib/balsa}
    - --kubeconfig=/clone/.balsa/kubeconfig
    container_name: balsa-certificates
    entrypoint:
    - /balsa
    - certificates
    image: balsa/apiserver:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    network_mode: none
    pull_policy: never
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-/var/lib/balsa}:${BALSA_STATE:-/var/lib/balsa}
    - ..:/clone
  controllers1:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: controllers
    command:
    - --name=controllers1
    - --apiservers=https://apiserver1:6444,https://apiserver2:6444
    - --listen=0.0.0.0:10257
    - --cluster-cidr=10.244.0.0/16
    - --cluster-signing-cert-file=/pki/ca.crt
    - --cluster-signing-key-file=/pki/ca.key
    - --observer=https://observer:10261
    - --tls-ca=/pki/ca.crt
    - --tls-cert=/pki/tls.crt
    - --tls-key=/pki/tls.key
    container_name: balsa-controllers1
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: controllers1
    image: balsa/controllers:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-/var/lib/balsa}/pki/controllers1:/pki:ro
  controllers2:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: controllers
    command:
    - --name=controllers2
    - --apiservers=https://apiserver1:6444,https://apiserver2:6444
    - --listen=0.0.0.0:10257
    - --cluster-cidr=10.244.0.0/16
    - --cluster-signing-cert-file=/pki/ca.crt
    - --cluster-signing-key-file=/pki/ca.key
    - --observer=https://observer:10261
    - --tls-ca=/pki/ca.crt
    - --tls-cert=/pki/tls.crt
    - --tls-key=/pki/tls.key
    container_name: balsa-controllers2
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: controllers2
    image: balsa/controllers:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-/var/lib/balsa}/pki/controllers2:/pki:ro
  ingress:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: ingress
    command:
    - --help
    container_name: balsa-ingress
    depends_on:
    - certificates
    image: balsa/ingress:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    network_mode: none
    pull_policy: never
  node1:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: nodeagent
    cap_add:
    - NET_ADMIN
    - NET_RAW
    - SYS_ADMIN
    - SYS_PTRACE
    command:
    - --node-name=node1
    - --apiservers=https://apiserver1:6444,https://apiserver2:6444
    - --listen=0.0.0.0:10250
    - --state-dir=${BALSA_STATE:-/var/lib/balsa}/nodes/node1
    - --shared-dir=${BALSA_STATE:-/var/lib/balsa}/shared
    - --cluster=balsa
    - --holder=balsa-node1-net
    - --runtime=docker
    - --cgroup-root=/host/cgroup
    - --cni-bin=/opt/cni/bin
    - --cluster-cidr=10.244.0.0/16
    - --eviction-hard=memory.available<100Mi,nodefs.available<1Gi,nodefs.inodesFree<1%,imagefs.available<1Gi,imagefs.inodesFree<1%
    - --image-gc-high-threshold=100
    - --shutdown-grace-period=30s
    - --shutdown-grace-period-critical-pods=10s
    - --observer=https://observer:10261
    - --tls-ca=/pki/ca.crt
    - --tls-cert=/pki/tls.crt
    - --tls-key=/pki/tls.key
    - --docker-socket=/host/root/run/docker.sock
    container_name: balsa-node1
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: node1
    image: balsa/nodeagent:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    network_mode: none
    pid: host
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    - apparmor=unconfined
    volumes:
    - /sys/fs/cgroup:/host/cgroup
    - /:/host/root
    - ${BALSA_STATE:-/var/lib/balsa}/nodes/node1:${BALSA_STATE:-/var/lib/balsa}/nodes/node1
    - ${BALSA_STATE:-/var/lib/balsa}/shared:${BALSA_STATE:-/var/lib/balsa}/shared
    - ${BALSA_STATE:-/var/lib/balsa}/pki/node1:/pki:ro
  node1-net:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: pause
    container_name: balsa-node1-net
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: node1
    image: balsa/pause:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
      cluster:
        aliases:
        - node1
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    sysctls:
      net.ipv4.conf.all.route_localnet: "1"
      net.ipv4.ip_forward: "1"
  node2:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: nodeagent
    cap_add:
    - NET_ADMIN
    - NET_RAW
    - SYS_ADMIN
    - SYS_PTRACE
    command:
    - --node-name=node2
    - --apiservers=https://apiserver1:6444,https://apiserver2:6444
    - --listen=0.0.0.0:10250
    - --state-dir=${BALSA_STATE:-/var/lib/balsa}/nodes/node2
    - --shared-dir=${BALSA_STATE:-/var/lib/balsa}/shared
    - --cluster=balsa
    - --holder=balsa-node2-net
    - --runtime=docker
    - --cgroup-root=/host/cgroup
    - --cni-bin=/opt/cni/bin
    - --cluster-cidr=10.244.0.0/16
    - --eviction-hard=memory.available<100Mi,nodefs.available<1Gi,nodefs.inodesFree<1%,imagefs.available<1Gi,imagefs.inodesFree<1%
    - --image-gc-high-threshold=100
    - --shutdown-grace-period=30s
    - --shutdown-grace-period-critical-pods=10s
    - --observer=https://observer:10261
    - --tls-ca=/pki/ca.crt
    - --tls-cert=/pki/tls.crt
    - --tls-key=/pki/tls.key
    - --docker-socket=/host/root/run/docker.sock
    container_name: balsa-node2
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: node2
    image: balsa/nodeagent:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    network_mode: none
    pid: host
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    - apparmor=unconfined
    volumes:
    - /sys/fs/cgroup:/host/cgroup
    - /:/host/root
    - ${BALSA_STATE:-/var/lib/balsa}/nodes/node2:${BALSA_STATE:-/var/lib/balsa}/nodes/node2
    - ${BALSA_STATE:-/var/lib/balsa}/shared:${BALSA_STATE:-/var/lib/balsa}/shared
    - ${BALSA_STATE:-/var/lib/balsa}/pki/node2:/pki:ro
  node2-net:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: pause
    container_name: balsa-node2-net
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: node2
    image: balsa/pause:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
      cluster:
        aliases:
        - node2
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    sysctls:
      net.ipv4.conf.all.route_localnet: "1"
      net.ipv4.ip_forward: "1"
  node3:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: nodeagent
    cap_add:
    - NET_ADMIN
    - NET_RAW
    - SYS_ADMIN
    - SYS_PTRACE
    command:
    - --node-name=node3
    - --apiservers=https://apiserver1:6444,https://apiserver2:6444
    - --listen=0.0.0.0:10250
    - --state-dir=${BALSA_STATE:-/var/lib/balsa}/nodes/node3
    - --shared-dir=${BALSA_STATE:-/var/lib/balsa}/shared
    - --cluster=balsa
    - --holder=balsa-node3-net
    - --runtime=docker
    - --cgroup-root=/host/cgroup
    - --cni-bin=/opt/cni/bin
    - --cluster-cidr=10.244.0.0/16
    - --eviction-hard=memory.available<100Mi,nodefs.available<1Gi,nodefs.inodesFree<1%,imagefs.available<1Gi,imagefs.inodesFree<1%
    - --image-gc-high-threshold=100
    - --shutdown-grace-period=30s
    - --shutdown-grace-period-critical-pods=10s
    - --observer=https://observer:10261
    - --tls-ca=/pki/ca.crt
    - --tls-cert=/pki/tls.crt
    - --tls-key=/pki/tls.key
    - --docker-socket=/host/root/run/docker.sock
    container_name: balsa-node3
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: node3
    image: balsa/nodeagent:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    network_mode: none
    pid: host
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    - apparmor=unconfined
    volumes:
    - /sys/fs/cgroup:/host/cgroup
    - /:/host/root
    - ${BALSA_STATE:-/var/lib/balsa}/nodes/node3:${BALSA_STATE:-/var/lib/balsa}/nodes/node3
    - ${BALSA_STATE:-/var/lib/balsa}/shared:${BALSA_STATE:-/var/lib/balsa}/shared
    - ${BALSA_STATE:-/var/lib/balsa}/pki/node3:/pki:ro
  node3-net:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: pause
    container_name: balsa-node3-net
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: node3
    image: balsa/pause:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
      cluster:
        aliases:
        - node3
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    sysctls:
      net.ipv4.conf.all.route_localnet: "1"
      net.ipv4.ip_forward: "1"
  observer:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: observer
    command:
    - --store-endpoints=https://store1:2379,https://store2:2379,https://store3:2379
    - --data-dir=/data
    - --listen=0.0.0.0:10262
    - --listen-grpc=0.0.0.0:10261
    - --tls-ca=/pki/ca.crt
    - --tls-cert=/pki/tls.crt
    - --tls-key=/pki/tls.key
    container_name: balsa-observer
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: observer
    image: balsa/observer:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    ports:
    - "127.0.0.1:10261:10261"
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-/var/lib/balsa}/pki/observer:/pki:ro
    - ${BALSA_STATE:-/var/lib/balsa}/data/observer:/data
  scheduler1:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: scheduler
    command:
    - --name=scheduler1
    - --apiservers=https://apiserver1:6444,https://apiserver2:6444
    - --listen=0.0.0.0:10259
    - --listen-grpc=0.0.0.0:10260
    - --observer=https://observer:10261
    - --tls-ca=/pki/ca.crt
    - --tls-cert=/pki/tls.crt
    - --tls-key=/pki/tls.key
    container_name: balsa-scheduler1
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: scheduler1
    image: balsa/scheduler:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    ports:
    - "127.0.0.1:10260:10260"
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-/var/lib/balsa}/pki/scheduler1:/pki:ro
  scheduler2:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: scheduler
    command:
    - --name=scheduler2
    - --apiservers=https://apiserver1:6444,https://apiserver2:6444
    - --listen=0.0.0.0:10259
    - --listen-grpc=0.0.0.0:10260
    - --observer=https://observer:10261
    - --tls-ca=/pki/ca.crt
    - --tls-cert=/pki/tls.crt
    - --tls-key=/pki/tls.key
    container_name: balsa-scheduler2
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: scheduler2
    image: balsa/scheduler:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    ports:
    - "127.0.0.1:20260:10260"
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-/var/lib/balsa}/pki/scheduler2:/pki:ro
  store1:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: store
    command:
    - --name=store1
    - --data-dir=/data
    - --listen-client=0.0.0.0:2379
    - --listen-peer=0.0.0.0:2380
    - --listen-metrics=0.0.0.0:2381
    - --advertise-client=https://store1:2379
    - --advertise-peer=https://store1:2380
    - --initial-cluster=store1=https://store1:2380,store2=https://store2:2380,store3=https://store3:2380
    - --observer=https://observer:10261
    - --tls-ca=/pki/ca.crt
    - --tls-cert=/pki/tls.crt
    - --tls-key=/pki/tls.key
    container_name: balsa-store1
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: store1
    image: balsa/store:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    ports:
    - "127.0.0.1:2379:2379"
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-/var/lib/balsa}/pki/store1:/pki:ro
    - ${BALSA_STATE:-/var/lib/balsa}/data/store1:/data
  store2:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: store
    command:
    - --name=store2
    - --data-dir=/data
    - --listen-client=0.0.0.0:2379
    - --listen-peer=0.0.0.0:2380
    - --listen-metrics=0.0.0.0:2381
    - --advertise-client=https://store2:2379
    - --advertise-peer=https://store2:2380
    - --initial-cluster=store1=https://store1:2380,store2=https://store2:2380,store3=https://store3:2380
    - --observer=https://observer:10261
    - --tls-ca=/pki/ca.crt
    - --tls-cert=/pki/tls.crt
    - --tls-key=/pki/tls.key
    container_name: balsa-store2
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: store2
    image: balsa/store:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    ports:
    - "127.0.0.1:22379:2379"
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-/var/lib/balsa}/pki/store2:/pki:ro
    - ${BALSA_STATE:-/var/lib/balsa}/data/store2:/data
  store3:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: store
    command:
    - --name=store3
    - --data-dir=/data
    - --listen-client=0.0.0.0:2379
    - --listen-peer=0.0.0.0:2380
    - --listen-metrics=0.0.0.0:2381
    - --advertise-client=https://store3:2379
    - --advertise-peer=https://store3:2380
    - --initial-cluster=store1=https://store1:2380,store2=https://store2:2380,store3=https://store3:2380
    - --observer=https://observer:10261
    - --tls-ca=/pki/ca.crt
    - --tls-cert=/pki/tls.crt
    - --tls-key=/pki/tls.key
    container_name: balsa-store3
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: store3
    image: balsa/store:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-/var/lib/balsa}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    ports:
    - "127.0.0.1:32379:2379"
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-/var/lib/balsa}/pki/store3:/pki:ro
    - ${BALSA_STATE:-/var/lib/balsa}/data/store3:/data
