# A Holdfast cluster on one machine: four storage nodes and one front node without drives. Every
# node serves S3.
#
#   docker compose up -d --wait
#   docker compose logs setup         # shows how to connect
#
# The first start generates root credentials and a cluster secret in the volume "secrets". Values in
# an .env file take precedence; scripts/compose/env writes such a file.
#
# The cluster uses 2+2 erasure coding, so reads and writes survive the loss of any one node. In
# production, run each node on a separate machine.

x-container: &container
  # Only setup builds the image, because concurrent builds of the same tag fail.
  image: holdfast
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *container
  command: server
  depends_on:
    setup: {condition: service_completed_successfully}
  restart: unless-stopped
  stop_grace_period: 60s
  # Enable this if "admin status" reports a low open file limit. It is off because a container does
  # not start if Docker may not grant the value. vm.max_map_count can only be set on the host.
  #ulimits: {nofile: 1048576}
  healthcheck:
    test: [CMD, /holdfast, health, ready]
    interval: 5s
    timeout: 6s
    start_period: 60s

x-secrets: &secrets
  HOLDFAST_ROOT_USER: "${HOLDFAST_ROOT_USER:-}"
  HOLDFAST_ROOT_PASSWORD: "${HOLDFAST_ROOT_PASSWORD:-}"
  HOLDFAST_CLUSTER_SECRET: "${HOLDFAST_CLUSTER_SECRET:-}"

x-environment: &environment
  <<: *secrets
  HOLDFAST_SECRETS_DIR: /secrets
  HOLDFAST_BUCKETS: "${HOLDFAST_BUCKETS-demo}"
  HOLDFAST_CA: /data/certs/ca.pem # for: docker compose exec front /holdfast admin status
  HOLDFAST_JOIN: n1,n2,n3,n4
  HOLDFAST_CERTS_DIR: /data/certs
  HOLDFAST_CONSOLE: "true" # at https://127.0.0.1:9000/-/console/

x-storage: &storage
  <<: *environment
  HOLDFAST_EXPECT: "4"
  HOLDFAST_DATA: /data/drive1

services:
  setup:
    <<: *container
    build: .
    command: compose setup --secrets-dir /data
    environment: *secrets
    network_mode: none
    healthcheck: {disable: true}
    # The volume inherits the unprivileged owner of /data in the image.
    volumes: ["secrets:/data"]
  n1:
    <<: *node
    hostname: n1
    environment: {<<: *storage, HOLDFAST_ADVERTISE: n1}
    volumes: ["n1:/data", "secrets:/secrets:ro"]
    ports: ["127.0.0.1:9011:9000"]
  n2:
    <<: *node
    hostname: n2
    environment: {<<: *storage, HOLDFAST_ADVERTISE: n2}
    volumes: ["n2:/data", "secrets:/secrets:ro"]
    ports: ["127.0.0.1:9012:9000"]
  n3:
    <<: *node
    hostname: n3
    environment: {<<: *storage, HOLDFAST_ADVERTISE: n3}
    volumes: ["n3:/data", "secrets:/secrets:ro"]
    ports: ["127.0.0.1:9013:9000"]
  n4:
    <<: *node
    hostname: n4
    environment: {<<: *storage, HOLDFAST_ADVERTISE: n4}
    volumes: ["n4:/data", "secrets:/secrets:ro"]
    ports: ["127.0.0.1:9014:9000"]
  front:
    <<: *node
    hostname: front
    environment: {<<: *environment, HOLDFAST_ADVERTISE: front}
    volumes: ["secrets:/secrets:ro"]
    ports: ["127.0.0.1:9000:9000"]

volumes:
  secrets:
  n1:
  n2:
  n3:
  n4:
