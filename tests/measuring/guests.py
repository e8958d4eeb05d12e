"""Measures `invite --reach` with real daemons, among some guests and among ten times as many.

Each guest has a reach of her own, and a device on one of two admins. The mesh has no rules.
"""

import os
import time
from collections.abc import Callable, Iterator
from itertools import count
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
        runners: dict[str, Callable[..., object]] = {
            "the whole command": admin.cli,
            "without the start of Python": admin.cli_in_process,
        }
        seconds: dict[str, list[float]] = {label: [] for label in runners}
        visitors = (f"visitor{number}" for number in count())
        for numbers in (range(size // 10), range(size // 10, size)):
            for number in numbers:
                _add_guest(peers[number % 2], number)
            admin.cli("converge", "--wait")
            for label, run in runners.items():
                seconds[label].append(median(_invite(run, next(visitors)) for _ in range(ROUNDS)))
    for label, (few, many) in seconds.items():
        figures = f"{few:.3f} s and {many:.3f} s; ratio {many / few:.2f}"
        yield f"`invite --reach` among {size // 10} and among {size} guests, {label}", figures


def _add_guest(peer: Node, number: int) -> None:
    """`device add --reach` would wait for the members each time."""
    owner, key = f"guest{number}", wireguard_text(os.urandom(32))
    peer.call("add-device", mesh=MESH, name=f"phone{number}", wireguard=key, owner=owner, tags=["guest"])
    peer.call("grant-reach", mesh=MESH, owner=owner, reach=[f"nas:{1000 + number}"])


def _invite(run: Callable[..., object], owner: str) -> float:
    began = time.monotonic()
    run("invite", "--member", "--owner", owner, "--lasts", "30d", "--reach", "nas:22")
    return time.monotonic() - began
