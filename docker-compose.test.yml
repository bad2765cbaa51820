# Override for machines that cannot pull the Go image. It builds the image from a binary that
# scripts/compose/run compiles on the host and places in HOLDFAST_CONTEXT, along with
# scripts/compose/Dockerfile.
#
#   docker-compose -f docker-compose.yml -f docker-compose.test.yml up

x-node: &node
  image: "holdfast:${HOLDFAST_PROJECT:-test}"

services:
  setup:
    <<: *node
    build:
      context: "${HOLDFAST_CONTEXT:?not set: use scripts/compose/run}"
  n1: *node
  n2: *node
  n3: *node
  n4: *node
  front: *node
