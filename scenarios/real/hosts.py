"""Emulates hosts on a private network with Linux namespaces, so that real daemons can be run and killed in tests.

- A `World` is one process with its own network, mount and PID namespaces. It has a Linux bridge: the underlay switch.
- A `Host` is another process inside the world. It has its own network, mounts and host name, a private `/run`, and one
  veth link to the switch.

Without root, all of this is in a user namespace in which the caller is root.

Nothing here touches the machine's own network, and nothing outlives the `World`. Its PID 1 exits when the pipe from its
creator is closed: by `close`, by an exception or by `kill -9`. The kernel then destroys every process, interface, mount
and folder inside. A process that the creator forks without exec also keeps that pipe open.
"""

import os
import shutil
import signal
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from pathlib import Path
from types import TracebackType
from typing import Literal, Self

from scenarios.real.installed import path
from scenarios.real.namespaces import HOME as HOME
from scenarios.real.namespaces import Namespaces, environment
from scenarios.real.processes import Process as Process
from scenarios.real.processes import wait_for_all
from scenarios.real.sysctls import RESET_SYSCTLS
from smeg.edges.system.install_hints import install_hint
from smeg.errors import LocalError, Problem

UNDERLAY_4 = IPv4Network("10.77.0.0/16")
UNDERLAY_6 = IPv6Network("fd77::/64")
TUN = "/dev/net/tun"

# The first process of the world ignores SIGCHLD, so that the kernel reaps the orphans of daemons.
_WORLD_SETUP = """
mount -t tmpfs -o mode=755 tmpfs /run
ip link set lo up
ip link add underlay type bridge stp_state 0 forward_delay 0 mcast_snooping 0
ip link set underlay up
echo ready
exec env --ignore-signal=CHLD cat >/dev/null 2>&1
"""

# `netns 1` is the namespace of the world's PID 1, which has the switch. Without sysfs (refused in some containers)
# everything but /sys/class/net works. Duplicate address detection would delay IPv6 addresses by a second.
_HOST_SETUP = """
mount -t tmpfs -o mode=755 tmpfs /run
mkdir -p /run/home
[ /var/run -ef /run ] || mount --bind /run /var/run
mount -t sysfs sysfs /sys 2>/dev/null || true
hostname "$1"
echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad
echo 0 0 >/proc/sys/net/ipv4/ping_group_range
ip link set lo up
ip link add eth0 type veth peer name "$2" netns 1
ip address add "$3" dev eth0
ip address add "$4" dev eth0 nodad
ip link set eth0 up
nsenter --target=1 --net ip link set "$2" master underlay up
echo ready
exec cat >/dev/null 2>&1
"""


class Host:
    """One emulated machine with its own network, host name and `/run`. Created by `World.host`."""

    def __init__(self, name: str, number: int, holder: Namespaces) -> None:
        self.name = name
        self.number = number
        """The host's number, from 1, which determines its addresses."""
        self._holder = holder
        self._started: list[Process] = []
        self.folder = Path(f"/proc/{holder.pid}/root{HOME}")
        """Its state folder (`HOME` inside), as seen from outside."""

    @property
    def network(self) -> str:
        """The kernel's name for its network namespace."""
        return os.readlink(self.network_file)

    @property
    def network_file(self) -> str:
        return f"/proc/{self._holder.pid}/ns/net"

    @property
    def link(self) -> str:
        """The name of the switch's end of its link."""
        return f"host{self.number}"

    def address(self, family: Literal[4, 6]) -> IPv4Address | IPv6Address:
        return address(self.number, family)

    def command_line(self, argv: Sequence[str]) -> list[str]:
        """The `nsenter` command that runs `argv` on this host, for a caller that starts the process itself."""
        return self._holder.enter(argv, HOME)

    def run(
        self,
        argv: Sequence[str],
        *,
        input: str | None = None,
        timeout: float = 30.0,
        check: bool = True,
        env: Mapping[str, str] | None = None,
    ) -> subprocess.CompletedProcess[str]:
        """Run a command to completion, and capture its output as text.

        Raises `subprocess.CalledProcessError` on a status other than 0, unless `check` is false. After `timeout`
        seconds, kills the command and raises `subprocess.TimeoutExpired`.
        """
        result = self._holder.run(argv, HOME, timeout, input, env)
        if check:
            result.check_returncode()
        return result

    def start(self, argv: Sequence[str], *, env: Mapping[str, str] | None = None, log: Path | None = None) -> Process:
        """Start a background process in a new session. Its output is appended to `log`, by default in `folder`."""
        log = log or self.folder / f"{Path(argv[0]).name}.log"
        with log.open("ab") as output:
            nsenter = subprocess.Popen(
                self._holder.enter(argv, HOME),
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                env=environment(env),
                start_new_session=True,
            )
        self._holder.track(nsenter)
        process = Process(nsenter, argv, log)
        self._started = [one for one in self._started if one.running] + [process]
        return process

    def resume_all(self) -> None:
        """Send SIGCONT to all stopped processes, so that they can exit with the world."""
        for process in self._started:
            process.resume()

    def kill_processes(self) -> None:
        """Send SIGKILL to all its processes, also to those that it has started itself. The host stays."""
        network = self.network
        for entry in Path("/proc").glob("[0-9]*"):
            # A process may have ended meanwhile, or belong to another user.
            with suppress(FileNotFoundError, ProcessLookupError, PermissionError):
                is_here = os.readlink(entry / "ns/net") == network
                if is_here and int(entry.name) != self._holder.pid:
                    os.kill(int(entry.name), signal.SIGKILL)

    def converse(self, argv: Sequence[str]) -> subprocess.Popen[bytes]:
        """Start a process with pipes for stdin and stdout. It exits with the world, or when its stdin is closed."""
        return self._holder.converse(argv, HOME)

    def counters(self, name: str) -> str:
        """The contents of a file in `/proc/net` for this host, like `dev` or `snmp6`."""
        return Path(f"/proc/{self._holder.pid}/net/{name}").read_text()

    def spawn_shell(self) -> int:
        """Open an interactive shell, and return its exit status."""
        shell = os.environ.get("SHELL", "/bin/sh")
        return subprocess.call(self._holder.enter([shell], HOME), env=environment({"PS1": f"{self.name}$ "}))


