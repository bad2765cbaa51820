# Usage: isolate.sh SCRIPT CGROUP...
#
# Joins the cgroups, makes them the root of a new cgroup namespace, makes the host's kernel settings
# read-only, and runs the script. The caller provides new mount and network namespaces.
set -euo pipefail

if [ "$1" != --joined ]; then
  for cgroup in "${@:2}"; do
    echo $$ >"$cgroup/cgroup.procs"
  done
  exec unshare --cgroup bash "$0" --joined "$1"
fi

mount --make-rprivate /
mount -t tmpfs tmpfs /run
mount -t proc proc /proc
# The settings in /proc/sys/net belong to the network namespace.
mount --bind /proc/sys/net /proc/sys/net
for path in /proc/{sys,sysrq-trigger,irq,bus,fs}; do
  if [ -e $path ]; then
    mount --rbind $path $path
    mount -o remount,bind,ro $path
  fi
done

# The kubelet finds the cgroups in the mount table, so the old mounts must not stay hidden in it.
hierarchies=$(findmnt --raw --noheadings --types cgroup --output TARGET,FS-OPTIONS | sed 's/,release_agent=[^,]*//')
umount --recursive /sys
mount -t sysfs sysfs /sys
mount -o remount,bind,ro /sys
mount -t tmpfs tmpfs /sys/fs/cgroup
while read -r path options; do
  mkdir "$path"
  mount -t cgroup -o "$options" cgroup "$path"
done <<<"$hierarchies"

for path in /proc/sys/vm/overcommit_memory /proc/sys/kernel/panic /sys/module; do
  if [ -w $path ]; then
    echo "$path must be read-only" >&2
    exit 1
  fi
done
ip link set lo up
exec bash "$2"
