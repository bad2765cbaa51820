#!/bin/sh
# Runs before removal and upgrade. dpkg passes "remove" or "upgrade"; rpm passes the number of
# remaining versions. An upgrade leaves the server running, because nodes must be restarted one at a
# time.
set -eu
case "${1:-}" in
remove | 0)
  if [ -d /run/systemd/system ]; then
    systemctl --quiet disable --now holdfast
  fi
  ;;
esac
