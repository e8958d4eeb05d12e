"""Configures one host of the real testbed, starts and stops its daemon, and injects host faults: kill, pause, power
loss, address change, full disk, corrupt state and clock skew."""

import json
import re
import shutil
from base64 import b64decode
from collections.abc import Mapping
from contextlib import suppress
from ipaddress import IPv6Network

from scenarios.real.clock_skew import SITECUSTOMIZE
from scenarios.real.control_client import ControlClient
from scenarios.real.hosts import HOME, Host, Process, World
from scenarios.real.nat import FIREWALL, Nat
from scenarios.real.ping_client import Pinger
from scenarios.real.processes import read_proc
from scenarios.real.reactor import Reactor
from scenarios.real.service_client import ServiceProgram
from scenarios.script.model import Group
from smeg.documents.keys import Secret
from smeg.edges.disk.state_files import DESCRIPTION, MESHES, ROOT_KEY
from smeg.errors import LocalError
from smeg.model.routes.load_balancing import DEFAULT_ROUTE

RESTART_POLL = 0.1
"""Seconds between two checks whether a restarting daemon has exited."""
CLOCK = f"{HOME}/clock"
FAKE_CLOCK = f"{HOME}/fake_clock"
STATE = f"{HOME}/state"
DISK_SIZE = "8m"
"""The size of the tmpfs for the state directory, if the script fills the disk."""
PROBE_TARGETS = IPv6Network("fd78::/64")
"""The subnet for the targets of exit probes, by which a daemon tests its uplink before it advertises routes."""
PROBE_PORT = 443
_ADDRESS_STEP = 256
"""How far each change of address moves a host within its subnet."""
_SENT_BYTES_COLUMN = 8
_SENT_PACKETS_COLUMN = 9
"""Positions among the counters of an interface in `/proc/net/dev`."""


