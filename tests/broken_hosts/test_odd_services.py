"""Shared services that need more than one translated connection."""

import os
import sys
from ipaddress import ip_network

import pytest

from tests.broken_hosts.office import PRINTER, Office
from tests.helpers.nodes import wait_for_value
from tests.random_hosts.network import OFFICE, shell

pytestmark = pytest.mark.slow
CAMERA = """
import socket
server = socket.create_server(("", 554))
for _ in range(1000):
    connection, (client, _) = server.accept()
    socket.socket(type=socket.SOCK_DGRAM).sendto(b"picture", (client, int(connection.recv(9))))
    connection.send(b"playing")
"""
PLAYER = """
import socket, sys
socket.setdefaulttimeout(1)
stream = socket.socket(type=socket.SOCK_DGRAM)
stream.bind(("", 0))
control = socket.create_connection((sys.argv[1], 554))
control.send(b"%d" % stream.getsockname()[1])
print(control.recv(9).decode())
print(stream.recv(9).decode())
"""


@pytest.fixture(scope="module")
def office(world):
    made = Office(world)
    world.hosts["printer"].start([sys.executable, "-c", CAMERA])
    return made


def play(node, address):
    return node.host.run([sys.executable, "-c", PLAYER, str(address)], check=False).stdout.split()


@pytest.mark.skipif(os.geteuid() != 0, reason="some kernels rewrite no packets in a user namespace")
def test_an_address_that_another_program_translates_is_reached_in_the_range(office):
    service = f"-d 192.168.2.50 -p tcp --dport 554 -j DNAT --to {PRINTER}"
    shell(office.far.host, *(f"iptables -t nat -A {chain} {service}" for chain in ("PREROUTING", "OUTPUT")))
    (part,) = (ip_network(row["range"]) for row in office.laptop.call("shares")["shares"] if row["range"])

    def answers():
        return [play(node, part[number])[:1] for node in (office.laptop, office.far) for number in (20, 50)]

    wait_for_value("the answers", answers, [["playing"]] * 4, 10)


@pytest.mark.long
def test_the_stream_of_a_camera_needs_a_share_that_goes_both_ways_and_is_not_translated(office):
    office.far.cli("share", OFFICE[0], "--both-ways", "--no-translate")
    wait_for_value("the player", lambda: play(office.laptop, PRINTER), ["playing", "picture"], 10)
    office.far.cli("share", OFFICE[0], "--both-ways")
    wait_for_value("the player", lambda: play(office.laptop, PRINTER), ["playing"], 10)
