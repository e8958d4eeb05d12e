"""Upgraded members enforce ends and revocations, while a member of release 7 forwards them and keeps working."""

from __future__ import annotations

import signal
import sys
import time

import pytest

from tests.released import programs
from tests.released.network import Node, side_by_side, until

# Release 7 is the newest release with an older version of gossip, so CI runs this test.
pytestmark = pytest.mark.slow
ECHO = """
import socket, socketserver
class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        while data := self.request.recv(9):
            self.request.send(data)
socketserver.ThreadingTCPServer.address_family = socket.AF_INET6
socketserver.ThreadingTCPServer(("::", 7000), Echo).serve_forever()
"""
TALK = """
import select, socket, sys, time
connection = socket.create_connection((sys.argv[1], 7000), timeout=5)
for _ in range(3000):
    connection.send(b"x")
    print(connection.recv(1) and time.time(), flush=True)
    select.select([connection], [], [], 0.1)
"""


def test_open_connections_end_while_the_admin_is_off(world, tmp_path_factory):
    """The guest runs release 7, too, so it ignores its own end."""
    release, backend = programs.install(7, tmp_path_factory.mktemp("release")), world.wireguard()
    versions = {"admin": None, "new": None, "old": release, "guest": release}
    admin, new, old, guest = nodes = [Node(world.host(name), backend, env) for name, env in versions.items()]
    new.host.start([sys.executable, "-c", ECHO])
    side_by_side(*(node.start for node in nodes))
    admin.call("new-mesh", name="home")
    admin.cli("ipv4", "on").check_returncode()
    for node, options in ((new, {}), (old, {}), (guest, {"lasts": 3600, "exit": True})):
        node.call("join-mesh", token=admin.call("invite", mesh="home", **options)["token"])
    until("all have addresses", lambda: sum("ipv4" in row for row in admin.members("home").values()) == 4)
    rows = admin.members("home")
    admin.call("admin-add", mesh="home", node="old")
    said = " ".join(admin.cli("revoke", "guest", "--exit").stderr.split())
    assert "only if guest cooperates: old" in said
    assert "older admin cannot give these permissions back: old" in said
    until("the guest cooperates", lambda: not old.members("home")["guest"]["rights"]["exit"])
    old.call("grant", mesh="home", node="guest", exit=True)
    until("it has the certificate", lambda: old.members("home")["guest"]["rights"]["exit"])

    talks = {}
    for field in ("address", "ipv4"):
        guest.wait_until_it_pings(rows["new"][field])
        log = guest.host.folder / field
        talks[log] = guest.host.start([sys.executable, "-c", TALK, rows["new"][field]], log=log)
        until("the connection is open", log.read_text)
    answer = admin.call("grant", mesh="home", node="guest", lasts=8)
    assert answer["warnings"][0]["message"].endswith(": old")
    until("the end is known", lambda: new.members("home")["guest"]["ends"] == answer["ends"])
    admin.stop(signal.SIGINT)
    until("both connections have ended", lambda: not any(talk.running for talk in talks.values()))
    assert time.time() > answer["ends"]
    assert all("TimeoutError" in log.read_text() for log in talks)
    for target in ("new", "guest"):
        old.wait_until_it_pings(rows[target]["ipv4"])

    admin.start()
    until("it is extended", lambda: admin.cli("grant", "guest", "--lasts", "1d").returncode == 0)
    for field in ("address", "ipv4"):
        new.wait_until_it_pings(rows["guest"][field])
    assert not new.members("home")["guest"]["rights"]["exit"]
    side_by_side(*(node.stop for node in nodes))
