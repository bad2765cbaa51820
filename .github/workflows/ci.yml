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
      # The fault tests need network namespaces and loop devices. --init reaps the processes that
      # they kill.
      options: --privileged --init
      volumes:
        # The tests' drives need a real file system, not the container's overlay.
        - /tmp
        # New loop devices appear only in the host's /dev.
        - /dev:/dev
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
      - uses: mamba-org/setup-micromamba@v2 # scripts/conda installs minio and mc with it
        with:
          init-shell: none
      - run: .ci/run
