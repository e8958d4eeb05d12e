"""A WireGuard device actor in virtual time, with an interface in memory that records what is done to it."""

from collections.abc import Iterable
from functools import cache
from ipaddress import IPv6Address

from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.interface import Runtime
from actors.runtime.virtual import VirtualRuntime
from actors.wireguard_device.actor import InterfaceSettings, WireGuardDeviceActor
from scenarios.simulated.fakes import LiteralUnderlay
from smeg import messages as m
from smeg.documents.certificates import Role as NodeRole
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import OwnRecord
from smeg.edges.wireguard.dry_run import DryRunBackend
from smeg.errors import LocalError
from smeg.model.host_setup.hooks import Hooks
from smeg.model.membership.members import Members
from smeg.model.tunnels.interface import Backend, InterfaceSpec, InterfaceState, Operation, SetPeer, WgPeer
from smeg.util.replacing import replace
from tests.actors.mailboxes import registry_of
from tests.helpers.builders import MadeMesh, NodeStore

HOME = MadeMesh("home")
OWN, OTHER = HOME.founder("own"), HOME.founder("other", serial=2)
HERE, THERE = Endpoint("192.0.2.1", 51820), Endpoint("192.0.2.2", 51820)
NAMED = Endpoint("other.example", 51820)
FEW, MANY = 50, 6000
CONFIGURED = m.InterfaceConfigured(HOME.id, 1420, 25, False, Hooks())
PLAIN = InterfaceSettings((51820,), CONFIGURED, 0.0)
SETTLED = 60.0
"""Seconds until all peers have been sent a keepalive."""


@cache
def members(count: int, endpoint: Endpoint = HERE) -> Members:
    """This node and other members, `count` in total, all with the same endpoint."""
    store = NodeStore(HOME.id)
    for node in (OWN, OTHER):
        store.take([*node.certificates, node.record(1, OwnRecord(node.label, (), (endpoint,))).raw])
    table = dict(store.members.items())
    pattern = table[OTHER.key]
    for number in range(count - len(table)):
        # These members have no signed documents, because the WireGuard device actor does not check any.
        key = NodeKey(number.to_bytes(32, "big"))
        standing = replace(pattern.certified, wireguard=key)
        table[key] = replace(pattern, key=key, certified=standing, address=IPv6Address(2**125 + number))
    return Members.of(table)


class Device(DryRunBackend):
    """An interface in memory. It records when it was planned and read, and cannot be read while `broken` is set."""

    def __init__(self, runtime: VirtualRuntime) -> None:
        super().__init__()
        self.planned: list[float] = []
        self.reads: list[float] = []
        self.set: list[WgPeer] = []
        self.broken = False
        self._runtime = runtime

    def read(self) -> InterfaceState:
        self.reads.append(self._runtime.time)
        if self.broken:
            raise LocalError("device-failed", "it cannot be read")
        return super().read()

    def apply(self, operations: tuple[Operation, ...]) -> None:
        self.planned.append(self._runtime.time)
        self.set += [operation.peer for operation in operations if isinstance(operation, SetPeer)]
        super().apply(operations)


class Names(LiteralUnderlay):
    """An underlay that records which endpoints were resolved. `resolves_to` has the address of each."""

    def __init__(self) -> None:
        self.resolves_to: dict[Endpoint, Endpoint] = {HERE: HERE, THERE: THERE}
        self.asked: list[Endpoint] = []
        self.echoed: list[IPv6Address] = []

    def send_echo(self, interface: str, to: IPv6Address, number: int, size: int) -> None:
        self.echoed.append(to)

    def candidates(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        self.asked += endpoints
        return tuple(self.resolves_to[endpoint] for endpoint in endpoints if endpoint in self.resolves_to)


class Recipient(Actor):
    """Receives everything that the WireGuard device actor sends, in place of the real recipients."""

    kind = ActorKind.CONTROL

    def __init__(self, runtime: Runtime) -> None:
        super().__init__(runtime)
        self.received: list[object] = []

    def handle(self, message: object, now: float) -> Iterable[object]:
        self.received.append(message)
        return []


class Bench:
    """A WireGuard device actor and one recipient of its messages. Its members are on the interface already, and have
    been sent a keepalive."""

    def __init__(
        self,
        count: int,
        endpoint: Endpoint = HERE,
        client: bool = False,
        settings: InterfaceSettings = PLAIN,
        runs: float = SETTLED,
    ) -> None:
        self.client = client
        self.runtime = VirtualRuntime(1)
        self.runtime.tracing = False
        self.device, self.names = Device(self.runtime), Names()
        self.count = count
        host = self.runtime.host("here")
        recipient = Recipient(host)
        self.received = recipient.received
        spec = InterfaceSpec("smeg-home", OWN.wireguard, 51820, 1420)
        actor = WireGuardDeviceActor(host, HOME.id, OWN.key, spec, settings, self._open, self.names)
        self._address = actor.address
        for each in (recipient, actor):
            host.start(each).tell(
                registry_of(1, {(kind, ""): recipient.address for kind in (ActorKind.CONTROL, ActorKind.HOST)})
            )
        self.move_members(endpoint)
        self.runtime.run(runs)
        self.warned = warnings(self)
        self.forget()

    def _open(self, spec: InterfaceSpec) -> Backend:
        self.device.open(spec)
        return self.device

    def forget(self) -> None:
        """Clear everything that was counted."""
        for counted in (self.device.planned, self.device.set, self.device.reads, self.names.asked, self.received):
            counted.clear()

    def move_members(self, endpoint: Endpoint) -> None:
        """Tell the actor that all members are at another endpoint."""
        found = members(self.count, endpoint)
        if self.client:
            own = found[OWN.key]
            grant = replace(own.certified.grant, role=NodeRole.CLIENT)
            found = found.change({OWN.key: replace(own, certified=replace(own.certified, grant=grant))})
        self.on_message(m.MembersChanged(HOME.id, found))

    def on_message(self, message: object) -> None:
        self._address.tell(message)

    def run(self, seconds: float) -> None:
        self.runtime.run(self.runtime.time + seconds)

    def endpoints(self) -> set[Endpoint | None]:
        return {peer.endpoint for peer in self.device.read().peers.values()}

    @property
    def failures(self) -> list[str]:
        return [message.problem.code for message in self.received if isinstance(message, m.InterfaceFailed)]


def warnings(bench: Bench) -> list[list[str]]:
    found = [message for message in bench.received if isinstance(message, m.ProblemsChanged)]
    return [[problem.code for problem in message.problems] for message in found]
