"""The simulated WireGuard with packets that take time: sessions, packets that wait, and handshakes that cross."""

import pytest

from actors.runtime.virtual import VirtualRuntime
from scenarios.simulated.internet import Internet, Site
from scenarios.simulated.packets import Packets
from scenarios.simulated.tunnels import REKEY_TIMEOUT
from scenarios.simulated.wireguard import MAX_STAGED, PING_BYTES, REKEY_AFTER, HandshakingInterface, WireGuard
from scenarios.simulated.wireguard_over_tcp import TcpTunnelTable
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import new_secret
from smeg.model.tunnels.interface import InterfaceSpec, SetPeer, WgPeer

ONE_WAY = 0.25
"""In seconds."""
PORT = 51820
ADDRESSES = {"ann": "192.0.2.1", "bob": "192.0.2.2"}
OTHER = {"ann": "bob", "bob": "ann"}


class Link:
    """Two interfaces that have each other as their only peer."""

    def __init__(self) -> None:
        self.runtime = runtime = VirtualRuntime(1)
        sites = {name: Site(name, (address,)) for name, address in ADDRESSES.items()}
        internet = Internet(lambda: runtime.time, lambda one, other: True, sites, TcpTunnelTable())
        self.wireguard = WireGuard(runtime, internet, lambda name: runtime.time)
        self.wireguard.packet_arrival = lambda sender, receiver, by_tcp: runtime.time + ONE_WAY
        self.devices = {name: HandshakingInterface(name, Packets(), self.wireguard) for name in ADDRESSES}
        for name, device in self.devices.items():
            device.open(
                InterfaceSpec(
                    name="wg0", private_key=new_secret(runtime.host(name).entropy), listen_port=PORT, mtu=1420
                )
            )
        for name, device in self.devices.items():
            endpoint = Endpoint(ADDRESSES[OTHER[name]], PORT)
            device.apply(
                (SetPeer(WgPeer(self.devices[OTHER[name]].key, endpoint=endpoint, allowed_ips=(), keepalive=0)),)
            )
        self.arrivals: list[float] = []

    def send(self, name: str) -> str | None:
        key = self.devices[OTHER[name]].key
        return self.devices[name].send(key, PING_BYTES, lambda host: self.arrivals.append(self.runtime.time))


def test_the_latest_packets_wait_for_the_handshake() -> None:
    link = Link()
    for _ in range(MAX_STAGED + 5):
        link.send("ann")
    link.runtime.run(1.0)
    assert link.arrivals == [3 * ONE_WAY] * MAX_STAGED


def test_handshakes_that_cross_cancel_each_other() -> None:
    link = Link()
    link.send("ann")
    link.send("bob")
    link.runtime.run(REKEY_TIMEOUT)
    assert link.arrivals == []


def test_a_new_session_loses_and_delays_no_packet_in_either_direction() -> None:
    link = Link()
    link.send("ann")
    link.runtime.run(REKEY_AFTER - 1)
    link.arrivals.clear()
    expected = []
    for _ in range(32):
        for name in ADDRESSES:
            link.send(name)
            expected.append(link.runtime.time + ONE_WAY)
        link.runtime.run(link.runtime.time + 0.125)
    link.runtime.run(link.runtime.time + 1)
    assert link.arrivals == expected
    ages = [stats.age for device in link.devices.values() for stats in device.handshakes().values()]
    assert ages == pytest.approx([3, 3], abs=0.5)


def test_the_packet_of_a_check_arrives_at_once() -> None:
    link = Link()
    with link.wireguard.instantly():
        assert link.send("ann") == "bob"
    assert link.send("ann") is None
