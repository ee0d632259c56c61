#!/bin/sh
# The first process of a host of machines.sh. It hides or protects this machine's files, and becomes systemd.
set -eu
[ $$ = 1 ] || { echo "boot.sh: this is not a new PID namespace" >&2; exit 64; }
hostname "$1"
cd "$STAGE/$1"
mount -n -t tmpfs -o mode=755 tmpfs /run
mkdir /run/stage /run/dev /run/none
mount -n --bind "$STAGE" /run/stage
mount -n -t tmpfs -o mode=755 tmpfs /run/dev
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty /run/dev
mkdir /run/dev/pts /run/dev/shm
ln -s pts/ptmx /run/dev/ptmx
mount -n --move /run/dev /dev
mount -n -t devpts -o newinstance,ptmxmode=666 devpts /dev/pts
mount -n -t sysfs -o ro sysfs /sys
mount -n -t cgroup2 cgroup2 /sys/fs/cgroup
mount -n --bind -o ro /proc/sys /proc/sys
for name in tmp root; do mount -n -t tmpfs tmpfs /$name; done
mount -n --bind "/run/stage/$1/bin" /usr/local/bin
for name in home var etc; do mount -n --bind "/run/stage/$1/$name" /$name; done
# The hosts share a directory for the archive.
mkdir -p "$STAGE"
mount -n --move /run/stage "$STAGE"
mount -n -o remount,bind,ro /
# systemd does this itself, except in a container. Credentials need it.
mount -n --make-rshared /
cd /
exec setpriv --bounding-set -sys_time,-sys_module,-sys_boot,-sys_rawio,-syslog,-audit_control,-audit_read,-audit_write \
    env -i container=other SYSTEMD_UNIT_PATH=/etc/systemd/system:/run/systemd/system SYSTEMD_GENERATOR_PATH=/run/none \
    SYSTEMD_ENVIRONMENT_GENERATOR_PATH=/run/none /lib/systemd/systemd --unit multi-user.target
