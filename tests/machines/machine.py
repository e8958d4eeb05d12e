"""One Debian machine with its own systemd, under systemd-nspawn. It shares the host's kernel."""

import os
import shlex
import signal
import subprocess
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

import pytest

from scenarios.real.sysctls import add_namespace
from tests.helpers.nodes import wait_for
from tests.machines import trees
from tests.machines.router import ADDRESS, NETWORK, Nat, Router, hardware_address
from tests.machines.shell import Shell

INTERFACE = "eth0"
_BOOT_SECONDS = 40

# The disk is in memory, over the shared trees. Docker cannot keep its own overlays on an overlay.
# Without xino, a folder gets another inode number when the kernel drops its caches, and tar takes it for renamed.
_DISK = f"""
mkdir -p $disk/changes $disk/work $disk/root $disk/docker
mount -t overlay -o "lowerdir=$layers,upperdir=$disk/changes,workdir=$disk/work,xino=on" overlay $disk/root
cd $disk/root
echo $name >etc/hostname
printf '127.0.0.1 localhost\\n::1 localhost\\n' >etc/hosts
[ -L etc/resolv.conf ] || echo 'nameserver {ADDRESS}' >etc/resolv.conf
if [ ! -x usr/sbin/NetworkManager ]; then
  printf '[Match]\\nName={INTERFACE}\\n[Network]\\nDHCP=ipv4\\nIPv6AcceptRA=no\\n' >etc/systemd/network/10-wire.network
  chroot . systemctl --quiet enable systemd-networkd
fi
"""

# Each boot has a new network namespace and a new control group, so only the disk remains of the boot before.
# systemd-nspawn is that of the machine's own tree, so the host needs no systemd.
_POWER = f"""
{add_namespace("$name.$boot")}
$ip link add wire$number.$boot master wire up type veth peer name {INTERFACE} address $hardware netns $name.$boot
mkdir -p $groups/$name/$boot
echo 0 >$groups/$name/$boot/cgroup.procs
libraries=$(dirname "$base"/usr/lib/*/ld-linux*)
[ ! -x $disk/root/usr/bin/containerd ] || docker=--bind=$disk/docker:/var/lib/docker
export SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 SYSTEMD_NSPAWN_API_VFS_WRITABLE=network
exec "$libraries"/ld-linux* --library-path "$libraries:$libraries/systemd" "$base/usr/bin/systemd-nspawn" \
  --boot --directory=$disk/root --machine=$name --network-namespace-path=/run/netns/$name.$boot --keep-unit \
  --register=no --resolv-conf=off --timezone=off --link-journal=no --console=read-only \
  --capability=CAP_NET_ADMIN --system-call-filter='@keyring bpf' $docker >>$disk/console 2>&1
"""


