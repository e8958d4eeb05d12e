"""The sockets on the local host that stand for members whose packets go over TCP."""

import socket

import pytest

from smeg.edges.gossip.datagrams import TunnelSockets
from smeg.model.path_state import LOCALHOST
from smeg.relaying.table import DATA, INITIATION
from smeg.schedule import Schedule
from smeg.wire import PayloadKind, pack

MESH, MEMBER = "mesh", bytes(32)


@pytest.mark.parametrize("now", [1.0, 10.0], ids=["while its socket lingers", "after its socket is closed"])
def test_after_the_end_of_a_tunnel_only_a_handshake_begins_another(now):
    sockets = TunnelSockets(lambda mesh, member, payload: True)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as wireguard:
        wireguard.bind((LOCALHOST, 0))
        wireguard.settimeout(60)
        sockets.set_port(MESH, wireguard.getsockname()[1])
        sockets.set_members(MESH, [MEMBER], 0.0)
        sockets.set_members(MESH, [], 0.0)
        sockets.changes(Schedule(now))
        for packet in (DATA + b"late", INITIATION + b"new"):
            sockets.receive(MESH, MEMBER, pack(PayloadKind.DATAGRAMS, (bytes(4), packet)), now)
        assert [list(report.served) for report in sockets.changes(Schedule(now + 10))] == [[MEMBER]]
        assert wireguard.recv(100) == INITIATION + b"new"
    sockets.close()
