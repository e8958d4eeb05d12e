"""A node behind NAT names a peer that devices can reach."""

import pytest

from actors.mesh.devices.better_peer import better_peer
from actors.mesh.directory import MemberDirectory
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.records import OwnRecord
from tests.helpers.builders import MadeMesh, NodeStore

HOME = MadeMesh("home")
NODES = {name: HOME.founder(name, serial) for serial, name in enumerate(("nas", "cloud", "laptop"), 1)}
HOSTS = {"nas": "192.168.1.2", "cloud": "198.51.100.1"}


@pytest.mark.parametrize(
    ("host", "client", "offline", "named"),
    [
        ("192.168.1.10", "tcp+udp", (), "cloud"),
        ("2001:db8::10", "tcp+udp", (), "cloud"),
        ("192.168.1.10", "", (), "cloud"),
        ("203.0.113.7", "", (), ""),
        ("192.168.1.10", "untested", (), "cloud"),
        ("2001:db8::10", "untested", (), ""),
        ("10.0.0.10", "tcp+udp", ("cloud",), "nas"),
        ("192.168.1.10", "", ("cloud",), ""),
        ("192.168.1.10", "tcp+udp", ("cloud", "nas"), ""),
    ],
)
def test_the_peer_is_online_and_easier_to_reach_than_this_node(host, client, offline, named) -> None:
    store, own = NodeStore(HOME.id), NODES["laptop"].key
    for name, node in NODES.items():
        endpoints = (Endpoint(HOSTS.get(name, host), 51820),)
        record = OwnRecord(name, endpoints, endpoints, client=client if name == "laptop" else "")
        store.take([*node.certificates, node.record(1, record).raw])
    directory = MemberDirectory(own, HOME.id, "home")
    directory.update(m.MembersChanged(HOME.id, store.members))
    directory.update(m.LivenessChanged(HOME.id, None, frozenset(NODES[name].key for name in offline), frozenset()))
    assert better_peer(directory, directory.members[own].record) == named
