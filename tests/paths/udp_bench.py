"""A node that tests whether UDP works."""

from collections.abc import Iterable

from actors.wireguard_device.probing.udp_tests import UdpTests
from smeg.documents.keys import NodeKey, Secret
from smeg.model.timeouts import TimeoutMargin
from smeg.model.tunnels.interface import PeerStats
from smeg.model.tunnels.round_trip import UNKNOWN_RTT, RoundTrip
from smeg.paths.view import View
from tests.helpers.builders import WALL
from tests.paths.sample_members import MESH, NOBODY, everybody, peers

OWN, *OTHERS = peers()


class Node:
    """The tests of one node. All peers are on its interface."""

    def __init__(self, rtt: RoundTrip = UNKNOWN_RTT) -> None:
        self.margin = TimeoutMargin[bytes]()
        self.margin.set_rtts({}, rtt)
        drawn = iter(range(1, 1000))
        self.view = View(MESH.id, OWN, everybody(), NOBODY, (), 51820, 1420, 25)
        self.udp = UdpTests(
            Secret(b"o" * 32), lambda size: next(drawn).to_bytes(size, "big"), lambda: WALL, self.margin
        )

    def poll(self, silent: Iterable[bytes], now: float, suspected: Iterable[bytes] = ()) -> dict[NodeKey, bytes]:
        used = {everybody()[key].certified.wireguard: PeerStats(None, 200.0, 0, 0) for key in OTHERS}
        packets = self.udp.take_due(self.view, {*suspected}, {*silent}, used, now)
        for key in packets:
            self.udp.sent_to(key, now)
        return packets

    def is_blocked(self, now: float) -> bool:
        self.udp.update(now)
        return self.udp.udp_blocked
