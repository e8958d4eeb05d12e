"""Implements `Testbed` with real daemons and real WireGuard in network namespaces.

All hosts are inside one `World`, a set of namespaces that the kernel cleans up however the run ends.
"""

import logging
import time
from collections.abc import Callable, Mapping, Sequence
from ipaddress import IPv6Address, IPv6Network
from itertools import permutations
from pathlib import Path
from typing import Any

from scenarios.real.actions import RealActions
from scenarios.real.control_client import Reply
from scenarios.real.hosts import World
from scenarios.real.limits import KernelFeatures, limits, moves_peers, needs_slow_links
from scenarios.real.mesh_builder import MeshBuilder
from scenarios.real.nat import Nat
from scenarios.real.packets import RealPackets
from scenarios.real.reactor import Reactor
from scenarios.real.real_host import RealHost
from scenarios.real.service_client import ServiceProgram
from scenarios.real.underlay import Underlay
from scenarios.real.views import ViewPoller
from scenarios.runner.mesh_commands import NO_SERVICE, MeshCommands, OnResult
from scenarios.runner.testbed import DaemonView, Observer, PacketPath, ResolvedAction
from scenarios.runner.traffic import Traffic
from scenarios.script import actions as a
from scenarios.script import expectations as e
from scenarios.script.model import Begins, Group, Script
from scenarios.script.verb import Command
from smeg.errors import LocalError, Problem
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.util.replacing import replace

MAX_HOSTS = 64
DEFAULT_HOSTS = 12
INTERNET_ADDRESS = IPv6Address("2001:db8::1")
"""The destination for tracing a default route. The first address of `::/0` would be loopback."""
TIMEOUT = 60.0
"""Seconds that each step of the set-up may take."""
IDLE_TIME = 3.0
"""Seconds for which all views must stay converged before the timeline starts. Doubled if routes have to converge too:
with several meshes, or if a host advertises a prefix."""
LOOP_PROBE_INTERVAL = 0.5
"""Seconds between the pings that look for routing loops, for each pair of hosts."""
MAX_LOOP_PROBES = 200
"""The limit on such pairs."""
LOG_LINES = 3
"""The number of log lines in the error about a crashed daemon."""
_log = logging.getLogger(__name__)


