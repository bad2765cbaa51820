name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    container:
      # .ci/run installs Debian packages. Ubuntu has no firefox-esr, and its chromium is a snap.
      image: buildpack-deps:bookworm
      # The fault tests need network namespaces, loop devices and a Docker daemon. --init reaps the
      # processes that they kill.
      options: --privileged --init
      volumes:
        # Docker cannot keep its data on the overlay file system of a container.
        - /tmp
        # New loop devices appear only in the host's /dev.
        - /dev:/dev
    env:
      # The runner mounts its own Docker socket, but ports published there are not reachable from
      # this container. Without a daemon at this address, scripts/compose/run starts a private one.
      DOCKER_HOST: unix:///run/no-docker.sock
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
          persist-credentials: false
      - name: Prepare the container for root
        # The runner's user owns the checkout and the home directory. Git and Firefox reject that.
        run: |
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
          chown root "$HOME"
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: .ci/run