class Machine(Shell):
    """A machine on the router's wire, or behind a NAT on that wire. It is switched off until `switch_on`.

    It gets its address by DHCP: from NetworkManager if that is among the packages, otherwise from systemd-networkd.
    """

    def __init__(
        self, router: Router, name: str, number: int, release: int, packages: Collection[str], nat: Nat | None = None
    ) -> None:
        self.name, self.release = name, release
        self.public_address = f"{NETWORK}.{number}"
        """The address that the other machines see."""
        self.address = router.add_nat(number, nat) if nat else self.public_address
        """The address of its interface, at every boot."""
        self._ip = f"ip -netns nat{number}" if nat else "ip"
        """Runs `ip` at the other end of its cable."""
        self.hardware_address = hardware_address(number)
        self._router, self._number, self._disk = router, number, f"/run/machines/{name}"
        self._boot = 0
        self._nspawn: subprocess.Popen[bytes] | None = None
        self._init: int | None = None
        router.run(self._script(_DISK, layers=trees.layers(release, packages)))

    def _script(self, script: str, **more: object) -> str:
        values = {"name": self.name, "disk": self._disk, "number": self._number, "boot": self._boot, "ip": self._ip}
        return "".join(f"{key}={shlex.quote(str(value))}\n" for key, value in (values | more).items()) + script

    def _nsenter(self) -> list[str]:
        assert self._init is not None, f"{self.name} is switched off"
        return [f"--target={self._init}", "--all"]

    @property
    def is_on(self) -> bool:
        return self._init is not None

    @property
    def network_namespace(self) -> str:
        """The name by which the router knows the machine's network namespace, until the machine is switched off."""
        return f"{self.name}.{self._boot}"

    @property
    def cable(self) -> str:
        """The interface at the other end of the machine's cable, until the machine is switched off."""
        return f"wire{self._number}.{self._boot}"

    def prepare(self, command: str) -> str:
        """Run a command in the files of the machine while it is switched off, such as `systemctl enable ufw`."""
        return self._router.run(f"unshare --net --uts chroot {self._disk}/root sh -ec {shlex.quote(command)}")

    def write(self, path: str, content: str | bytes) -> None:
        """Write a file, and make its folder. The machine may be on or off."""
        command = f"umask 022; mkdir -p {shlex.quote(os.path.dirname(path))}; cat >{shlex.quote(path)}"
        data = content.encode() if isinstance(content, str) else content
        if self.is_on:
            self.run(command, stdin=data)
        else:
            self._router.run(f"chroot {self._disk}/root sh -ec {shlex.quote(command)}", stdin=data)

    def file(self, path: str) -> Path:
        """A file on the disk, as the host sees it."""
        return self._router.file(f"{self._disk}/root{path}")

    def put(self, source: Path, path: str) -> None:
        """Copy a file or a folder of the host to this path on the disk."""
        target = f"{self._disk}/root{path}"
        self._router.run(shlex.join(["mkdir", "-p", os.path.dirname(target)]))
        self._router.run(shlex.join(["cp", "-RT", str(source), target]))

    def changed_files(self) -> set[str]:
        """The paths that differ from the trees that the machine began with. Those of folders end in `/`."""
        command = f"find {self._disk}/changes -mindepth 1 -type d -printf '/%P/\\n' -o -printf '/%P\\n'"
        return set(self._router.run(command).splitlines())

    def switch_on(self) -> None:
        """Begin to boot. `wait_until_booted` waits for the end of that."""
        assert self._nspawn is None, f"{self.name} is on"
        self._boot += 1
        values = {"groups": self._router.groups, "base": trees.base(self.release)}
        script = self._script(_POWER, hardware=self.hardware_address, **values)
        with self._router.file(f"{self._disk}/console").open("ab") as console:
            self._nspawn = subprocess.Popen(
                self._router.argv(script), stdin=subprocess.DEVNULL, stdout=console, stderr=console, process_group=0
            )

    def wait_until_booted(self) -> None:
        """Wait until systemd has started everything, and the machine has its address. A unit may have failed."""
        wait_for(f"systemd runs on {self.name}", self._find_init, _BOOT_SECONDS)
        self.eventually("systemctl is-system-running | grep -E 'running|degraded'", _BOOT_SECONDS)
        self.eventually("ip -4 route show default table main | grep via", _BOOT_SECONDS)

    def _find_init(self) -> bool:
        if self._nspawn.poll() is not None:
            pytest.fail(f"{self.name} did not boot:\n{self.console()}")
        group = self._router.file(f"{self._router.groups}/{self.name}/{self._boot}/payload/init.scope/cgroup.procs")
        with suppress(FileNotFoundError, ProcessLookupError):
            for pid in group.read_text().split():
                status = Path(f"/proc/{pid}/status").read_text().splitlines()
                if any(line.startswith("NSpid:") and line.endswith("\t1") for line in status):
                    self._init = int(pid)
        return self.is_on

    def shut_down(self) -> None:
        """Begin an orderly end, as `systemctl poweroff` does. `wait_until_off` waits for it."""
        os.kill(self._init, signal.SIGRTMIN + 4)

    def pull_plug(self) -> None:
        """Kill all its processes at once. What they have written stays. `wait_until_off` waits for their end."""
        os.kill(self._init, signal.SIGKILL)

    def wait_until_off(self) -> None:
        wait_for(f"{self.name} is off", lambda: self._nspawn.poll() is not None, _BOOT_SECONDS)
        self._nspawn = self._init = None
        self._router.run(self._script("$ip link delete wire$number.$boot; ip netns delete $name.$boot"))

    def reboot(self) -> None:
        self.shut_down()
        self.wait_until_off()
        self.switch_on()
        self.wait_until_booted()

    def console(self) -> str:
        return self._router.file(f"{self._disk}/console").read_text(errors="replace")[-4000:]

    def collect(self) -> None:
        """Wait for the host's process of this machine, after the router has ended it."""
        if self._nspawn is not None:
            self._nspawn.wait(60)
        self._nspawn = self._init = None
