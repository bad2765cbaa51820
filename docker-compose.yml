# A Holdfast cluster on one machine: four storage nodes and one front node without drives. Every
# node serves S3.
#
#   scripts/compose/env               # run once: writes root credentials and the cluster secret to .env
#   docker-compose up -d              # or: docker compose up -d
#   docker cp "$(docker-compose ps -q front)":/data/certs/ca.pem .
#   aws --endpoint-url https://127.0.0.1:9000 --ca-bundle ca.pem s3 mb s3://first
#
# The cluster uses 2+2 erasure coding, so reads and writes survive the loss of any one node. In
# production, run each node on a separate machine.

x-node: &node
  # Only n1 builds the image, because concurrent builds of the same tag fail.
  image: holdfast
  pull_policy: never
  command: server
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  stop_grace_period: 60s
  healthcheck:
    test: [CMD, /holdfast, health, ready]
    interval: 5s
    timeout: 6s
    start_period: 60s

x-environment: &environment
  HOLDFAST_ROOT_USER: "${HOLDFAST_ROOT_USER:?not set: first run scripts/compose/env}"
  HOLDFAST_ROOT_PASSWORD: "${HOLDFAST_ROOT_PASSWORD:?not set: first run scripts/compose/env}"
  HOLDFAST_CLUSTER_SECRET: "${HOLDFAST_CLUSTER_SECRET:?not set: first run scripts/compose/env}"
  HOLDFAST_JOIN: n1,n2,n3,n4
  HOLDFAST_CERTS_DIR: /data/certs
  HOLDFAST_CONSOLE: "true" # at https://127.0.0.1:9000/-/console/

x-storage: &storage
  <<: *environment
  HOLDFAST_EXPECT: "4"
  HOLDFAST_DATA: /data/drive1

services:
  n1:
    <<: *node
    build: .
    hostname: n1
    environment: {<<: *storage, HOLDFAST_ADVERTISE: n1}
    volumes: ["n1:/data"]
    ports: ["127.0.0.1:9011:9000"]
  n2:
    <<: *node
    depends_on: [n1]
    hostname: n2
    environment: {<<: *storage, HOLDFAST_ADVERTISE: n2}
    volumes: ["n2:/data"]
    ports: ["127.0.0.1:9012:9000"]
  n3:
    <<: *node
    depends_on: [n1]
    hostname: n3
    environment: {<<: *storage, HOLDFAST_ADVERTISE: n3}
    volumes: ["n3:/data"]
    ports: ["127.0.0.1:9013:9000"]
  n4:
    <<: *node
    depends_on: [n1]
    hostname: n4
    environment: {<<: *storage, HOLDFAST_ADVERTISE: n4}
    volumes: ["n4:/data"]
    ports: ["127.0.0.1:9014:9000"]
  front:
    <<: *node
    depends_on: [n1]
    hostname: front
    environment: {<<: *environment, HOLDFAST_ADVERTISE: front}
    ports: ["127.0.0.1:9000:9000"]

volumes:
  n1:
  n2:
  n3:
  n4:
