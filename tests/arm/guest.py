"""An emulated ARM machine on the link of a test network. It boots its own kernel, and takes commands over ssh."""

import shlex
from pathlib import Path

from tests.arm import trees
from tests.helpers.cache import build_step, cached, forget_unused
from tests.helpers.nodes import wait_for
from tests.machines.packages import KEEP_SECONDS
from tests.machines.router import ADDRESS, NETWORK, Router, hardware_address
from tests.machines.shell import Shell

BOOT_SECONDS = 600
_NUMBER = 50
_CONSOLE = "/run/pi.console"
_OPTIONS = "quiet net.ifnames=0 nokaslr mitigations=off systemd.getty_auto=no systemd.ssh_auto=no"
"""With page table isolation, QEMU would flush its TLB at every system call."""

_DISK = f"""
folder=$1 tree=$2 kernel=$3
ssh-keygen -q -t ed25519 -N '' -f "$folder/key"
mount -t tmpfs tmpfs /mnt
mkdir /mnt/changes /mnt/work /mnt/root
mount -t overlay -o "lowerdir=$tree,upperdir=/mnt/changes,workdir=/mnt/work" overlay /mnt/root
cd /mnt/root
cp -a "$kernel/usr/lib/modules" usr/lib/
install -D "$folder/key.pub" root/.ssh/authorized_keys
echo pi >etc/hostname
printf '127.0.0.1 localhost\\n::1 localhost\\n127.0.1.1 pi\\n' >etc/hosts
[ -L etc/resolv.conf ] || echo 'nameserver {ADDRESS}' >etc/resolv.conf
printf '[Match]\\nName=eth0\\n[Network]\\nDHCP=ipv4\\nIPv6AcceptRA=no\\n' >etc/systemd/network/10-wire.network
ln -sf /usr/lib/systemd/system/systemd-networkd.service etc/systemd/system/multi-user.target.wants/
mke2fs -q -t ext4 -d . "$folder/disk" 4G
"""

# The disk is a snapshot, which lasts until QEMU ends with the bed. The CPU is that of a Raspberry Pi 4, with one core.
_POWER = f"""
: >{_CONSOLE}
ip tuntap add name tap0 mode tap
ip link set tap0 master wire up
setsid qemu-system-aarch64 -machine virt -accel tcg -cpu cortex-a72 -m 1024 -nodefaults -display none \
  -serial file:{_CONSOLE} -kernel "$kernel/vmlinuz" -initrd "$kernel/initrd" -append '{_OPTIONS}' \
  -drive "file=$disk,format=raw,if=virtio,snapshot=on" -netdev tap,id=wire,ifname=tap0,script=no,downscript=no \
  -device virtio-net-pci,netdev=wire,mac={hardware_address(_NUMBER)},romfile= </dev/null >>{_CONSOLE} 2>&1 &
"""
_REPORT = "systemctl --failed --quiet; smeg-cli status || true; journalctl --no-hostname --unit smeg-node --lines=200"
_SSH_OPTIONS = (
    "BatchMode=yes", "ConnectTimeout=60", "ControlMaster=auto", "ControlPath=/run/pi.ssh", "ControlPersist=yes",
    "LogLevel=ERROR", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null", "ServerAliveInterval=30",
)  # fmt: skip


class Guest(Shell):
    """The machine `pi`, with the files of a tree. It is switched off until `switch_on`."""

    name = "pi"
    address = public_address = f"{NETWORK}.{_NUMBER}"

    def __init__(self, router: Router, tree: Path) -> None:
        self._router, self._kernel = router, trees.kernel()
        ingredients = [str(tree), str(self._kernel)]
        self._folder = cached("arm-disk", [_DISK, *ingredients], lambda to: build_step(_DISK, [to, *ingredients]))
        forget_unused("arm-disk", KEEP_SECONDS)

    def argv(self, command: str) -> list[str]:
        ssh = ["ssh", "-F", "none", "-i", str(self._folder / "key"), *(f"-o{option}" for option in _SSH_OPTIONS)]
        remote = shlex.join(["env", "LANG=C.UTF-8", "COLUMNS=200", "sh", "-ec", command])
        return self._router.argv(shlex.join(["exec", *ssh, f"root@{self.address}", remote]))

    def switch_on(self) -> None:
        """Begin to boot. `wait_until_booted` waits for the end of that."""
        files = f"kernel={shlex.quote(str(self._kernel))} disk={shlex.quote(str(self._folder / 'disk'))}"
        self._router.run(f"{files}\n{_POWER}")

    def wait_until_booted(self) -> None:
        self.eventually("systemctl is-system-running --wait | grep -E 'running|degraded'", BOOT_SECONDS)

    def reboot(self) -> None:
        before = self.console().count("reboot: ")
        self.run("systemd-run --quiet --on-active=1 --timer-property=AccuracySec=1 systemctl reboot")
        wait_for("pi has shut down", lambda: self.console().count("reboot: ") > before, BOOT_SECONDS)
        self.wait_until_booted()

    def write(self, path: str, content: bytes) -> None:
        self.run(f"cat >{shlex.quote(path)}", stdin=content)

    def describe(self) -> str:
        """The guest's console and diagnostics, for a failure report."""
        return f"--- machine pi\n{self.console()[-3000:]}\n{self.attempt(_REPORT).stdout}"

    def console(self) -> str:
        return self._router.file(_CONSOLE).read_text(errors="replace")
