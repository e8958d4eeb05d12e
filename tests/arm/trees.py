"""Debian 13 and its kernel for arm64, and Debian 14 for armhf. The packages are configured in qemu-user."""

from collections.abc import Sequence
from pathlib import Path

from smeg.edges.packaging.running import LOCKS, PACKAGING
from tests.helpers.cache import build_step, cached, forget_unused
from tests.kernel import debian
from tests.machines import packages
from tests.machines.trees import KEYRING, RELEASES, mirror

RELEASE = 13
_SUITES = {"arm64": RELEASES[RELEASE], "armhf": "forky"}
"""Neither Debian 13 nor conda-forge has Python 3.14 for armhf."""
STEP_SECONDS = 2 * 3600
_COMMON = "systemd-sysv,udev,kmod,dbus,iproute2,iputils-ping,nftables,openssh-server"
_PACKAGES = {
    "arm64": f"{_COMMON},systemd-resolved",
    "armhf": f"{_COMMON},python3,python3.14,ca-certificates,passwd,mount",
}
"""Like Raspberry Pi OS, the armhf system has Python, `useradd` and `mount`, and no systemd-resolved or build tools."""

# Since Linux 6.7, a user namespace can have its own binfmt_misc. So the host's settings stay as they are.
_EMULATION = """
emulators=$1 script=$2
shift 2
unshare --user sleep infinity &
while [ "$(readlink /proc/$!/ns/user)" = "$(readlink /proc/$$/ns/user)" ]; do sleep 0.1; done
for map in uid_map gid_map; do echo 0 0 65536 >/proc/$!/$map; done
register='
mount -t binfmt_misc binfmt_misc /proc/sys/fs/binfmt_misc || { echo "This suite needs Linux 6.7 or later."; exit 1; }
for cpu in arm aarch64; do
  sed "s|:/usr/.*|:$0/usr/bin/qemu-$cpu-static:F|" "$0/usr/lib/binfmt.d/qemu-$cpu.conf" \
    >/proc/sys/fs/binfmt_misc/register
done
'
nsenter --target $! --user unshare --mount --pid --fork --mount-proc \
  sh -euc "$register$script" "$emulators" "$@"
"""

_DEBOOTSTRAP = """
folder=$1 suite=$2 source=$3
shift 3
apt-config dump | grep -iE '^Acquire::(https?::|Check-)' >"$folder/apt.conf" || [ $? = 1 ]
mmdebstrap --mode=root --skip=check/qemu --aptopt="$folder/apt.conf" --dpkgopt=force-unsafe-io \
  "$@" "$suite" "$folder/root" "$source"
"""

_KERNEL = f"""{_DEBOOTSTRAP}
cd "$folder"
mkdir -p usr/lib early/modules early/disk early/dev
mv root/usr/lib/modules usr/lib/
mv root/boot/vmlinuz-* vmlinuz
mv root/usr/bin/busybox early/
rm -r root
ln -s usr/lib lib
release=$(ls lib/modules)
depmod --basedir . "$release"
order=10
needed=$(modprobe --dirname "$folder" --set-version "$release" --show-depends --all virtio_pci virtio_blk ext4)
for module in $(echo "$needed" | awk '/^insmod/ && !seen[$2]++ {{ print $2 }}'); do
  xz -dcf "$module" >early/modules/$((order += 1)).ko
done
cd early
cat >init <<'END'
#!/busybox sh
for module in /modules/*; do /busybox insmod "$module"; done
/busybox mount -t devtmpfs devtmpfs /dev
/busybox mount -t ext4 /dev/vda /disk
exec /busybox switch_root /disk /sbin/init
END
chmod +x init
find . | ./busybox cpio -o -H newc >../initrd
"""

# To save time under emulation, the compilers do not optimize, and libsodium does not run its own tests.
_FROM_SOURCE = """
folder=$1 userland=$2 pip_cache=$3 certificates=$4 root=$1/root
shift 4
cp -a "$userland" "$root"
mkdir -p "$root/root/smegmesh" "$root/root/.cache/pip"
tar -xf "$folder/source.tar" -C "$root/root/smegmesh"
cp /etc/resolv.conf /etc/hosts "$root/etc/"
cp "$certificates" "$root/root/certificates"
mount --bind "$pip_cache" "$root/root/.cache/pip"
mount --rbind /dev "$root/dev"
mount -t proc proc "$root/proc"
mount -t tmpfs tmpfs "$root/run"
chroot "$root" env -i PATH=/usr/sbin:/usr/bin HOME=/root LANG=C.UTF-8 PIP_CERT=/root/certificates "$@" \
  CFLAGS='-O0 -g0' SKBUILD_CMAKE_BUILD_TYPE=None LIBSODIUM_MAKE_ARGS='check_PROGRAMS= TESTS=' \
  sh /root/smegmesh/smeg/edges/packaging/from-source.sh install build /opt/smegmesh
"""


def emulated_step(script: str, arguments: Sequence[str | Path]) -> None:
    """Like `build_step`, and the script can run ARM programs."""
    build_step(_EMULATION, [cached("qemu-user", [], _unpack_emulators), script, *arguments], seconds=STEP_SECONDS)


def _unpack_emulators(folder: Path) -> None:
    debian.update_lists()
    debian.unpack("qemu-user-static", folder)


def _arguments(architecture: str, variant: str, names: str) -> list[str]:
    suite = _SUITES[architecture]
    source = f"deb [signed-by={KEYRING}] {mirror()} {suite} main"
    return [suite, source, f"--arch={architecture}", f"--variant={variant}", f"--include={names}"]


def userland(architecture: str) -> Path:
    arguments = _arguments(architecture, "apt", _PACKAGES[architecture])
    built = cached(architecture, [_DEBOOTSTRAP, *arguments], lambda to: emulated_step(_DEBOOTSTRAP, [to, *arguments]))
    return built / "root"


def kernel() -> Path:
    """A folder with `vmlinuz`, `initrd` and `usr/lib/modules`. armhf runs on it too, as on a Raspberry Pi 4."""
    arguments = _arguments("arm64", "extract", "linux-image-arm64,busybox-static")
    return cached("arm64-linux", [_KERNEL, *arguments], lambda folder: emulated_step(_KERNEL, [folder, *arguments]))


def armhf_with_smegmesh() -> Path:
    """The armhf system after the script of `make install` has installed its build tools and smegmesh."""
    below, source = userland("armhf"), packages.source()
    # Wheels from an earlier build would hide a missing build tool, so they last only as long as these files.
    files = [PACKAGING / "needs.sh", LOCKS / "requirements.txt"]
    pip_cache = cached(
        "armhf-pip", [str(below), *((packages.TOP / file).read_bytes() for file in files)], lambda _: None
    )

    def build(folder: Path) -> None:
        (folder / "source.tar").write_bytes(source)
        emulated_step(_FROM_SOURCE, [folder, below, pip_cache, *packages.pip_of_host()])

    built = cached("installed-armhf", [_FROM_SOURCE, str(below), source], build)
    forget_unused("installed-armhf", packages.KEEP_SECONDS)
    return built / "root"