class RealHost:
    def __init__(self, world: World, reactor: Reactor, name: str, group: Group, patience: float) -> None:
        """`patience` multiplies the timeouts of requests to the daemon."""
        self.name = name
        self.group = group
        self._world = world
        self._reactor = reactor
        self.host = world.host(name)
        self.nat: Nat | None = None

        self.daemon: Process | None = None
        self.paused = False
        self._off = False
        self._stopping = False
        self._restart_pending = False
        """Whether to start a daemon as soon as the one that is stopping has exited."""

        self._address_changes = 0
        self._roams = False
        self._clock_ahead = 0.0
        self._environment: dict[str, str] = {}
        self._settings: Mapping[str, object] = {}
        self._configured_name = name
        self.peak_memory = 0.0
        """The peak RSS in MiB, over all daemons that this host has run."""

        socket = self.host.folder.parent / "smegmesh" / "control.sock"
        self.poll_client = ControlClient(reactor, socket, 5.0 * patience)
        self.commands = ControlClient(reactor, socket, 60.0 * patience)
        self.pinger: Pinger | None = None
        self.service_program: ServiceProgram | None = None
        """None unless the script has a service address."""

    def prepare(self, settings: Mapping[str, object], *, fake_clock: bool, may_fill: bool, roams: bool = False) -> None:
        """Configure the host for the script's faults. With `roams`, the daemon has to discover its own addresses."""
        self._roams = roams
        # Disable ICMP rate limits, which would hide traceroute hops. Not every kernel has the second sysctl.
        self.host.run(["sysctl", "-qw", "net.ipv6.icmp.ratelimit=0"])
        self.host.run(["sysctl", "-qew", "net.ipv4.icmp_msgs_burst=10000"], check=False)
        if self.group.families == "ipv4":
            self.host.run(["ip", "-6", "address", "flush", "dev", "eth0", "scope", "global"])
        elif self.group.families == "ipv6":
            self.host.run(["ip", "-4", "address", "flush", "dev", "eth0"])
        if self.group.firewall:
            self.host.run(["nft", "-f", "-"], input=FIREWALL)
        if self.group.advertises:
            self.set_probe_target(exists=True)

        self._settings = settings
        self._configure(self.group)
        if may_fill:
            self.host.run(["mkdir", "-p", "-m", "700", STATE])
            self.host.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_SIZE},mode=700", "tmpfs", STATE])
        if fake_clock:
            self.change_clocks(0.0, 1.0)
            (self.host.folder / "fake_clock").mkdir()
            (self.host.folder / "fake_clock" / "sitecustomize.py").write_text(SITECUSTOMIZE.format(path=CLOCK))
            self._environment = {"PYTHONPATH": FAKE_CLOCK}

        self.pinger = Pinger(self._reactor, self.host, PROBE_PORT if self.group.advertises else None)

    def _configure(self, group: Group) -> None:
        keys = {
            "name": self._configured_name,
            "stateDir": STATE,
            "role": group.role,
            **self._routing_keys(group),
            **self._settings,
        }
        text = "".join(f"{key}: {json.dumps(value)}\n" for key, value in keys.items())
        (self.host.folder / "node.yaml").write_text(text)

    def _routing_keys(self, group: Group) -> dict[str, object]:
        keys: dict[str, object] = {} if self._roams else {"publicEndpoint": self._endpoints()}
        if group.role == "peer":
            keys["forwarding"] = "host"
        if group.advertises:
            keys["advertise"] = [str(prefix) for prefix in group.advertises if prefix != DEFAULT_ROUTE]
            keys["advertiseDefaults"] = DEFAULT_ROUTE in group.advertises
            keys["exitProbe"] = f"[{self._probe_address()}]:{PROBE_PORT}"
        return keys

    def _endpoints(self) -> list[str]:
        return [str(self.host.address(family)) for family in (4, 6) if self.group.families in ("both", f"ipv{family}")]

    def _probe_address(self) -> str:
        return str(PROBE_TARGETS[self.host.number])

    @property
    def up(self) -> bool:
        return self.daemon is not None and self.daemon.running and not self._stopping

    @property
    def has_crashed(self) -> bool:
        """Whether the daemon has exited without being asked to."""
        return self.daemon is not None and not self.daemon.running and not self._stopping

    def start_daemon(self) -> None:
        """Start the daemon unless it is up. If it is shutting down, it is started after its exit."""
        if self.up:
            return
        if self._stopping and self.daemon is not None and self.daemon.running:
            self._restart_pending = True
            self._reactor.call(RESTART_POLL, self._retry_start)
            return
        self._stopping = self._restart_pending = self.paused = False
        if self._off:
            self._off = False
            self._set_link_state("up")
        argv = ["smeg-node", "--config", "node.yaml"]
        self.daemon = self.host.start(argv, env=self._environment)

    def _retry_start(self) -> None:
        if self._restart_pending:
            self.start_daemon()

    def stop_daemon(self) -> None:
        if self.up and self.daemon is not None:
            self._stopping = True
            self.daemon.interrupt()

    def kill_daemon(self) -> None:
        self._stopping = self._restart_pending = self.paused = False
        if self.daemon is not None:
            self.daemon.kill9()
        self.daemon = None

    def lose_power(self) -> None:
        """Take the link down first, so that no reset is sent. Only the disk survives."""
        self._set_link_state("down")
        self._off = True
        self.kill_daemon()
        for interface in self.interfaces():
            self.host.run(["ip", "link", "delete", interface], check=False)

    def pause(self) -> None:
        if self.up and self.daemon is not None:
            self.paused = True
            self.daemon.stall()

    def resume(self) -> None:
        if self.paused and self.daemon is not None:
            self.paused = False
            self.daemon.resume()

    def update_peak_memory(self) -> None:
        if self.daemon is not None:
            found = re.search(r"VmHWM:\s*(\d+)", read_proc(f"/proc/{self.daemon.pid}/status"))
            if found:
                peak_kib = int(found[1])
                self.peak_memory = max(self.peak_memory, peak_kib / 1024)

    def log(self) -> str:
        with suppress(OSError):
            return (self.host.folder / "smeg-node.log").read_text(errors="replace")
        return ""

    @property
    def uplink_host(self) -> Host:
        """The host that is linked to the switch: this one, or the router of its NAT."""
        return self.nat.router if self.nat is not None else self.host

    def _set_link_state(self, state: str) -> None:
        self._world.run(["ip", "link", "set", self.host.link, state]).check_returncode()

    def change_address(self) -> None:
        """Give the host or its NAT another underlay address."""
        if self.nat is not None:
            self.nat.move()
            return

        old_offset = _ADDRESS_STEP * self._address_changes
        self._address_changes += 1
        for family in (4, 6):
            old = self.host.address(family) + old_offset
            new = old + _ADDRESS_STEP
            if str(old) in self.host.run(["ip", f"-{family}", "address", "show", "dev", "eth0"]).stdout:
                length = 16 if family == 4 else 64
                self.host.run(["ip", "address", "del", f"{old}/{length}", "dev", "eth0"])
                self.host.run(["ip", "address", "add", f"{new}/{length}", "dev", "eth0"])

    def interfaces(self) -> list[str]:
        names = (line.partition(":")[0].strip() for line in self.host.counters("dev").splitlines())
        return [name for name in names if name.startswith("smeg-")]

    def sent(self) -> tuple[int, int]:
        """The packets and bytes that it has sent over its link to the underlay."""
        line = next(line for line in self.host.counters("dev").splitlines() if line.strip().startswith("eth0:"))
        fields = line.partition(":")[2].split()
        return int(fields[_SENT_PACKETS_COLUMN]), int(fields[_SENT_BYTES_COLUMN])

    def hop_limit_drops(self) -> int:
        """The number of packets dropped here for an expired hop limit, or for another header error."""
        lines = (line.split() for line in self.host.counters("snmp6").splitlines())
        return next((int(count) for name, count in lines if name == "Ip6InHdrErrors"), 0)

    def set_probe_target(self, exists: bool) -> None:
        """Make the exit probe of this host, and the health check of its service address, succeed or fail."""
        verb = "replace" if exists else "del"
        self.host.run(["ip", "-6", "address", verb, f"{self._probe_address()}/128", "dev", "lo"], check=False)
        if self.service_program is not None:
            self.service_program.set_listening(exists)

    def fill_disk(self) -> None:
        script = f"dd if=/dev/zero of={STATE}/filler bs=64k; dd if=/dev/zero bs=512 >>{STATE}/filler; true"
        self.host.run(["sh", "-c", script])

    def free_disk(self) -> None:
        self.host.run(["rm", "-f", f"{STATE}/filler"])

    def root_key(self, mesh: str) -> Secret:
        """The root key of a mesh that this host has created."""
        folders = (self.host.folder / "state" / MESHES).iterdir()
        (folder,) = (each for each in folders if json.loads((each / DESCRIPTION.name).read_text())["name"] == mesh)
        return Secret(b64decode((folder / ROOT_KEY.name).read_text()))

    def corrupt(self) -> None:
        """Make the database unreadable, but keep the keys."""
        for path in (self.host.folder / "state").glob("state.db*"):
            path.write_bytes(b"\xa5" * max(4096, path.stat().st_size))

    def clone_from(self, other: RealHost) -> None:
        """Copy another host's state and configuration, but not its address. Raises `LocalError` if the daemon is up."""
        if self.daemon is not None and self.daemon.running:
            raise LocalError("daemon-up", f"the daemon of {self.name} is up: stop it before its state is replaced")
        self.kill_daemon()
        state = self.host.folder / "state"
        # The folder itself stays, because it may be a mount point.
        self.host.run(["find", STATE, "-mindepth", "1", "-delete"], check=False)

        # Pause the other daemon to get a consistent snapshot.
        needs_pause = other.up and not other.paused
        if needs_pause:
            other.pause()
        shutil.copytree(other.host.folder / "state", state, dirs_exist_ok=True)
        if needs_pause:
            other.resume()

        self._configured_name = other._configured_name
        self._settings = other._settings
        self._configure(other.group)
        if other.group.advertises:
            self.set_probe_target(exists=True)

    def change_clocks(self, jump: float, rate: float) -> None:
        """The wall clock jumps by `jump` seconds, and the monotonic clock counts `rate` seconds in a second."""
        self._clock_ahead += jump
        new = self.host.folder / "clock.new"
        new.write_text(f"{self._clock_ahead} {rate}\n")
        new.rename(self.host.folder / "clock")
