"""If `nft` fails after a boot, no tunnel bypasses the access rules."""

from collections.abc import Iterator

import pytest

from scenarios.real.hosts import HOME
from scenarios.real.installed import path
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for

pytestmark = pytest.mark.slow

MESH = "home"
FAILING_NFT = f"""#!/bin/sh
[ -e {HOME}/repaired ] || {{ echo 'Error: Cannot allocate memory' >&2; exit 1; }}
PATH=${{PATH#*:}} exec nft "$@"
"""


@pytest.fixture
def pair() -> Iterator[tuple[Node, Node]]:
    """An admin, and a member that has booted with a failing `nft`. Only the member may open connections."""
    with make_world() as world:
        admin, member = (Node(world.host(name), world.wireguard()) for name in ("ada", "web"))
        start_mesh([admin, member], MESH)
        admin.cli_in_process("rules", "apply", "-", "--yes", input="allow: [{from: web, to: ada}]")
        wait_for("both enforce it", lambda: admin.cli_in_process("rules", "status", check=False).exit_code == 0, 20)
        member.stop()
        member.host.run(["nft", "flush", "ruleset"])
        program = member.host.folder / "failing/nft"
        program.parent.mkdir()
        program.write_text(FAILING_NFT)
        program.chmod(0o755)
        member.start("env", f"PATH={HOME}/failing:{path()}")
        wait_for("the failure is reported", lambda: any(code.startswith("rules-") for code in member.problems()), 20)
        yield admin, member


def test_the_tunnels_wait_until_a_retry_has_loaded_the_rules(pair: tuple[Node, Node]) -> None:
    admin, member = pair
    wait_for("the admin knows", lambda: "allocate" in admin.cli_in_process("rules", "status", check=False).stdout, 20)
    assert not admin.pings(member.address(MESH))
    assert not member.wireguard_peers()
    assert member.problems() == ["rules-closed"]

    (member.host.folder / "repaired").touch()
    wait_for("allowed packets pass", lambda: member.pings(admin.address(MESH)), 60)
    assert not admin.pings(member.address(MESH))
    wait_for("the problem is gone", lambda: "rules-closed" not in member.problems(), 20)


def test_the_tunnels_start_when_the_admin_removes_the_rules(pair: tuple[Node, Node]) -> None:
    admin, member = pair
    admin.cli_in_process("rules", "remove")
    wait_for("the member answers", lambda: admin.pings(member.address(MESH)), 30)
