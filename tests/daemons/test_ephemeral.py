"""Real daemons that join with an ephemeral token in their `tokenFile`."""

import signal
from collections.abc import Iterator

import pytest

from scenarios.real.clock_skew import SITECUSTOMIZE
from scenarios.real.hosts import World
from smeg.documents.presence_reports import DAY
from tests.helpers.nodes import Node, all_at_once, make_world, wait_for, wait_for_value

pytestmark = pytest.mark.long
QUICK = {"hideAfter": 2, "restartGrace": 1, "repairInterval": 1}


@pytest.fixture
def world() -> Iterator[World]:
    with make_world() as made:
        yield made


def job_of(admin: Node, world: World, backend: str) -> Node:
    job = Node(world.host("job"), backend, tokenFile="/run/home/token", **QUICK)
    admin.call("new-mesh", name="ci")
    (job.host.folder / "token").write_text(
        admin.ask("invite", "--ephemeral", "--uses", "5", "--expires", "30d")["token"]
    )
    return job


def await_states(node: Node, **states: str) -> None:
    wait_for_value(f"the members on {node.host.name}", lambda: node.states("ci"), states, 60)


def test_a_dead_job_is_in_no_list_name_metric_or_tunnel_and_a_stopped_one_leaves(world: World) -> None:
    admin = Node(world.host("admin"), world.wireguard(), hostsFile="/run/home/hosts", **QUICK)
    hosts = admin.host.folder / "hosts"
    hosts.write_text("127.0.0.1 localhost\n")
    admin.start()
    job = job_of(admin, world, world.wireguard())
    job.start()
    await_states(admin, admin="alive", job="alive")
    address = admin.members("ci")["job"]["address"]
    wait_for("it has a name and a tunnel", lambda: "job" in hosts.read_text() and admin.pings(address), 30)

    for end in (job.kill9, lambda: job.stop(signal.SIGUSR1)):
        end()
        await_states(admin, admin="alive")
        wait_for("both are gone", lambda: "job" not in hosts.read_text() and not admin.wireguard_peers(), 30)
        assert "job" not in admin.cli("status").stdout
        assert all(line.endswith(" 0") for line in admin.cli("metrics").stdout.splitlines() if '"pruned"' in line)
        job.start()
        await_states(admin, admin="alive", job="alive")
        wait_for("it is back at its address", lambda: "job" in hosts.read_text() and admin.pings(address), 30)

    job.stop(signal.SIGINT)
    wait_for("it has left", lambda: "left" in {row["what"] for row in admin.call("history", mesh="ci")["entries"]}, 30)
    assert "1 of 5" in admin.cli("list-tokens").stdout
    job.start()
    await_states(admin, admin="alive", job="alive")


def test_a_job_that_returns_after_days_has_been_dropped_and_joins_again(world: World) -> None:
    admin = Node(world.host("admin"), "dry-run", **QUICK)
    server = Node(world.host("server"), "dry-run", **QUICK)
    all_at_once([admin.start, server.start])
    job = job_of(admin, world, "dry-run")
    server.call("join-mesh", token=admin.call("invite", mesh="ci")["token"])
    job.start()
    await_states(server, admin="alive", server="alive", job="alive")
    address = admin.members("ci")["job"]["address"]
    job.kill9()

    def start_days_later(node: Node) -> None:
        (node.host.folder / "clock").write_text(f"{3 * DAY} 1")
        (node.host.folder / "sitecustomize.py").write_text(SITECUSTOMIZE.format(path="/run/home/clock"))
        node.start("env", "PYTHONPATH=/run/home")

    def remembers_job(node: Node) -> bool:
        return "job" in {row["name"] for row in node.call("history", mesh="ci")["entries"]}

    for node in (admin, server):
        node.stop()
        start_days_later(node)
    wait_for("it is dropped", lambda: not remembers_job(admin) and not remembers_job(server), 300)
    assert admin.call("history", mesh="ci")["missing"] == 0
    admin.stop()
    start_days_later(admin)
    wait_for("the admin is back", lambda: admin.cli("list-tokens", check=False).returncode == 0, 30)
    assert not remembers_job(admin)
    assert "1 of 5" in admin.cli("list-tokens").stdout
    start_days_later(job)
    await_states(admin, admin="alive", server="alive", job="alive")
    assert admin.members("ci")["job"]["address"] != address
    wait_for_value("its problems", job.problems, [], 30)
