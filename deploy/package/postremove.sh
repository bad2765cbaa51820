#!/bin/sh
# Runs after removal. dpkg passes "remove" or "purge"; rpm passes the number of remaining versions.
# Even a purge keeps the secrets, because the data on the drives cannot be read without them.
set -eu
case "${1:-}" in
remove | purge | 0)
  if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
  fi
  ;;
esac
if [ "${1:-}" = purge ] && [ -e /etc/holdfast/cluster.secret ]; then
  echo "holdfast: kept the data directories, /var/lib/holdfast, and the secrets in /etc/holdfast"
fi
