# Provides a Docker daemon to a bash script, which sources this file, defines three functions and
# calls main:
#
#   outside   prepares the test on the host, exports a temporary directory as HOLDFAST_DIR, and calls
#             with_docker
#   within    runs the test
#   down      cleans up on exit, and calls stop_daemon

# Use the daemon's built-in builder, which needs no client plugin.
export COMPOSE_DOCKER_CLI_BUILD=0 DOCKER_BUILDKIT=0

# install_missing installs Docker and docker-compose from Debian if they are missing.
install_missing() {
  local missing=()
  command -v dockerd >/dev/null || docker info >/dev/null 2>&1 || missing+=(docker.io iptables)
  command -v docker-compose >/dev/null || missing+=(docker-compose)
  command -v ip >/dev/null || missing+=(iproute2)
  [ ${#missing[@]} = 0 ] || install_packages "${missing[@]}"
}

install_packages() {
  apt-get -qq update
  DEBIAN_FRONTEND=noninteractive apt-get -qq install --no-install-recommends --yes "$@" >/dev/null
}

# with_docker calls within. If no daemon is running, it restarts the script in new namespaces.
with_docker() {
  if docker info >/dev/null 2>&1; then
    within "$@"
  else
    unshare --net --mount --pid --fork --kill-child --mount-proc "$0" --within "$@"
  fi
}

# daemon starts Docker in the current namespaces.
daemon() {
  mount --make-rprivate /
  mount -t tmpfs tmpfs /run
  ip link set lo up
  export DOCKER_HOST=unix:///run/docker.sock DOCKER_CONFIG=$HOLDFAST_DIR/config
  dockerd --data-root "$HOLDFAST_DIR/docker" --host "$DOCKER_HOST" >"$HOLDFAST_DIR/dockerd.log" 2>&1 &
  daemon=$!
  for _ in $(seq 300); do
    if docker info >/dev/null 2>&1; then
      return 0
    fi
    kill -0 "$daemon" 2>/dev/null || break
    sleep 0.2
  done
  tail -n 20 "$HOLDFAST_DIR/dockerd.log" >&2
  echo "the Docker daemon failed to start" >&2
  return 1
}

# stop_daemon stops the daemon if this run started it.
stop_daemon() {
  if [ -n "${daemon:-}" ]; then
    kill "$daemon" 2>/dev/null || true
    wait "$daemon" 2>/dev/null || true
  fi
}

main() {
  if [ "${1:-}" = --within ]; then
    shift
    trap down EXIT
    daemon
    within "$@"
  elif [ "$(id -u)" != 0 ]; then
    exec sudo --preserve-env=PATH,HOME,GOFLAGS,GOPROXY,HOLDFAST_CACHE "$0" "$@"
  else
    outside "$@"
  fi
}
