"""Measures `invite --reach` with real daemons, among some guests and among ten times as many.

Each guest has a reach of her own, and a device on one of two admins. The mesh has no rules.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from statistics import median

from smeg.documents.keys import wireguard_text
from tests.helpers.nodes import Node, make_world, start_mesh, wait_until_all_alive

MESH = "home"
ROUNDS = 5


def measure(size: int) -> Iterator[tuple[str, str]]:
    with make_world() as world:
        peers = [Node(world.host(name), world.wireguard()) for name in ("admin", "nas")]
        admin = peers[0]
        start_mesh(peers, MESH)
        wait_until_all_alive(peers, MESH)
        admin.call("admin-add", mesh=MESH, node="nas")
        admin.cli("converge", "--wait")
        seconds = []
        for numbers in (range(size // 10), range(size // 10, size)):
            for number in numbers:
                _add_guest(peers[number % 2], number)
            admin.cli("converge", "--wait")
            seconds.append(median(_invite(admin, f"visitor{numbers.stop}-{each}") for each in range(ROUNDS)))
    few, many = seconds
    figures = f"{few:.2f} s and {many:.2f} s; ratio {many / few:.1f} (goal: at most 2)"
    yield f"`invite --reach` among {size // 10} and among {size} guests", figures


def _add_guest(peer: Node, number: int) -> None:
    """`device add --reach` would wait for the members each time."""
    owner, key = f"guest{number}", wireguard_text(os.urandom(32))
    peer.call("add-device", mesh=MESH, name=f"phone{number}", wireguard=key, owner=owner, tags=["guest"])
    peer.call("grant-reach", mesh=MESH, owner=owner, reach=[f"nas:{1000 + number}"])


def _invite(admin: Node, owner: str) -> float:
    """The seconds that the command takes, without the start of Python, which would flatter the ratio."""
    began = time.monotonic()
    admin.cli_in_process("invite", "--owner", owner, "--lasts", "30d", "--reach", "nas:22")
    return time.monotonic() - began
