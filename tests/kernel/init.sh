#!/bin/sh
# The first process of a guest. Its root is the host's, read-only. The kernel's command line sets these variables:
#   MODULES    the folder that has lib/modules
#   EXCHANGE   the folder of this run: it has the script `command`, and gets `output` and `status`
#   BUILD      the folder whose changes stay
#   SHARE      the file system by which the guest writes to these two: hostfs or 9p
set -eu
export PATH=/usr/sbin:/usr/bin:/sbin:/bin

# share FOLDER TAG: make a folder of the host writable in the new root.
share() {
  case $SHARE in
    hostfs) mount -n -t hostfs -o "$1" hostfs "root$1" ;;
    9p) mount -n -t 9p -o trans=virtio,msize=512000 "$2" "root$1" ;;
  esac
}

mount -n -t tmpfs -o size=80% tmpfs "$EXCHANGE/scratch"
cd "$EXCHANGE/scratch"
mkdir changes work root
modprobe --dirname "$MODULES" overlay
mount -n -t overlay -o lowerdir=/,upperdir=changes,workdir=work overlay root
share "$EXCHANGE" exchange
share "$BUILD" build
mount -n -t proc proc root/proc
mount -n -t sysfs sysfs root/sys
mount -n -t devtmpfs devtmpfs root/dev
cd root
pivot_root . .
umount -n --lazy .
cd /

mkdir -p /lib/modules /dev/pts /dev/shm
mount --bind "$MODULES/lib/modules" /lib/modules
mount -t tmpfs -o mode=755 tmpfs /run
mount -t tmpfs tmpfs /dev/shm
mount -t devpts devpts /dev/pts
ln -s /proc/self/fd /dev/fd
ln -s fd/0 /dev/stdin
ln -s fd/1 /dev/stdout
ln -s fd/2 /dev/stderr
# The kernel loads all other modules when they are first used.
modprobe --all ipv6 tun wireguard
chmod 666 /dev/net/tun
ip link set lo up
hostname guest
ulimit -n 65536

status=0
sh "$EXCHANGE/command" </dev/null >>"$EXCHANGE/output" 2>&1 || status=$?
echo $status >"$EXCHANGE/status"
sync