class RealTestbed:
    """The namespaces, daemons and links of one run. It polls each daemon for its view of the mesh."""

    def __init__(
        self, script: Script, nodes: int, patience: float, features: KernelFeatures, logs: Path | None = None
    ) -> None:
        """`patience` multiplies the testbed's timeouts. `close` saves the daemons' logs in the folder `logs`."""
        self._logs = logs
        self._script = script
        self._groups: dict[str, Group] = dict(script.names(nodes))
        self._nodes = nodes
        self._patience = patience
        self._features = features
        self._reactor = Reactor()
        self._world: World | None = None
        self._idle_at = float("inf")
        self.limits = limits(script, features)
        self.hosts: dict[str, RealHost] = {}
        self.views: dict[str, ViewPoller] = {}

        slowest = max((group.latency for group in self._groups.values()), default=0.0)
        added = max((event.action.by for event in script.timeline if isinstance(event.action, a.Delay)), default=0.0)
        self.packets = RealPackets(self._reactor, self.hosts, patience + 4 * (slowest + added))
        sending = (self.packets.exchange, self._reactor.call, lambda: self.now, self.packets.timeout)
        self.traffic = Traffic(*sending)
        self._loop_probes = Traffic(*sending)

    @property
    def now(self) -> float:
        return time.monotonic() - self._idle_at

    def set_up(self, observer: Observer) -> None:
        self._observer = observer
        self._world = World()
        self._create_hosts(self._world, observer)
        uplink_hosts = dict.fromkeys(host.uplink_host for host in self.hosts.values())
        underlay = Underlay(self._world, uplink_hosts, self._features.netem, needs_slow_links(self._script))
        self._actions = RealActions(self.hosts, self.views, underlay)
        MeshBuilder(self._script, self.hosts, self.views, self._wait).build(self._nodes)
        founders = self._script.founders(self._nodes)
        root_keys = {mesh: self.hosts[founder].root_key(mesh) for mesh, founder in founders.items()}
        self._commands = MeshCommands(self._script, self._nodes, self.request, observer, root_keys)

        for host in self.hosts.values():
            link = underlay.links.by_name[host.uplink_host.link]
            link.delays["own"] = host.group.latency
            link.losses["own"] = host.group.loss
            link.without_udp = not host.group.udp
        underlay.apply()

        for host in self.hosts.values():
            if host.group.begins is Begins.OFF:
                host.lose_power()
        self._wait_until_idle()

        self._update_addresses()
        self.packets.begin()
        if self._script.uses(e.NoLoop):
            pairs = tuple(permutations(self.hosts, 2))
            stride = len(pairs) // MAX_LOOP_PROBES + 1
            self._loop_probes.begin("all", pairs[::stride], LOOP_PROBE_INTERVAL)
        self._idle_at = time.monotonic()

    def _create_hosts(self, world: World, observer: Observer) -> None:
        settings: dict[str, object] = {**self._script.settings, "backend": self._features.backend}
        if any(DEFAULT_ROUTE in group.advertises for group in self._script.hosts):
            settings["acceptDefaults"] = True
        uses = self._script.uses
        roams = moves_peers(self._script)
        for number, (name, group) in enumerate(self._groups.items(), 1):
            host = RealHost(world, self._reactor, name, group, self._patience)
            self.hosts[name] = host

            shared = next((one.nat for one in self.hosts.values() if one.group is group and one.nat), None)
            if group.nat and group.lan == "shared" and shared is not None:
                host.nat = shared
                shared.add_host(host.host)
            elif group.nat:
                host.nat = Nat(world, host.host, f"nat{number}", number, group.ports == "kept")

            bridge = {"advertiseRoutes": True} if group.name in self._script.bridges else {}
            moves = roams and group.role == "peer"
            host.prepare({**settings, **bridge}, fake_clock=uses(a.Clock), may_fill=uses(a.DiskFull), roams=moves)
            if uses(a.Serve):
                host.service_program = ServiceProgram(self._reactor, host.host)
            self.views[name] = ViewPoller(self._reactor, host, observer, self._patience, queues=uses(e.Bounded))

    def _wait_until_idle(self) -> None:
        routed = len(self._script.meshes) > 1 or self._script.has_exits
        idle_time = 2 * IDLE_TIME if routed else IDLE_TIME
        timeout = TIMEOUT * self._patience
        began = time.monotonic()
        idle_since = began
        while time.monotonic() < idle_since + idle_time:
            self.run(0.2)
            why = self._why_not_idle()
            if not why:
                continue
            idle_since = time.monotonic()
            if idle_since > began + timeout:
                what = f"{self._script.name} is not at rest {timeout:g} s after its start: {why}"
                raise LocalError("never-at-rest", what, "see whether its meshes can work")

    def _why_not_idle(self) -> str:
        """Describe a view that has not converged yet. Empty if all have."""
        off = {name for name, group in self._groups.items() if group.begins is Begins.OFF}
        for mesh in self._script.meshes:
            members = set(self._script.first_members(mesh, self._nodes))
            digests = set()
            for name in members - off:
                view = self.daemon_view(name, mesh)
                if view is None or view.leader is None:
                    return f"{name} is not in {mesh}"
                if set(self.members(name, mesh)) != members or view.silent != off & members:
                    return f"{name} has not found all others in {mesh}"
                digests.add(view.digest)
            if len(digests) > 1:
                return f"the members of {mesh} know {len(digests)} different things"
        return ""

    def _wait(self, what: str, until: Callable[[], bool]) -> None:
        """Wait until a condition is true. Raises `LocalError` if that takes too long."""
        limit = TIMEOUT * self._patience
        end = time.monotonic() + limit
        while not self._reactor.run(0.1, until):
            self._check_daemons()
            if time.monotonic() > end:
                raise LocalError("never-formed", f"not within {limit:g} s: {what}", "try again with more --patience")

    def run(self, seconds: float) -> None:
        """Advance time. Raises `LocalError` if a daemon crashes."""
        self._reactor.run(seconds)
        self._check_daemons()
        if self.now >= 0:
            for host in self.packets.take_hosts_with_loops():
                self._observer.report_loop((host, "somewhere", host))

    def _check_daemons(self) -> None:
        for host in self.hosts.values():
            if host.has_crashed:
                last = " ".join(host.log().strip().splitlines()[-LOG_LINES:])
                raise LocalError("daemon-ended", f"the daemon of {host.name} ended by itself: {last}", "see its log")

    def do(self, act: ResolvedAction) -> None:
        if isinstance(act.action, Command):
            self._commands.do(act.action, act, self.now)
        else:
            self._actions.do(act)

    def request(self, host: str, command: str, on_result: OnResult | None = None, **arguments: Any) -> None:
        def on_reply(reply: Reply) -> None:
            if isinstance(reply, Problem):
                self._observer.report_problem(host, f"{command}: {reply.code}")
            if on_result is not None:
                on_result(None if isinstance(reply, Problem) else reply)

        self.hosts[host].commands.ask(on_reply, command, **arguments)

    def close(self) -> None:
        """Destroy the namespaces, even if the logs cannot be saved."""
        try:
            self._save_logs()
        except OSError as error:
            # The results of the run are worth more than the logs.
            _log.warning("cannot leave the logs of the daemons: %s", error)
        self._reactor.close()
        if self._world is not None:
            self._world.close()

    def _save_logs(self) -> None:
        if self._logs is not None and self.hosts:
            self._logs.mkdir(parents=True, exist_ok=True)
            for name, host in self.hosts.items():
                (self._logs / f"{name}.log").write_text(host.log())

    def daemon_view(self, host: str, mesh: str) -> DaemonView | None:
        return self.views[host].daemon_view(mesh) if self.hosts[host].up else None

    def members(self, host: str, mesh: str) -> Mapping[str, str]:
        view = self.views[host].by_mesh.get(mesh)
        return {name: str(row["address"]) for name, row in view.rows.items()} if view is not None else {}

    def is_member(self, host: str, mesh: str, name: str) -> bool:
        return name in self.members(host, mesh)

    def has_record(self, host: str, mesh: str, name: str) -> None:
        return None

    def succession(self, mesh: str) -> tuple[str, ...]:
        ids: dict[str, str] = {}
        for views in self.views.values():
            if mesh not in views.by_mesh:
                continue
            for name, row in views.by_mesh[mesh].rows.items():
                if row["role"] == "peer":
                    ids[name] = str(row["node"])

        # Node ids are in base32, where letters sort before digits.
        return tuple(sorted(ids, key=lambda name: [(character.isdigit(), character) for character in ids[name]]))

    def relay(self, client: str) -> str | None:
        for view in self.views[client].by_mesh.values():
            row = view.rows.get(client)
            if row is not None and row["via"]:
                return str(row["via"][0]["name"])
        return None

    def _update_addresses(self) -> None:
        for views in self.views.values():
            for mesh, view in views.by_mesh.items():
                for name, row in view.rows.items():
                    self.packets.addresses[name, mesh] = row["address"]

    def traceroutes(self, pairs: Sequence[tuple[str, str]]) -> list[PacketPath]:
        self._update_addresses()
        return self.packets.trace([(sender, self.packets.address(sender, to)) for sender, to in pairs])

    def ping_pairs(self, pairs: Sequence[tuple[str, str]]) -> list[PacketPath]:
        self._update_addresses()
        return self.packets.deliver(pairs)

    def path(self, sender: str, to: str) -> str:
        rows = (view.rows[to] for view in self.views[sender].by_mesh.values() if to in view.rows)
        return next((str(row["path"]) for row in rows), "none")

    def trace_to_prefix(self, senders: Sequence[str], prefix: IPv6Network) -> list[PacketPath]:
        self._update_addresses()
        target = str(INTERNET_ADDRESS if INTERNET_ADDRESS in prefix else next(iter(prefix.hosts())))
        # Packets leave the mesh at the last host that answers, even if there is nothing behind it.
        paths = self.packets.trace([(sender, target) for sender in senders])
        return [replace(path, arrived=True) for path in paths]

    def connect_to_service(self, senders: Sequence[str]) -> list[PacketPath]:
        address = self._commands.service_address
        if address is None:
            return [PacketPath((sender,), False, NO_SERVICE) for sender in senders]
        return self.packets.connect(senders, address)

    def interfaces(self, host: str) -> int:
        return len(self.hosts[host].interfaces())

    def deepest_queue(self) -> int:
        return max((views.deepest for views in self.views.values()), default=0)

    def largest_memory(self) -> float | None:
        return max((host.peak_memory for host in self.hosts.values()), default=None)

    def sent(self) -> dict[str, tuple[int, int]]:
        return {name: host.sent() for name, host in self.hosts.items()}

    def marks(self) -> tuple[str, ...]:
        return ()
