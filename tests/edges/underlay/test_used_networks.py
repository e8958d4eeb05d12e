"""A new mesh keeps clear of the addresses with which its first machine talks, also where no route names them."""

import os
import socket
from ipaddress import IPv4Network

import pytest

from actors.mesh.mesh_creation import create_mesh
from smeg.documents.keys import new_secret
from smeg.edges.underlay.used_networks import used_ipv4
from smeg.model.addressing.ipv4 import derived_network
from tests.helpers.builders import WALL


@pytest.mark.parametrize(("family", "visitor"), [(socket.AF_INET, "127.9.8.7"), (socket.AF_INET6, "127.9.8.6")])
def test_the_address_from_which_somebody_is_logged_in_is_in_use(family, visitor):
    assert IPv4Network(visitor) not in used_ipv4()
    listened = "127.0.0.1" if family == socket.AF_INET else "::ffff:127.0.0.1"
    with socket.create_server((listened, 0), family=family, dualstack_ipv6=family == socket.AF_INET6) as server:
        address = "127.0.0.1", server.getsockname()[1]
        with socket.create_connection(address, source_address=(visitor, 0)), server.accept()[0]:
            assert IPv4Network(visitor) in used_ipv4()


def test_a_new_mesh_gets_a_network_without_an_address_that_is_in_use():
    used = [IPv4Network(f"10.{second}.3.4") for second in range(224)]
    keys = (new_secret(os.urandom) for _ in range(3))
    stored = create_mesh("home", *keys, "smeg-home", 1, os.urandom, WALL, used)
    assert derived_network(stored.id).subnet_of(IPv4Network("10.224.0.0/11"))
