"""A host of the real world: its namespace, its daemon as a process that can be killed, and its disk."""

from __future__ import annotations

import json
import re
import shutil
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
from scenarios.script.model import Group
from smeg.errors import LocalError
from smeg.model.routes.load_balancing import DEFAULT

RESTART_POLL = 0.1
"""Seconds between two checks whether a daemon that is to be restarted has ended."""
CLOCK = f"{HOME}/clock"
FAKE_CLOCK = f"{HOME}/fake_clock"
STATE = f"{HOME}/state"
DISK_SIZE = "8m"
"""The size of a disk that may become full."""
PROBE_TARGETS = IPv6Network("fd78::/64")
"""The network with the targets of exit probes."""
PROBE_PORT = 443


class RealHost:
    def __init__(self, world: World, reactor: Reactor, name: str, group: Group, patience: float) -> None:
        self.name = name
        self.group = group
        self._world = world
        self._reactor = reactor
        self.host = world.host(name)
        self.nat: Nat | None = None
        self.daemon: Process | None = None
        self.paused = False
        self._off = False
        self._ending = False
        self._restart_pending = False
        self._moves = 0
        self._roams = False
        self._clock_ahead = 0.0
        self._environment: dict[str, str] = {}
        self._settings: Mapping[str, object] = {}
        self._configured_name = name
        self.peak_memory = 0.0
        """MiB, of all daemons that this host has had."""
        socket = self.host.folder.parent / "smegmesh" / "control.sock"
        self.polling = ControlClient(reactor, socket, 5.0 * patience)
        self.commands = ControlClient(reactor, socket, 60.0 * patience)
        self.pinger: Pinger | None = None

    def prepare(self, settings: Mapping[str, object], fake_clock: bool, may_fill: bool, roams: bool = False) -> None:
        """Write the configuration, and set up the host for the script's faults. `roams`: whether the daemon has to find
        its addresses itself."""
        self._roams = roams
        # Otherwise the host would answer only some of the packets that end here. Not every kernel has the second
        # setting.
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
            keys["advertise"] = [str(prefix) for prefix in group.advertises if prefix != DEFAULT]
            keys["advertiseDefaults"] = DEFAULT in group.advertises
            keys["exitProbe"] = f"[{self._probed()}]:{PROBE_PORT}"
        return keys

    def _endpoints(self) -> list[str]:
        return [str(self.host.address(family)) for family in (4, 6) if self.group.families in ("both", f"ipv{family}")]

    def _probed(self) -> str:
        return str(PROBE_TARGETS[self.host.number])

    @property
    def up(self) -> bool:
        return self.daemon is not None and self.daemon.running and not self._ending

    @property
    def died(self) -> bool:
        """Whether the daemon has ended by itself."""
        return self.daemon is not None and not self.daemon.running and not self._ending

    def begin(self) -> None:
        """Start the daemon, unless it is up. If it is just ending, it is started after that."""
        if self.up:
            return
        if self._ending and self.daemon is not None and self.daemon.running:
            self._restart_pending = True
            self._reactor.call(RESTART_POLL, self._retry_begin)
            return
        self._ending = self._restart_pending = self.paused = False
        if self._off:
            self._off = False
            self._plug("up")
        argv = ["smeg-node", "--config", "node.yaml"]
        self.daemon = self.host.start(argv, env=self._environment)

    def _retry_begin(self) -> None:
        if self._restart_pending:
            self.begin()

    def end(self) -> None:
        """End the daemon as a service manager does."""
        if self.up and self.daemon is not None:
            self._ending = True
            self.daemon.interrupt()

    def kill_daemon(self) -> None:
        self._ending = self._restart_pending = self.paused = False
        if self.daemon is not None:
            self.daemon.kill9()
        self.daemon = None

    def lose_power(self) -> None:
        """The host is silent at once, and keeps only its disk."""
        self._plug("down")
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
            self.peak_memory = max(self.peak_memory, int(found[1]) / 1024 if found else 0.0)

    def log(self) -> str:
        with suppress(OSError):
            return (self.host.folder / "smeg-node.log").read_text(errors="replace")
        return ""

    @property
    def edge(self) -> Host:
        """The host that is linked to the switch: this one, or the router of its NAT."""
        return self.nat.router if self.nat is not None else self.host

    def _plug(self, state: str) -> None:
        self._world.run(["ip", "link", "set", self.host.link, state]).check_returncode()

    def move(self) -> None:
        """Give the host another address in the underlay, as if it had been carried elsewhere."""
        if self.nat is not None:
            self.nat.move()
            return
        before, self._moves = self._moves, self._moves + 1
        for family in (4, 6):
            old, new = (self.host.address(family) + 256 * moves for moves in (before, self._moves))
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
        return int(fields[9]), int(fields[8])

    def ended_by_hop_limit(self) -> int:
        """How many packets ended here because of their hop limits, or because their headers had another error."""
        lines = (line.split() for line in self.host.counters("snmp6").splitlines())
        return next((int(count) for name, count in lines if name == "Ip6InHdrErrors"), 0)

    def set_probe_target(self, exists: bool) -> None:
        """Make the exit probe of this host succeed or fail."""
        verb = "replace" if exists else "del"
        self.host.run(["ip", "-6", "address", verb, f"{self._probed()}/128", "dev", "lo"], check=False)

    def fill_disk(self) -> None:
        script = f"dd if=/dev/zero of={STATE}/filler bs=64k; dd if=/dev/zero bs=512 >>{STATE}/filler; true"
        self.host.run(["sh", "-c", script])

    def free_disk(self) -> None:
        self.host.run(["rm", "-f", f"{STATE}/filler"])

    def corrupt(self) -> None:
        """Make the database unreadable, but keep the keys."""
        for path in (self.host.folder / "state").glob("state.db*"):
            path.write_bytes(b"\xa5" * max(4096, path.stat().st_size))

    def become(self, other: RealHost) -> None:
        """Become a copy of another host, but keep the address. Raises `LocalError` while the daemon is up."""
        if self.daemon is not None and self.daemon.running:
            raise LocalError("daemon-up", f"the daemon of {self.name} is up: stop it before its state is replaced")
        self.kill_daemon()
        state = self.host.folder / "state"
        # The folder itself stays, because it may be a mount point.
        self.host.run(["find", STATE, "-mindepth", "1", "-delete"], check=False)
        # The copy has to show the state at a single moment, so the other daemon is stopped meanwhile.
        pauses = other.up and not other.paused
        if pauses:
            other.pause()
        shutil.copytree(other.host.folder / "state", state, dirs_exist_ok=True)
        if pauses:
            other.resume()
        self._configured_name, self._settings = other._configured_name, other._settings
        self._configure(other.group)
        if other.group.advertises:
            self.set_probe_target(exists=True)

    def change_clocks(self, jump: float, rate: float) -> None:
        """The wall clock jumps by `jump` seconds, and the monotonic clock counts `rate` seconds in a second."""
        self._clock_ahead += jump
        new = self.host.folder / "clock.new"
        new.write_text(f"{self._clock_ahead} {rate}\n")
        new.rename(self.host.folder / "clock")
