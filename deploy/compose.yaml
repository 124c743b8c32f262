# A Balsa cluster on one machine. It is generated; docs/guides/COMPOSE.md says how to use that of a clone or a release, and what the variables mean.
networks:
  cluster:
    ipam:
      config:
      - subnet: ${BALSA_NODE_CIDR:-172.16.213.0/24}
    labels:
      balsa.project: balsa
    name: balsa_cluster
services:
  apiserver1:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1.100-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: apiserver
    command:
    - --name=apiserver1
    - --store-endpoints=https://store1:2379,https://store2:2379,https://store3:2379
    - --listen=0.0.0.0:6443
    - --listen-grpc=0.0.0.0:6444
    - --service-account-key=/state/pki/apiserver1/sa.key
    - --service-cidr=10.96.0.0/16
    - --anonymous-auth=true
    - --observer=https://observer:10261
    - --tls-ca=/state/pki/apiserver1/ca.crt
    - --tls-cert=/state/pki/apiserver1/tls.crt
    - --tls-key=/state/pki/apiserver1/tls.key
    - --pod-network
    container_name: balsa-apiserver1
    depends_on:
      certificates:
        condition: service_completed_successfully
      store1:
        condition: service_started
      store2:
        condition: service_started
      store3:
        condition: service_started
    hostname: apiserver1
    image: balsa/apiserver:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-state}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    ports:
    - 127.0.0.1:${BALSA_API_PORT:-6443}:6443
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-state}:/state:ro
  apiserver2:
    command:
    - --name=apiserver2
    - --store-endpoints=https://store1:2379,https://store2:2379,https://store3:2379
    - --listen=0.0.0.0:6443
    - --listen-grpc=0.0.0.0:6444
    - --service-account-key=/state/pki/apiserver2/sa.key
    - --service-cidr=10.96.0.0/16
    - --anonymous-auth=true
    - --observer=https://observer:10261
    - --tls-ca=/state/pki/apiserver2/ca.crt
    - --tls-cert=/state/pki/apiserver2/tls.crt
    - --tls-key=/state/pki/apiserver2/tls.key
    - --pod-network
    container_name: balsa-apiserver2
    depends_on:
      certificates:
        condition: service_completed_successfully
      store1:
        condition: service_started
      store2:
        condition: service_started
      store3:
        condition: service_started
    hostname: apiserver2
    image: balsa/apiserver:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-state}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    ports:
    - 127.0.0.1:${BALSA_API2_PORT:-16443}:6443
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-state}:/state:ro
  balancer:
    cap_add:
    - DAC_OVERRIDE
    - NET_BIND_SERVICE
    cap_drop:
    - ALL
    command:
    - balance
    - --listen=0.0.0.0:6443
    - --servers=apiserver1:6443,apiserver2:6443
    - --tls-ca=/state/pki/balancer/ca.crt
    - --tls-cert=/state/pki/balancer/tls.crt
    - --tls-key=/state/pki/balancer/tls.key
    container_name: balsa-balancer
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: balancer
    image: balsa/apiserver:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-state}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    ports:
    - 127.0.0.1:${BALSA_API_BALANCER_PORT:-6442}:6443
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-state}:/state:ro
  balsa:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1.100-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: cli
    cap_add:
    - NET_ADMIN
    - NET_RAW
    - SYS_ADMIN
    - SYS_PTRACE
    - SYS_NICE
    - MKNOD
    - SYS_CHROOT
    entrypoint:
    - /balsa
    - toolbox
    - --source=${BALSA_STATE:-state}
    - --
    environment:
      BALSA_CLUSTER: balsa
    image: balsa/cli:1
    network_mode: none
    pid: host
    profiles:
    - cli
    pull_policy: never
    security_opt:
    - label=disable
    - apparmor=unconfined
    volumes:
    - ${BALSA_HOST_ROOT:-/dev/null}:/host/root
    - ${BALSA_STATE:-state}:/state
    - ..:/clone
    working_dir: /clone
  busybox:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1.100-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: busybox
    command:
    - 'true'
    container_name: balsa-busybox
    depends_on:
      certificates:
        condition: service_completed_successfully
    image: balsa/busybox:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-state}
    network_mode: none
    pull_policy: never
  certificates:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1.100-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: nodeagent
    cap_add:
    - NET_ADMIN
    - NET_RAW
    - SYS_ADMIN
    - SYS_PTRACE
    - SYS_NICE
    - MKNOD
    - SYS_CHROOT
    command:
    - --cluster=balsa
    - --api-port=${BALSA_API_PORT:-6443}
    - --api-balancer-port=${BALSA_API_BALANCER_PORT:-6442}
    - --store-port=${BALSA_STORE_PORT:-2379}
    - --http-port=${BALSA_HTTP_PORT:-8080}
    - --https-port=${BALSA_HTTPS_PORT:-8443}
    - --page-port=${BALSA_PAGE_PORT:-10270}
    - --node-cidr=${BALSA_NODE_CIDR:-172.16.213.0/24}
    - --state=/state
    - --source=${BALSA_STATE:-state}
    - --kubeconfig=/clone/.balsa/kubeconfig
    container_name: balsa-certificates
    entrypoint:
    - /balsa
    - certificates
    environment:
      BALSA_PUBLISHED: apiserver2=${BALSA_API2_PORT:-16443},store2=${BALSA_STORE2_PORT:-22379},store3=${BALSA_STORE3_PORT:-32379},scheduler1=${BALSA_SCHEDULER_PORT:-10260},scheduler2=${BALSA_SCHEDULER2_PORT:-20260},observer=${BALSA_OBSERVER_PORT:-10261}
    image: balsa/nodeagent:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-state}
    network_mode: none
    pid: host
    pull_policy: never
    security_opt:
    - label=disable
    - apparmor=unconfined
    volumes:
    - ${BALSA_HOST_ROOT:-/dev/null}:/host/root
    - ${BALSA_STATE:-state}:/state
    - ..:/clone
  controllers1:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1.100-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: controllers
    command:
    - --name=controllers1
    - --apiservers=https://apiserver1:6444,https://apiserver2:6444
    - --listen=0.0.0.0:10257
    - --cluster-cidr=10.244.0.0/16
    - --cluster-signing-cert-file=/state/pki/controllers1/ca.crt
    - --cluster-signing-key-file=/state/pki/controllers1/ca.key
    - --observer=https://observer:10261
    - --tls-ca=/state/pki/controllers1/ca.crt
    - --tls-cert=/state/pki/controllers1/tls.crt
    - --tls-key=/state/pki/controllers1/tls.key
    container_name: balsa-controllers1
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: controllers1
    image: balsa/controllers:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-state}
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
    - ${BALSA_STATE:-state}:/state:ro
  controllers2:
    command:
    - --name=controllers2
    - --apiservers=https://apiserver1:6444,https://apiserver2:6444
    - --listen=0.0.0.0:10257
    - --cluster-cidr=10.244.0.0/16
    - --cluster-signing-cert-file=/state/pki/controllers2/ca.crt
    - --cluster-signing-key-file=/state/pki/controllers2/ca.key
    - --observer=https://observer:10261
    - --tls-ca=/state/pki/controllers2/ca.crt
    - --tls-cert=/state/pki/controllers2/tls.crt
    - --tls-key=/state/pki/controllers2/tls.key
    container_name: balsa-controllers2
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: controllers2
    image: balsa/controllers:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-state}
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
    - ${BALSA_STATE:-state}:/state:ro
  door:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1.100-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: door
    cap_add:
    - SYS_PTRACE
    - NET_ADMIN
    - DAC_OVERRIDE
    - NET_BIND_SERVICE
    cap_drop:
    - ALL
    command:
    - --apiservers=https://apiserver1:6444,https://apiserver2:6444
    - --cluster=balsa
    - --cluster-cidr=10.244.0.0/16
    - --http-port=${BALSA_HTTP_PORT:-8080}
    - --https-port=${BALSA_HTTPS_PORT:-8443}
    - --tls-ca=/state/pki/door/ca.crt
    - --tls-cert=/state/pki/door/tls.crt
    - --tls-key=/state/pki/door/tls.key
    container_name: balsa-door
    depends_on:
      busybox:
        condition: service_completed_successfully
      certificates:
        condition: service_completed_successfully
      ingress:
        condition: service_completed_successfully
      ready:
        condition: service_completed_successfully
    hostname: door
    image: balsa/door:1
    labels:
      balsa.project: balsa
      balsa.root: ${BALSA_HOST_ROOT:-/dev/null}
      balsa.state: ${BALSA_STATE:-state}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    pid: host
    ports:
    - 127.0.0.1:${BALSA_HTTP_PORT:-8080}:${BALSA_HTTP_PORT:-8080}
    - 127.0.0.1:${BALSA_HTTPS_PORT:-8443}:${BALSA_HTTPS_PORT:-8443}
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    - apparmor=unconfined
    volumes:
    - ${BALSA_STATE:-state}:/state:ro
    - ${BALSA_HOST_ROOT:-/dev/null}:/host/root:ro
  ingress:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1.100-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: ingress
    command:
    - --version
    container_name: balsa-ingress
    depends_on:
      certificates:
        condition: service_completed_successfully
    image: balsa/ingress:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-state}
    network_mode: none
    pull_policy: never
  node1:
    cap_add:
    - NET_ADMIN
    - NET_RAW
    - SYS_ADMIN
    - SYS_PTRACE
    - SYS_NICE
    - MKNOD
    - SYS_CHROOT
    command:
    - --node-name=node1
    - --apiservers=https://apiserver1:6444,https://apiserver2:6444
    - --listen=0.0.0.0:10250
    - --state-mount=/state
    - --state-dir=/state/nodes/node1
    - --shared-dir=/state/shared
    - --cluster=balsa
    - --holder=balsa-node1-net
    - --runtime=docker
    - --cni-bin=/opt/cni/bin
    - --cluster-cidr=10.244.0.0/16
    - --service-cidr=10.96.0.0/16
    - --announce-load-balancers
    - --eviction-hard=memory.available<100Mi,nodefs.available<1Gi,nodefs.inodesFree<1%,imagefs.available<1Gi,imagefs.inodesFree<1%
    - --image-gc-high-threshold=100
    - --shutdown-grace-period=30s
    - --shutdown-grace-period-critical-pods=10s
    - --observer=https://observer:10261
    - --tls-ca=/state/pki/node1/ca.crt
    - --tls-cert=/state/pki/node1/tls.crt
    - --tls-key=/state/pki/node1/tls.key
    - --docker-socket=auto
    - --routed-apiservers=balsa-apiserver1,balsa-apiserver2
    container_name: balsa-node1
    depends_on:
      certificates:
        condition: service_completed_successfully
      pods:
        condition: service_started
    extra_hosts:
    - host.balsa.internal:host-gateway
    hostname: node1
    image: balsa/nodeagent:1
    labels:
      balsa.project: balsa
      balsa.root: ${BALSA_HOST_ROOT:-/dev/null}
      balsa.state: ${BALSA_STATE:-state}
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
    - ${BALSA_STATE:-state}:/state
    - ${BALSA_HOST_ROOT:-/dev/null}:/host/root
  node1-net:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1.100-trixie}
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
      balsa.state: ${BALSA_STATE:-state}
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
    cap_add:
    - NET_ADMIN
    - NET_RAW
    - SYS_ADMIN
    - SYS_PTRACE
    - SYS_NICE
    - MKNOD
    - SYS_CHROOT
    command:
    - --node-name=node2
    - --apiservers=https://apiserver1:6444,https://apiserver2:6444
    - --listen=0.0.0.0:10250
    - --state-mount=/state
    - --state-dir=/state/nodes/node2
    - --shared-dir=/state/shared
    - --cluster=balsa
    - --holder=balsa-node2-net
    - --runtime=docker
    - --cni-bin=/opt/cni/bin
    - --cluster-cidr=10.244.0.0/16
    - --service-cidr=10.96.0.0/16
    - --announce-load-balancers
    - --eviction-hard=memory.available<100Mi,nodefs.available<1Gi,nodefs.inodesFree<1%,imagefs.available<1Gi,imagefs.inodesFree<1%
    - --image-gc-high-threshold=100
    - --shutdown-grace-period=30s
    - --shutdown-grace-period-critical-pods=10s
    - --observer=https://observer:10261
    - --tls-ca=/state/pki/node2/ca.crt
    - --tls-cert=/state/pki/node2/tls.crt
    - --tls-key=/state/pki/node2/tls.key
    - --docker-socket=auto
    - --routed-apiservers=balsa-apiserver1,balsa-apiserver2
    container_name: balsa-node2
    depends_on:
      certificates:
        condition: service_completed_successfully
      pods:
        condition: service_started
    extra_hosts:
    - host.balsa.internal:host-gateway
    hostname: node2
    image: balsa/nodeagent:1
    labels:
      balsa.project: balsa
      balsa.root: ${BALSA_HOST_ROOT:-/dev/null}
      balsa.state: ${BALSA_STATE:-state}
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
    - ${BALSA_STATE:-state}:/state
    - ${BALSA_HOST_ROOT:-/dev/null}:/host/root
  node2-net:
    container_name: balsa-node2-net
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: node2
    image: balsa/pause:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-state}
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
    cap_add:
    - NET_ADMIN
    - NET_RAW
    - SYS_ADMIN
    - SYS_PTRACE
    - SYS_NICE
    - MKNOD
    - SYS_CHROOT
    command:
    - --node-name=node3
    - --apiservers=https://apiserver1:6444,https://apiserver2:6444
    - --listen=0.0.0.0:10250
    - --state-mount=/state
    - --state-dir=/state/nodes/node3
    - --shared-dir=/state/shared
    - --cluster=balsa
    - --holder=balsa-node3-net
    - --runtime=docker
    - --cni-bin=/opt/cni/bin
    - --cluster-cidr=10.244.0.0/16
    - --service-cidr=10.96.0.0/16
    - --announce-load-balancers
    - --eviction-hard=memory.available<100Mi,nodefs.available<1Gi,nodefs.inodesFree<1%,imagefs.available<1Gi,imagefs.inodesFree<1%
    - --image-gc-high-threshold=100
    - --shutdown-grace-period=30s
    - --shutdown-grace-period-critical-pods=10s
    - --observer=https://observer:10261
    - --tls-ca=/state/pki/node3/ca.crt
    - --tls-cert=/state/pki/node3/tls.crt
    - --tls-key=/state/pki/node3/tls.key
    - --docker-socket=auto
    - --routed-apiservers=balsa-apiserver1,balsa-apiserver2
    container_name: balsa-node3
    depends_on:
      certificates:
        condition: service_completed_successfully
      pods:
        condition: service_started
    extra_hosts:
    - host.balsa.internal:host-gateway
    hostname: node3
    image: balsa/nodeagent:1
    labels:
      balsa.project: balsa
      balsa.root: ${BALSA_HOST_ROOT:-/dev/null}
      balsa.state: ${BALSA_STATE:-state}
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
    - ${BALSA_STATE:-state}:/state
    - ${BALSA_HOST_ROOT:-/dev/null}:/host/root
  node3-net:
    container_name: balsa-node3-net
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: node3
    image: balsa/pause:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-state}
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
      - RUST=${BALSA_RUST:-rust:1.100-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: observer
    command:
    - --store-endpoints=https://store1:2379,https://store2:2379,https://store3:2379
    - --data-dir=/state/data/observer
    - --listen=0.0.0.0:10262
    - --listen-grpc=0.0.0.0:10261
    - --tls-ca=/state/pki/observer/ca.crt
    - --tls-cert=/state/pki/observer/tls.crt
    - --tls-key=/state/pki/observer/tls.key
    container_name: balsa-observer
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: observer
    image: balsa/observer:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-state}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    ports:
    - 127.0.0.1:${BALSA_OBSERVER_PORT:-10261}:10261
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-state}:/state
  page:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1.100-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: page
    cap_add:
    - SYS_PTRACE
    - DAC_OVERRIDE
    - NET_BIND_SERVICE
    cap_drop:
    - ALL
    command:
    - --listen=0.0.0.0:${BALSA_PAGE_PORT:-10270}
    - --token-file=/state/pki/page/token
    - --cluster=balsa
    - --stores=3
    - --apiservers=2
    - --api-port=${BALSA_API_PORT:-6443}
    - --store-port=${BALSA_STORE_PORT:-2379}
    - --tls-ca=/state/pki/page/ca.crt
    - --tls-cert=/state/pki/page/tls.crt
    - --tls-key=/state/pki/page/tls.key
    container_name: balsa-page
    depends_on:
      certificates:
        condition: service_completed_successfully
    environment:
      BALSA_PUBLISHED: apiserver2=${BALSA_API2_PORT:-16443},store2=${BALSA_STORE2_PORT:-22379},store3=${BALSA_STORE3_PORT:-32379},scheduler1=${BALSA_SCHEDULER_PORT:-10260},scheduler2=${BALSA_SCHEDULER2_PORT:-20260},observer=${BALSA_OBSERVER_PORT:-10261}
    hostname: page
    image: balsa/page:1
    labels:
      balsa.project: balsa
      balsa.root: ${BALSA_HOST_ROOT:-/dev/null}
      balsa.state: ${BALSA_STATE:-state}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    pid: host
    ports:
    - 127.0.0.1:${BALSA_PAGE_PORT:-10270}:${BALSA_PAGE_PORT:-10270}
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    - apparmor=unconfined
    volumes:
    - ${BALSA_STATE:-state}:/state:ro
    - ${BALSA_HOST_ROOT:-/dev/null}:/host/root:ro
  pods:
    cap_add:
    - NET_ADMIN
    - NET_RAW
    - SYS_ADMIN
    - SYS_PTRACE
    - SYS_NICE
    - MKNOD
    - SYS_CHROOT
    container_name: balsa-pods
    depends_on:
      apiserver1:
        condition: service_started
      apiserver2:
        condition: service_started
      certificates:
        condition: service_completed_successfully
      node1-net:
        condition: service_started
      node2-net:
        condition: service_started
      node3-net:
        condition: service_started
    entrypoint:
    - /balsa
    - stop-pods
    - --cluster=balsa
    image: balsa/nodeagent:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-state}
    network_mode: none
    pid: host
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    - apparmor=unconfined
    stop_grace_period: 60s
    volumes:
    - ${BALSA_HOST_ROOT:-/dev/null}:/host/root
    - ${BALSA_STATE:-state}:/state:ro
  ready:
    container_name: balsa-ready
    depends_on:
      apiserver1:
        condition: service_started
      balancer:
        condition: service_started
      certificates:
        condition: service_completed_successfully
      node1:
        condition: service_started
      node2:
        condition: service_started
      node3:
        condition: service_started
    entrypoint:
    - /balsa
    - await-ready
    image: balsa/apiserver:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-state}
    network_mode: service:apiserver1
    pull_policy: never
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-state}:/state:ro
  scheduler1:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1.100-trixie}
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
    - --tls-ca=/state/pki/scheduler1/ca.crt
    - --tls-cert=/state/pki/scheduler1/tls.crt
    - --tls-key=/state/pki/scheduler1/tls.key
    container_name: balsa-scheduler1
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: scheduler1
    image: balsa/scheduler:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-state}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    ports:
    - 127.0.0.1:${BALSA_SCHEDULER_PORT:-10260}:10260
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-state}:/state:ro
  scheduler2:
    command:
    - --name=scheduler2
    - --apiservers=https://apiserver1:6444,https://apiserver2:6444
    - --listen=0.0.0.0:10259
    - --listen-grpc=0.0.0.0:10260
    - --observer=https://observer:10261
    - --tls-ca=/state/pki/scheduler2/ca.crt
    - --tls-cert=/state/pki/scheduler2/tls.crt
    - --tls-key=/state/pki/scheduler2/tls.key
    container_name: balsa-scheduler2
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: scheduler2
    image: balsa/scheduler:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-state}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    ports:
    - 127.0.0.1:${BALSA_SCHEDULER2_PORT:-20260}:10260
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-state}:/state:ro
  store1:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1.100-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      target: store
    command:
    - --name=store1
    - --data-dir=/state/data/store1
    - --listen-client=0.0.0.0:2379
    - --listen-peer=0.0.0.0:2380
    - --listen-metrics=0.0.0.0:2381
    - --advertise-client=https://store1:2379
    - --advertise-peer=https://store1:2380
    - --initial-cluster=store1=https://store1:2380,store2=https://store2:2380,store3=https://store3:2380
    - --allowed-clients=system:masters,balsa:stores,balsa:observer,balsa:page
    - --observer=https://observer:10261
    - --tls-ca=/state/pki/store1/ca.crt
    - --tls-cert=/state/pki/store1/tls.crt
    - --tls-key=/state/pki/store1/tls.key
    container_name: balsa-store1
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: store1
    image: balsa/store:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-state}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    ports:
    - 127.0.0.1:${BALSA_STORE_PORT:-2379}:2379
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-state}:/state
  store2:
    command:
    - --name=store2
    - --data-dir=/state/data/store2
    - --listen-client=0.0.0.0:2379
    - --listen-peer=0.0.0.0:2380
    - --listen-metrics=0.0.0.0:2381
    - --advertise-client=https://store2:2379
    - --advertise-peer=https://store2:2380
    - --initial-cluster=store1=https://store1:2380,store2=https://store2:2380,store3=https://store3:2380
    - --allowed-clients=system:masters,balsa:stores,balsa:observer,balsa:page
    - --observer=https://observer:10261
    - --tls-ca=/state/pki/store2/ca.crt
    - --tls-cert=/state/pki/store2/tls.crt
    - --tls-key=/state/pki/store2/tls.key
    container_name: balsa-store2
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: store2
    image: balsa/store:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-state}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    ports:
    - 127.0.0.1:${BALSA_STORE2_PORT:-22379}:2379
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-state}:/state
  store3:
    command:
    - --name=store3
    - --data-dir=/state/data/store3
    - --listen-client=0.0.0.0:2379
    - --listen-peer=0.0.0.0:2380
    - --listen-metrics=0.0.0.0:2381
    - --advertise-client=https://store3:2379
    - --advertise-peer=https://store3:2380
    - --initial-cluster=store1=https://store1:2380,store2=https://store2:2380,store3=https://store3:2380
    - --allowed-clients=system:masters,balsa:stores,balsa:observer,balsa:page
    - --observer=https://observer:10261
    - --tls-ca=/state/pki/store3/ca.crt
    - --tls-cert=/state/pki/store3/tls.crt
    - --tls-key=/state/pki/store3/tls.key
    container_name: balsa-store3
    depends_on:
      certificates:
        condition: service_completed_successfully
    hostname: store3
    image: balsa/store:1
    labels:
      balsa.project: balsa
      balsa.state: ${BALSA_STATE:-state}
    logging:
      driver: json-file
      options:
        max-file: "3"
        max-size: 10m
    networks:
    - cluster
    ports:
    - 127.0.0.1:${BALSA_STORE3_PORT:-32379}:2379
    pull_policy: never
    restart: always
    security_opt:
    - label=disable
    volumes:
    - ${BALSA_STATE:-state}:/state
volumes:
  state:
    labels:
      balsa.project: balsa
    name: balsa_state
