"""How a daemon allocates its memory."""

from pathlib import Path

import pytest

from scenarios.real.hosts import World
from tests.helpers.nodes import Node

pytestmark = pytest.mark.slow
MIB = 2**20


def test_all_threads_share_one_malloc_arena(world: World) -> None:
    """glibc reserves 64 MiB for each further arena, most of it as an inaccessible mapping."""
    node = Node(world.host("server"), world.wireguard())
    node.start()
    node.call("new-mesh", name="home")
    mappings = [line.split() for line in Path(f"/proc/{node.daemon.pid}/maps").read_text().splitlines()]
    reserved = [addresses.split("-") for addresses, permissions, *_ in mappings if permissions == "---p"]
    assert [start for start, end in reserved if int(end, 16) - int(start, 16) > 32 * MIB] == []
