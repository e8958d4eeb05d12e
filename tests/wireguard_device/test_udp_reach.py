"""Only a working tunnel over UDP shows that a node can send UDP."""

import pytest

from actors.wireguard_device.reports import udp_reach
from smeg.documents.endpoints import Endpoint
from smeg.messages import UdpReach
from smeg.model.tunnels.interface import PeerStats, WgPeer

FAR, NEAR, BY_TCP = (Endpoint(host, 51820) for host in ("203.0.113.7", "192.168.1.7", "127.0.0.1"))
KEY = bytes(32)


@pytest.mark.parametrize(
    ("used", "planned", "age", "silent", "reach"),
    [
        (FAR, FAR, 900.0, (), UdpReach.INTERNET),
        (FAR, None, 1.0, (), UdpReach.INTERNET),
        (NEAR, FAR, 1.0, (), UdpReach.PRIVATE),
        (FAR, FAR, None, (), UdpReach.NONE),
        (FAR, FAR, 1.0, (KEY,), UdpReach.NONE),
        (BY_TCP, FAR, 1.0, (), UdpReach.NONE),
        (FAR, BY_TCP, 1.0, (), UdpReach.NONE),
    ],
)
def test_the_reach_of_one_tunnel(used, planned, age, silent, reach) -> None:
    peer = WgPeer(KEY, endpoint=planned)
    assert udp_reach({KEY: PeerStats(used, age, 0, 0)}, {KEY: peer}, silent) is reach
