"""`status` says what a host does while the kernel refuses the table for its rules, or that for relaying."""

from collections.abc import Collection, Iterable
from typing import Any

import pytest

from actors.relay.table import OFFLOAD_PACKETS
from scenarios.simulated.simulation import World
from smeg import messages as m
from smeg.errors import Problem
from smeg.model.settings.enforced_rules import FallbackPolicy, enforcement_problems
from smeg.model.tunnels.flow import MOVE_GRACE, Flow
from smeg.model.tunnels.port import OffloadResult
from smeg.problems.host import TABLES_NOT_OWNED
from smeg.problems.nftables import NftError, owned_table_remedy
from tests.host.outcomes import NO_NFT
from tests.mesh.worlds import UntracedWorld
from tests.relay.packets import ALICE, BOB, KEYS, ONE, B, data
from tests.relay.port_bench import Bench

SLOW = Problem("slow-relay", "this host relays in userspace")


@pytest.fixture
def world() -> World:
    world = UntracedWorld(5, 1)
    world.start()
    world.form()
    world.run(5.0, lambda: False)
    return world


def status_with(world: World, problems: Iterable[Problem]) -> dict[str, Any]:
    dashboard = world.hosts[0].dashboard
    dashboard.update(m.ProblemsChanged(dashboard.find("demo").id, "rules", tuple(problems)))
    return dashboard.status(None, 0.0)


@pytest.mark.parametrize(
    ("version", "instead", "code", "words"),
    [
        (3, FallbackPolicy.CLOSED, "rules-closed", "blocks all members"),
        (3, FallbackPolicy.EARLIER_RULES, "rules-outdated", "earlier rules"),
        (3, FallbackPolicy.ADMINS_ONLY, "rules-closed", "has no tunnels to non-admins"),
        (0, FallbackPolicy.CLOSED, "rules-closed", "blocks all members"),
    ],
)
def test_status_says_whom_the_host_lets_in(
    world: World, version: int, instead: FallbackPolicy, code: str, words: str
) -> None:
    (problem,) = status_with(world, enforcement_problems(version, NftError("Error: refused"), instead))["problems"]
    assert problem["code"] == code
    assert words in problem["message"]
    assert problem["message"].endswith("Error: refused")
    assert "install" not in problem["hint"]
    assert status_with(world, enforcement_problems(version, None, FallbackPolicy.OPEN))["healthy"]


def test_a_host_without_nftables_is_healthy_until_the_mesh_has_rules(world: World) -> None:
    assert status_with(world, enforcement_problems(0, NO_NFT, FallbackPolicy.OPEN))["healthy"]
    (problem,) = status_with(world, enforcement_problems(1, NO_NFT, FallbackPolicy.ADMINS_ONLY))["problems"]
    assert "apt install nftables" in problem["hint"]


@pytest.mark.parametrize(
    ("error", "blames_version"),
    [
        ("the process that holds the tables cannot be started: [Errno 11] Resource temporarily unavailable", False),
        ("the process that holds the tables has ended with status -9", False),
        ("Error: Could not process rule: Operation not supported", True),
        ("libnftables.so.1: cannot open shared object file: No such file or directory", True),
    ],
)
def test_a_missing_held_copy_is_blamed_on_versions_only_if_the_error_says_so(error: str, blames_version: bool) -> None:
    assert ("Linux 5.12" in TABLES_NOT_OWNED.problem(error, owned_table_remedy(error)).hint) is blames_version


def test_a_relay_whose_kernel_refuses_has_a_note_while_it_relays(world: World) -> None:
    def refusing(flows: Collection[Flow]) -> None:
        bench.port.last_offload = OffloadResult(SLOW if flows else None)

    bench = Bench(packets=0)
    bench.port.offload = refusing
    bench.passed(1.0, *[(B, data(ONE))] * OFFLOAD_PACKETS)
    status = status_with(world, bench.relay.problems)
    assert status["healthy"]
    assert "slow-relay" in [note["code"] for note in status["notes"]]
    bench.relay.end_sessions(KEYS[ALICE], KEYS[BOB], 1.0)
    bench.passed(1.0 + MOVE_GRACE)
    assert bench.relay.problems == ()
