# Generated additions to compose.yaml that need Compose 2.20: an attached `up` leaves out the processes' logs,
# `restart` keeps an order, and `up --build` also builds the image of `docker compose run balsa`.
services:
  apiserver1:
    attach: false
  apiserver2:
    attach: false
  balancer:
    attach: false
  busybox:
    attach: false
  controllers1:
    attach: false
  controllers2:
    attach: false
  door:
    attach: false
  ingress:
    attach: false
  node1:
    attach: false
    depends_on:
      pods:
        condition: service_started
        restart: true
  node1-net:
    attach: false
  node2:
    attach: false
    depends_on:
      pods:
        condition: service_started
        restart: true
  node2-net:
    attach: false
  node3:
    attach: false
    depends_on:
      pods:
        condition: service_started
        restart: true
  node3-net:
    attach: false
  observer:
    attach: false
  page:
    attach: false
  ready:
    depends_on:
      apiserver1:
        condition: service_started
        restart: true
  scheduler1:
    attach: false
  scheduler2:
    attach: false
  store1:
    attach: false
  store2:
    attach: false
  store3:
    attach: false
  toolbox:
    build:
      args:
      - RUST=${BALSA_RUST:-rust:1.100-trixie}
      - DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}
      context: ".."
      dockerfile: deploy/Dockerfile
      tags:
      - balsa/cli:1
      target: cli
    deploy:
      replicas: 0
    image: balsa/toolbox:1
    network_mode: none
    pull_policy: never
