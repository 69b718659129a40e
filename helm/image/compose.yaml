# Three nodes and a router on a laptop:
#   docker compose --file helm/image/compose.yaml up
# SQS is at http://127.0.0.1:9324, the admin port with the console at http://127.0.0.1:9326. Neither checks credentials.
name: hikyaku
# All share one network namespace, because peer and admin ports work without TLS only on loopback.
x-server: &server
  image: hikyaku:0.34.10
  network_mode: service:network
  read_only: true
  restart: unless-stopped
  stop_grace_period: 40s

x-settings: &settings
  HIKYAKU_AUTH_ACCEPT_ANY_CREDENTIALS: "true"
  HIKYAKU_CLUSTER_PEERS: 127.0.0.1:9331,127.0.0.1:9332,127.0.0.1:9333

services:
  # Owns the namespace, so that any server can restart, and forwards the published admin port to the router's.
  network:
    image: alpine/socat:1.8.0.0
    # If this container exited, the servers would stay behind in its old namespace.
    entrypoint: [sh, -c, 'while :; do socat "$$@"; sleep 1; done', sh]
    init: true
    command: TCP4-LISTEN:9327,fork,reuseaddr,nodelay TCP4:127.0.0.1:9326,nodelay
    user: "10001:10001"
    read_only: true
    restart: unless-stopped
    ports: ["127.0.0.1:9324:9324", "127.0.0.1:9326:9327"]
  router:
    <<: *server
    command: server --roles router --listen 0.0.0.0:9324 --admin-listen 127.0.0.1:9326
    environment: *settings
  node-1:
    <<: *server
    command: server --listen 127.0.0.1:9341 --cluster-peer-listen 127.0.0.1:9331 --admin-listen 127.0.0.1:9351
    environment: {<<: *settings, HIKYAKU_ADMIN_ADDRESS: "127.0.0.1:9351"}
    volumes: [node-1:/var/lib/hikyaku]
  node-2:
    <<: *server
    command: server --listen 127.0.0.1:9342 --cluster-peer-listen 127.0.0.1:9332 --admin-listen 127.0.0.1:9352
    environment: {<<: *settings, HIKYAKU_ADMIN_ADDRESS: "127.0.0.1:9352"}
    volumes: [node-2:/var/lib/hikyaku]
  node-3:
    <<: *server
    command: server --listen 127.0.0.1:9343 --cluster-peer-listen 127.0.0.1:9333 --admin-listen 127.0.0.1:9353
    environment: {<<: *settings, HIKYAKU_ADMIN_ADDRESS: "127.0.0.1:9353"}
    volumes: [node-3:/var/lib/hikyaku]

volumes: {node-1: {}, node-2: {}, node-3: {}}
