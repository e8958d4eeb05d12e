"""If `nft` fails after a boot, or on a mesh's first rules, only admins bypass the access rules."""

import signal
from collections.abc import Iterator

import pytest

from scenarios.real.hosts import HOME
from scenarios.real.installed import path
from tests.helpers.nodes import Node, all_at_once, form_mesh, make_world, start_mesh, wait_for

pytestmark = pytest.mark.slow

MESH = "home"
FAILING_NFT = f"""#!/bin/sh
[ -e {HOME}/repaired ] || {{ echo 'Error: Cannot allocate memory' >&2; exit 1; }}
PATH=${{PATH#*:}} exec nft "$@"
"""


def start_with_failing_nft(node: Node) -> None:
    program = node.host.folder / "failing/nft"
    program.parent.mkdir(exist_ok=True)
    program.write_text(FAILING_NFT)
    program.chmod(0o755)
    node.start("env", f"PATH={HOME}/failing:{path()}")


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
        start_with_failing_nft(member)
        wait_for("the failure is reported", lambda: any(code.startswith("rules-") for code in member.problems()), 20)
        yield admin, member


def test_an_admin_gets_in_until_a_retry_has_loaded_the_rules(pair: tuple[Node, Node]) -> None:
    admin, member = pair
    wait_for("the admin knows", lambda: "allocate" in admin.cli_in_process("rules", "status", check=False).stdout, 20)
    wait_for("the admin gets in", lambda: admin.pings(member.address(MESH)), 30)
    assert member.problems() == ["rules-closed"]

    (member.host.folder / "repaired").touch()
    wait_for("the problem is gone", lambda: "rules-closed" not in member.problems(), 60)
    wait_for("allowed packets pass", lambda: member.pings(admin.address(MESH)), 20)
    assert not admin.pings(member.address(MESH))


def test_the_problem_ends_when_the_admin_removes_the_rules(pair: tuple[Node, Node]) -> None:
    admin, member = pair
    removal = admin.cli_in_process("rules", "remove", check=False)
    assert (removal.exit_code, "web: Error: Cannot allocate memory" in removal.stderr) == (3, True)
    wait_for("the problem is gone", lambda: "rules-closed" not in member.problems(), 20)
    wait_for("the member answers", lambda: admin.pings(member.address(MESH)), 30)


@pytest.mark.long
@pytest.mark.parametrize("failing", ["web", "hub"])
def test_first_rules_that_fail_keep_out_all_but_an_admin_behind_a_relay(failing: str) -> None:
    with make_world() as world:
        hub = Node(world.host("hub"), world.wireguard())
        ada, web = (Node(world.host(name), world.wireguard(), role="client") for name in ("ada", "web"))
        broken, other = (web, hub) if failing == "web" else (hub, web)
        for one, far in ((ada, web), (web, ada)):
            one.host.run(["ip", "route", "add", "blackhole", str(far.host.address(4))])
            one.host.run(["ip", "route", "add", "blackhole", str(far.host.address(6))])
        (repaired := broken.host.folder / "repaired").touch()
        start_with_failing_nft(broken)
        all_at_once([ada.start, other.start])
        form_mesh([hub, ada, web], MESH)
        hub.cli("ipv4", "on")
        hub.cli("admin", "add", "ada")
        wait_for("ada is an admin", lambda: not ada.cli("admin", "remove", "hub", check=False).returncode, 20)
        addresses = broken.address(MESH), ada.ipv4_of(MESH, failing)
        wait_for("all get in", lambda: all(node.pings(each) for node in (ada, other) for each in addresses), 30)

        repaired.unlink()
        rules = f"allow: [{{from: ada}}, {{from: {other.name}}}]"
        applied = ada.cli("rules", "apply", "-", "--yes", input=rules, check=False)
        assert (applied.returncode, f"enforce the change: {failing}: " in applied.stderr) == (3, True)
        for _ in ("at first", "after a restart"):
            wait_for("it has closed", lambda: "rules-closed" in broken.problems(), 30)
            wait_for("the other is out", lambda: not any(map(other.pings, addresses)), 10)
            wait_for("the admin gets in", lambda: all(map(ada.pings, (*addresses, web.address(MESH)))), 30)
            assert "not reached" not in ada.cli("why", failing, check=False).stdout
            assert "no tunnels to non-admins" in " ".join(other.cli("why", failing, check=False).stdout.split())
            broken.stop(signal.SIGUSR1)
            start_with_failing_nft(broken)

        repaired.touch()
        wait_for("the other gets in again", lambda: all(map(other.pings, addresses)), 60)
