# Three nodes on one Docker engine. CONCLAVE_KEYS names the directory with the three files of "conclave keys make".
name: conclave-compose

x-settings: &settings
  CONCLAVE_FOUNDERS: node-1,node-2,node-3
  CONCLAVE_JOIN: node-1,node-2,node-3
  CONCLAVE_NETWORK_KEY_FILE: /run/secrets/network-key
  CONCLAVE_JOIN_KEY_FILE: /run/secrets/join-key
  CONCLAVE_TOKEN_PUBLIC_KEY_FILE: /run/secrets/token-public
  # Keeps the API plain, and has to agree with the ports below. expose.yaml opens them to other machines.
  CONCLAVE_ADMIN_PUBLISHED_ON: 127.0.0.1
  # The restart policy would start a node with wrong settings again and again.
  CONCLAVE_ON_FAILURE: hold

x-node: &node
  image: ${CONCLAVE_IMAGE:-conclave:local}
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 15s
  init: true
  read_only: true
  tmpfs: ["/tmp:size=64m,mode=1777"]
  cap_drop: [ALL]
  security_opt: [no-new-privileges]
  secrets: [network-key, join-key, token-public]
  logging: { driver: json-file, options: { max-size: 10m, max-file: "2" } }

services:
  node-1:
    <<: *node
    hostname: node-1
    environment: { <<: *settings, CONCLAVE_ANNOUNCE: /dns4/node-1/tcp/7000, CONCLAVE_ADMIN_URL: "http://127.0.0.1:8000" }
    ports: ["127.0.0.1:8000:8000"]
    volumes: [node-1:/data]
  node-2:
    <<: *node
    hostname: node-2
    environment: { <<: *settings, CONCLAVE_ANNOUNCE: /dns4/node-2/tcp/7000, CONCLAVE_ADMIN_URL: "http://127.0.0.1:8001" }
    ports: ["127.0.0.1:8001:8000"]
    volumes: [node-2:/data]
  node-3:
    <<: *node
    hostname: node-3
    environment: { <<: *settings, CONCLAVE_ANNOUNCE: /dns4/node-3/tcp/7000, CONCLAVE_ADMIN_URL: "http://127.0.0.1:8002" }
    ports: ["127.0.0.1:8002:8000"]
    volumes: [node-3:/data]

secrets:
  network-key:
    file: ${CONCLAVE_KEYS:?name the directory with the keys}/network.key
  join-key:
    file: ${CONCLAVE_KEYS:?name the directory with the keys}/join.key
  token-public:
    file: ${CONCLAVE_KEYS:?name the directory with the keys}/token-public.pem

volumes:
  node-1:
  node-2:
  node-3:
