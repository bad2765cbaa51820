#!/bin/sh
# The entrypoint of the minio image. It accepts the commands of MinIO's and Bitnami's images:
#
#   server /data           arguments for minio
#   minio server /data     a program and its arguments, as is "sh -c ..."
#   (none)                 starts a server on the mounted volume
set -eu

# on_volume reports whether the absolute path $1 is in a file system other than the container's root.
on_volume() {
  while read -r _ _ _ _ point _; do
    case "$1/" in "$point"/*) return 0 ;; esac
  done </proc/self/mountinfo
  return 1
}

# default_drive prints the data directory for a container without a command. Bitnami's path comes
# first, because Docker always mounts a volume at /data, if only an anonymous one.
default_drive() {
  if [ -n "${MINIO_DATA_DIR:-}" ]; then
    realpath -m "$MINIO_DATA_DIR"
  elif on_volume /bitnami/minio/data; then
    echo /bitnami/minio/data
  else
    echo /data
  fi
}

if [ $# = 0 ]; then
  set -- minio server
  if [ -z "${MINIO_VOLUMES:-}${MINIO_CONFIG_ENV_FILE:-}${HOLDFAST_DATA:-}${HOLDFAST_CONFIG:-}" ]; then
    drive=$(default_drive)
    on_volume "$drive" || echo "warning: $drive is not on a volume, so its data is lost when the container is removed" >&2
    set -- "$@" "$drive"
  fi
elif ! command -v -- "$1" >/dev/null; then
  set -- minio "$@"
fi

# MinIO's image reads the master key and the root credentials from Docker secrets with these names.
if [ -f /run/secrets/kms_master_key ]; then
  export MINIO_KMS_SECRET_KEY_FILE="${MINIO_KMS_SECRET_KEY_FILE:-/run/secrets/kms_master_key}"
fi
if [ -f /run/secrets/access_key ] && [ -f /run/secrets/secret_key ]; then
  export MINIO_ROOT_USER_FILE="${MINIO_ROOT_USER_FILE:-/run/secrets/access_key}"
  export MINIO_ROOT_PASSWORD_FILE="${MINIO_ROOT_PASSWORD_FILE:-/run/secrets/secret_key}"
fi

# MinIO's image drops root privileges if both names are set.
if [ -n "${MINIO_USERNAME:-}" ] && [ -n "${MINIO_GROUPNAME:-}" ] && [ "$(id -u)" = 0 ]; then
  set -- setpriv --reuid "${MINIO_UID:-1000}" --regid "${MINIO_GID:-1000}" --clear-groups "$@"
  unset MINIO_USERNAME MINIO_GROUPNAME MINIO_UID MINIO_GID
fi

exec "$@"
