"""A relay with a port into which a test puts packets."""

from collections.abc import Collection, Iterator, Sequence
from random import Random

from actors.relay.core import Relay
from actors.relay.table import OFFLOAD_PACKETS
from actors.wireguard_device.probing.path_probes import PathProbes
from actors.wireguard_device.shared_port import SharedPort
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.model.tunnels.flow import DEFAULT_SOURCE, Flow
from smeg.model.tunnels.interface import PeerStats
from smeg.model.tunnels.local_addresses import LocalAddresses
from smeg.model.tunnels.port import OffloadResult, Outgoing
from smeg.util.schedule import Schedule
from smeg.wire.wireguard import DATA, RESPONSE
from tests.relay.packets import ALICE, BOB, ENDPOINTS, KEYS, ONE, RELAY, TWO, A, B, answer, data, initiate

MESH = "home"


class Port:
    """WireGuard's port. A test puts packets into `arriving`, and finds in `sent` what has left."""

    descriptors = (7,)
    is_usable = True
    last_offload = OffloadResult()
    has_sysctls = True

    def __init__(self) -> None:
        self.arriving: list[tuple[Endpoint, bytes]] = []
        self.sent: list[tuple[Endpoint, bytes]] = []
        self.left_from: list[str] = []
        self.local_addresses = LocalAddresses(lambda _: self.own_addresses)
        self.own_addresses: tuple[str, ...] = ()
        self.dialled: dict[Endpoint, str] = {}
        """The address of the relay to which each endpoint sends."""
        self.sessions: set[int] = set()
        self.flows: set[Flow] = set()

    def set_session_filter(self, sessions: Collection[int]) -> None:
        self.sessions = set(sessions)

    def offload(self, flows: Collection[Flow]) -> None:
        self.flows = set(flows)

    def can_offload_to_proxies(self) -> bool:
        return self.has_sysctls

    def offloaded_flows(self) -> set[Flow]:
        return self.flows

    def flush_flows(self) -> None:
        self.flows = set()

    def received(self) -> Iterator[tuple[Endpoint, bytes]]:
        arrived, self.arriving = self.arriving, []
        for source, packet in arrived:
            if source in self.dialled:
                self.local_addresses.note_arrival(source, self.dialled[source], packet.startswith((DATA, RESPONSE)))
        return iter(arrived)

    def send_all(self, packets: Sequence[Outgoing]) -> None:
        for packet in packets:
            self.send(*packet)

    def send(self, payload: bytes, to: Endpoint, local: str = DEFAULT_SOURCE) -> None:
        self.left_from.append(local)
        self.sent.append((to, payload))

    def close(self) -> None:
        pass


class Bench:
    """A relay through which Alice and Bob have a session. With `packets`, Alice has sent so many."""

    def __init__(self, packets: int = OFFLOAD_PACKETS) -> None:
        self.endpoints = {KEYS[each]: ENDPOINTS[each] for each in (ALICE, BOB)}
        self.port = Port()
        self.relayed: set[bytes] = set()
        self.is_device_blocked = self._is_asked = False
        self.reads = 0
        self.start_daemon()
        assert self.passed(0.0, (A, initiate(BOB)), (B, answer(TWO, ONE))) == [B, A]
        assert self.port.sessions == {ONE, TWO}
        assert self.passed(0.0, *[(A, data(TWO))] * packets) == [B] * packets

    def start_daemon(self) -> None:
        self.relay = Relay(MESH, KEYS[RELAY], lambda _: self.port)
        self.read_endpoints(0.0)
        self.open_port()

    def open_port(self) -> None:
        self.relay.handle(m.PortOpened(MESH, 51820, frozenset(self.port.flows)), 0.0)

    def read_endpoints(self, now: float, began: float | None = None) -> None:
        self.reads, self._is_asked = self.reads + 1, False
        tunnels = {key: PeerStats(endpoint, 1.0, 0, 0) for key, endpoint in self.endpoints.items()}
        self.relay.handle(m.EndpointsRead(MESH, tunnels, frozenset(self.relayed), began or now), now)

    def passed(self, now: float, *packets: tuple[Endpoint, bytes]) -> list[Endpoint]:
        """The endpoints to which these packets, and any held ones, were forwarded."""
        self.port.arriving, self.port.sent, self.port.left_from = list(packets), [], []
        self.relay.handle(m.Readable(), now)
        self._is_asked |= bool(self.relay.act(Schedule(now)))
        if self._is_asked and not self.is_device_blocked:
            self.read_endpoints(now)
        return [to for to, _ in self.port.sent]


def shared_port(port: Port) -> SharedPort:
    """The WireGuard device actor's side of the port."""
    probes = PathProbes(RELAY, Random(1).randbytes, lambda key, source: False)
    shared = SharedPort(KEYS[RELAY], probes, lambda _: None, lambda _: True)
    shared.opened(port)
    return shared
