# Three members on one machine, each in a container of its own. See docs/operation/self-hosting.md.
#
#   PEER_SECRET=$(openssl rand -hex 32) docker compose up --detach --wait
#   curl http://127.0.0.1:2379/v3/kv/put -d '{"key":"Zm9v","value":"YmFy"}'
name: edgetcd

x-service: &service
  image: edgetcd
  build: .
  # Reaps what is left of processes, and passes signals on.
  init: true
  restart: unless-stopped
  stop_grace_period: 15s
  healthcheck:
    test:
      - CMD
      - node
      - --eval
      - "fetch('http://127.0.0.1:2379/health').then(({ ok }) => process.exit(ok ? 0 : 1))"
    interval: 5s
    timeout: 5s
    retries: 3
    start_period: 30s

x-member: &member
  <<: *service
  command: npm run member

x-environment: &environment
  ETCD_DATA_DIR: /var/lib/edgetcd
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_INITIAL_CLUSTER: m1=http://m1:2380,m2=http://m2:2380,m3=http://m3:2380
  # Of a first start: existing, for a member that takes the place of one that lost its data.
  ETCD_INITIAL_CLUSTER_STATE: ${ETCD_INITIAL_CLUSTER_STATE:-new}
  ETCD_INITIAL_CLUSTER_TOKEN: edgetcd-compose
  # What the members show each other. Keep it, in a file .env for instance.
  PEER_SECRET: ${PEER_SECRET:?set PEER_SECRET to a long random text, and keep it}
  # Ports are published on loopback only. Whoever publishes them elsewhere closes the cluster to
  # strangers: ALLOW_NONE_AUTHENTICATION=no, and a password for root.
  ALLOW_NONE_AUTHENTICATION: ${ALLOW_NONE_AUTHENTICATION:-yes}
  ETCD_ROOT_PASSWORD: ${ETCD_ROOT_PASSWORD:-}

services:
  m1:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: m1
      ETCD_ADVERTISE_CLIENT_URLS: http://m1:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://m1:2380
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["m1:/var/lib/edgetcd"]

  m2:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: m2
      ETCD_ADVERTISE_CLIENT_URLS: http://m2:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://m2:2380
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["m2:/var/lib/edgetcd"]

  m3:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: m3
      ETCD_ADVERTISE_CLIENT_URLS: http://m3:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://m3:2380
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["m3:/var/lib/edgetcd"]

  # One address for all of them: docker compose --profile proxy up --detach
  proxy:
    <<: *service
    profiles: [proxy]
    command: npm run proxy
    environment:
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
      ETCD_ENDPOINTS: http://m1:2379,http://m2:2379,http://m3:2379
    ports: ["127.0.0.1:8379:2379"]

volumes:
  m1:
  m2:
  m3:
