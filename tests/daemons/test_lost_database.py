"""The only daemon of a mesh loses its database, and its user pastes the commands that `status` names."""

import re
from collections.abc import Iterator

import pytest

from scenarios.real.hosts import Host, World
from tests.daemons.fresh import fresh
from tests.daemons.typing_up import cli
from tests.helpers.holders import ruleset_without_logs
from tests.helpers.nodes import ask_daemon, make_world, wait_for

pytestmark = pytest.mark.long

DATABASE = "/var/lib/smegmesh/state.db"
RULES = "allow: [{from: all, to: server, ports: [8080]}]"


@pytest.fixture
def world() -> Iterator[World]:
    with make_world() as made:
        made.wireguard()
        yield made


def filters(host: Host) -> str:
    """The connections that the table of the rules allows."""
    table = ruleset_without_logs(host)
    return "8080" if " 8080 " in table else "nothing" if "chain refused" in table else "everything"


def problems(host: Host) -> dict[str, dict[str, str]]:
    return {each["code"]: each for each in ask_daemon(host, "status")["problems"]}


def damage(host: Host, script: str) -> list[str]:
    """Returns the commands in the hint of `status`."""
    cli(host, "down")
    host.run(["sh", "-ec", script])
    host.run(["smeg-cli", "up", "--no-invite"], check=False, timeout=120)
    wait_for("it denies", lambda: "documents-lost" in problems(host) and filters(host) == "nothing", 20)
    assert "(rules, token cancellations" in problems(host)["documents-lost"]["message"]
    for question in (["rules", "show"], ["why", "phone", "server", "--port", "8080"]):
        assert cli(host, *question, status=1)["error"]["code"] == "documents-lost"
    return re.findall(r"`sudo (.+?)`", problems(host)["documents-lost"]["hint"])


def test_both_ways_on_work_as_status_names_them(world: World) -> None:
    server, guest = fresh(world, "server"), fresh(world, "guest")
    cli(server, "up", "--no-invite")
    cli(server, "device", "add", "phone", "--endpoint", "198.18.0.1")
    cancelled = cli(server, "invite")
    cli(server, "cancel-token", cli(server, "list-tokens")["tokens"][0]["id"])
    server.run(["smeg-cli", "rules", "apply", "-"], input=RULES)
    server.run(["smeg-cli", "backup", "/run/home.backup", "--passphrase-file", "-"], input="secret")

    def join(token: str) -> str:
        done = guest.run(["smeg-cli", "up", "--no-invite", "-"], input=token, check=False, timeout=120)
        return done.stderr if done.returncode else ""

    *restoring, _ = damage(server, f"dd if=/dev/zero of={DATABASE} bs=4096 count=1 conv=notrunc")
    for command in restoring:
        typed = command.replace("FILE", "/run/home.backup --passphrase-file -")
        server.run(["sh", "-ec", typed], input="secret", timeout=120)
    wait_for("the rules are back", lambda: filters(server) == "8080", 20)
    assert problems(server) == {}
    assert "was cancelled" in join(cancelled["token"])

    *_, accepting = damage(server, f"rm -f {DATABASE}*")
    server.run(["smeg-cli", "rules", "apply", "-"], input=RULES)
    done = server.run(["sh", "-ec", accepting])
    assert "evicted machines and admins can return" in done.stdout + done.stderr
    assert (filters(server), "documents-lost" in problems(server)) == ("8080", False)
    assert "has lost its database since this token was created" in join(cancelled["token"])
    assert join(cli(server, "invite")["token"]) == ""
