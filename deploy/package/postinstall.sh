#!/bin/sh
# Runs after installation and upgrade. dpkg passes "configure" and the previous version; rpm passes
# the number of installed versions.
set -eu
umask 077
etc=/etc/holdfast

getent group holdfast >/dev/null || groupadd --system holdfast
getent passwd holdfast >/dev/null ||
  useradd --system --gid holdfast --home-dir /var/lib/holdfast --no-create-home --shell /usr/sbin/nologin holdfast

first=no
case "${1:-}" in
configure) [ -n "${2:-}" ] || first=yes ;;
1) first=yes ;;
esac

# Do not generate secrets on upgrade, because the operator may store them elsewhere.
if [ "$first" = yes ] && [ ! -e $etc/cluster.secret ]; then
  /usr/bin/holdfast secret new --file $etc/cluster.secret
  chown holdfast:holdfast $etc/cluster.secret
fi
if [ "$first" = yes ] && [ ! -e $etc/credentials ]; then
  new=$(mktemp $etc/.credentials.XXXXXX)
  {
    echo "HOLDFAST_ROOT_USER=admin"
    echo "HOLDFAST_ROOT_PASSWORD=$(od -An -v -tx1 -N 20 /dev/urandom | tr -d ' \n')"
  } >"$new"
  chown holdfast:holdfast "$new"
  mv "$new" $etc/credentials
fi

if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  # Apply the value that the next boot would set, unless the limit is already high enough.
  if [ "$(cat /proc/sys/vm/max_map_count)" -lt 1048576 ]; then
    PATH=/usr/lib/systemd:/lib/systemd systemd-sysctl --prefix=/vm/max_map_count ||
      echo "holdfast: cannot raise vm.max_map_count; in a container, set it to 1048576 on the host"
  fi
  if [ "$first" = no ] && systemctl --quiet is-active holdfast; then
    echo "holdfast: the server is still running the previous version. Restart one node at a time, and only when this command exits with 0: sudo holdfast admin upgrade status"
  fi
fi
if [ "$first" = yes ]; then
  echo "holdfast: set \"data\" in $etc/holdfast.yaml, then run: systemctl enable --now holdfast"
  echo "holdfast: in a cluster, first copy cluster.secret and credentials in $etc from the first node to the others"
fi
