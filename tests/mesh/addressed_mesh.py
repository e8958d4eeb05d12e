"""A simulated mesh whose members have had IPv4 addresses for a long time, and newcomers that draw the same numbers."""

from collections.abc import Callable, Iterable, Mapping
from ipaddress import IPv4Interface
from typing import Any

from actors.control.mailbox import Inbox
from actors.node.environment import ActorEnvironment
from scenarios.simulated.fakes import MemoryDisk, NullDevice
from scenarios.simulated.network import Network
from scenarios.simulated.population import populate
from scenarios.simulated.simulation import Host, World
from smeg import messages as m
from smeg.crdt.document_store import DocumentStore
from smeg.documents.annexes import seal_annex
from smeg.documents.keys import NodeKey, new_secret, node_key
from smeg.model.addressing import ipv4
from smeg.model.membership.initial_sync import InitialSync
from smeg.model.routes.route_policy import RoutePolicy
from smeg.util.replacing import replace


class WatchedHost(Host):
    """Remembers each IPv4 address that its interface was to have."""

    _device = NullDevice

    def __init__(self, world: World, number: int) -> None:
        super().__init__(world, number)
        self.addresses: list[IPv4Interface] = []
        self.has_documents = True
        self.initial_sync = InitialSync.UNDER_WAY

    def _environment(self, settings: Mapping[str, Any]) -> ActorEnvironment:
        environment = super()._environment(settings)
        if self.has_documents:
            return environment
        return replace(environment, document_store=lambda mesh: DocumentStore(mesh, self.world.verifier))

    def on_message(self, message: Inbox) -> None:
        super().on_message(message)
        if isinstance(message, m.RoutesChanged) and message.address and [message.address] != self.addresses[-1:]:
            self.addresses.append(message.address)
        if isinstance(message, m.FactsChanged):
            self.initial_sync = message.members.initial_sync

    def draw_key(self, is_wanted: Callable[[NodeKey], bool]) -> None:
        secrets = (new_secret(self.runtime.entropy) for _ in range(10**6))
        self.identity = next(secret for secret in secrets if is_wanted(node_key(secret)))
        self.key = node_key(self.identity)
        self.disk = MemoryDisk(self.identity, self.curve)

    def numbers(self) -> dict[NodeKey, int]:
        """The numbers of all members, as this host sees them."""
        view = self.dashboard.find("demo")
        return dict(view.facts.numbers.kept)

    def join(self, token: str) -> None:
        """Begin to join, without waiting for the answer."""
        assert self.console is not None
        self.console.tell(m.Request(10**6, "join-mesh", {"token": token}))


class AddressedMesh(World):
    """The key of each newcomer draws the number of a member, and is lower than that member's.

    The last `off` members are clients whose hosts are off. In `lockstep` all messages take equally long. Then many
    arrive together, which takes far less time to simulate.
    """

    def __init__(
        self, members: int, newcomers: int, seed: int = 1, off: int = 0, lockstep: bool = False, **settings: Any
    ) -> None:
        super().__init__(seed, 0, routes=RoutePolicy(ipv4=True), **settings)
        self.runtime.tracing = False
        if lockstep:
            self.network = Network(self.runtime, sigma=0.0)
        self.members = [WatchedHost(self, number + 1) for number in range(members)]
        self.newcomers = [WatchedHost(self, members + number + 1) for number in range(newcomers)]
        self.running = self.members[: members - off]
        self.watched = [*self.running, *self.newcomers]
        self.hosts = list(self.watched)
        self.mesh = populate(self, self.members, self.members[members - off :])
        self.holders: dict[int, WatchedHost] = {}
        for host in self.members:
            self.holders[ipv4.choose_number(host.key, 0, self.holders)] = host
        self.add_documents(
            seal_annex(self.mesh, host.key, ipv4.LABEL, 2, ipv4.encode_number(number), host.identity).raw
            for number, host in self.holders.items()
        )
        for host in self.newcomers:
            host.has_documents = False
            host.draw_key(self._would_take_an_address)

    def add_documents(self, documents: Iterable[bytes]) -> None:
        self.know(self.mesh, [*self.store(self.mesh).documents(), *documents])

    def _would_take_an_address(self, key: NodeKey) -> bool:
        holder = self.holders.get(ipv4.choose_number(key, 0, ()))
        return holder is not None and key < holder.key

    def begin(self) -> str:
        """Start all hosts. Returns a token for the newcomers."""
        self.start()
        self.run(5.0)
        return str(self.members[0].ask("invite", mesh="demo", uses=len(self.newcomers))["token"])

    def moved(self) -> list[str]:
        """The names of the earlier members that have had another address than theirs, or that are no longer seen with
        it."""
        seen = self.watched[-1].numbers()
        lost = [host for number, host in self.holders.items() if seen.get(host.key) != number]
        return [host.name for host in (*lost, *(host for host in self.running if len(host.addresses) != 1))]

    def agree(self, hosts: list[WatchedHost]) -> bool:
        """Whether each of these hosts has an address of its own, and all of them know it."""
        first = hosts[0].numbers()
        own = {host.key: int(host.addresses[-1].ip) & 0xFFFF for host in hosts if host.addresses}
        if len(own) < len(hosts) or not own.items() <= first.items():
            return False
        return all(host.numbers() == first for host in hosts)


def join_at_once(world: AddressedMesh) -> int:
    """Checks that no member loses its address. Returns the seconds until the newcomers had all documents."""
    token, seconds = world.begin(), 0
    for host in world.newcomers:
        host.join(token)
    # A newcomer may lack documents after its initial sync. Anti-entropy brings these, at the same limited rate.
    while {host.initial_sync for host in world.newcomers} != {InitialSync.COMPLETE} or not world.agree(world.watched):
        assert seconds < 120
        world.run(1.0)
        seconds += 1
    world.run(10.0)
    assert world.moved() == []
    assert world.agree(world.watched)
    numbers = {int(address.ip) & 0xFFFF for host in world.newcomers for address in host.addresses}
    assert numbers.isdisjoint(world.holders), "not even for a moment"
    return seconds