class World:
    """A private network of hosts, from `with World() as world` to the end of the block or of this process."""

    def __init__(self) -> None:
        """Raises `LocalError` with code `no-namespaces` or `tool-missing`."""
        for tool, package in {"unshare": "util-linux", "nsenter": "util-linux", "ip": "iproute2"}.items():
            if not shutil.which(tool, path=path()):
                raise LocalError("tool-missing", f"there is no `{tool}` here", install_hint(package))
        namespaces = ["--net", "--mount", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc"]
        self._nsenter_flags: list[str] = []
        if os.geteuid() != 0:
            namespaces += ["--user", "--map-root-user"]
            self._nsenter_flags += ["--user", "--preserve-credentials"]
        self._holder = Namespaces(["unshare", *namespaces, *_shell(_WORLD_SETUP)], self._nsenter_flags)
        self._hosts: dict[str, Host] = {}
        self._holders: list[Namespaces] = []

    @staticmethod
    def check() -> Problem | None:
        """Try to create a world with one host. Returns the problem, or None on success."""
        try:
            with World() as world:
                world.host("probe")
        except LocalError as error:
            return error.problem
        return None

    @property
    def hosts(self) -> Mapping[str, Host]:
        return self._hosts

    def host(self, name: str) -> Host:
        """Add a host, linked to the underlay. `name` is its host name. Raises `LocalError`."""
        if name in self._hosts:
            raise LocalError("host-exists", f"there is a host {name!r} already", "choose another name")
        number = len(self._hosts) + 1
        addresses = [
            f"{address(number, 4)}/{UNDERLAY_4.prefixlen}",
            f"{address(number, 6)}/{UNDERLAY_6.prefixlen}",
        ]
        unshare = ["unshare", "--net", "--mount", "--uts", *_shell(_HOST_SETUP), name, f"host{number}", *addresses]
        holder = Namespaces(self._holder.enter(unshare, "/"), self._nsenter_flags)
        self._holders.append(holder)
        self._hosts[name] = Host(name, number, holder)
        return self._hosts[name]

    def run(self, argv: Sequence[str], *, timeout: float = 30.0) -> subprocess.CompletedProcess[str]:
        """Run a command (`ip`, `tc`, `nft`) in the switch's namespace, without checking its exit status."""
        return self._holder.run(argv, "/", timeout)

    def converse(self, argv: Sequence[str]) -> subprocess.Popen[bytes]:
        """Start a process in the switch's namespace, with pipes for stdin and stdout."""
        return self._holder.converse(argv, "/")

    def wireguard(self) -> Literal["kernel", "userspace"]:
        """Probe which WireGuard the hosts can use, preferring the kernel's. Raises `LocalError` `no-backend`."""
        if self.run(["ip", "link", "add", "probe", "type", "wireguard"]).returncode == 0:
            self.run(["ip", "link", "delete", "probe"])
            return "kernel"
        if not shutil.which("wireguard-go", path=path()):
            raise LocalError(
                "no-backend",
                "the kernel has no WireGuard, and there is no `wireguard-go`",
                "install wireguard-go, or a kernel with the wireguard module",
            )
        if self.run(["sh", "-c", f"test -c {TUN} && : <>{TUN}"]).returncode != 0:
            raise LocalError(
                "no-backend",
                f"the kernel has no WireGuard, and wireguard-go cannot open {TUN}",
                _tun_hint(),
            )
        return "userspace"

    def close(self) -> None:
        """Kill all processes of the world, and wait until they are gone. Idempotent."""
        for host in self._hosts.values():
            host.resume_all()
        holders = (self._holder, *self._holders)
        for holder in holders:
            holder.release()
        processes = [process for holder in holders for process in holder.processes()]
        wait_for_all(processes)
        for process in processes:
            for pipe in (process.stdin, process.stdout):
                if pipe is not None:
                    pipe.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self.close()


def address(number: int, family: Literal[4, 6]) -> IPv4Address | IPv6Address:
    """The address of host `number` on the underlay: 10.77.x.y or fd77::x:y, where x.y is the number in base 256."""
    high, low = divmod(number, 256)
    return UNDERLAY_4[number] if family == 4 else UNDERLAY_6[high << 16 | low]


def _tun_hint() -> str:
    if Path(TUN).exists() and os.geteuid() != 0:
        return f"run this as root, or let users open the device: sudo chmod 666 {TUN}"
    return f"run `modprobe tun` as root, or start the container with --device {TUN}"


def _shell(script: str) -> list[str]:
    """The command that sets up a new network namespace."""
    return ["sh", "-euc", RESET_SYSCTLS + script, "sh"]
