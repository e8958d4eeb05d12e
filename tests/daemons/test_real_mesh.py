"""Real daemons with real WireGuard, of which some are dialled over IPv4 and some over IPv6, and the commands that users
type there."""

import json
import os
import signal
from functools import partial
from itertools import permutations

import pytest

from scenarios.real.hosts import World
from tests.helpers.left_out import need
from tests.helpers.nodes import GENEROUS, Node, all_at_once, left_over, showconf, start_mesh, wait_for, wait_for_value
from tests.helpers.wireguard_files import wg_quick_file

pytestmark = pytest.mark.also_quick

MESH = "paris"


@pytest.fixture(scope="module")
def nodes(world: World) -> list[Node]:
    """Running daemons in one mesh, in the order in which they have joined."""
    backend = world.wireguard()
    made = [
        # A daemon that is down for a second is pruned. In `test_restart`, daemons are back sooner.
        Node(world.host(f"n{number}"), backend, 4 if number % 2 else 6, restartGrace=1)
        for number in (1, 2, 3)
    ]
    start_mesh(made, MESH)
    return made


def wireguard_key(node: Node) -> str:
    return str(node.members(MESH)[node.name]["wireguard"])


def has_only_direct_paths(node: Node) -> bool:
    return {row["path"] for row in node.members(MESH).values()} == {"self", "direct"}


def pings_all_by_udp(node: Node, addresses) -> bool:
    is_answered = all(map(node.pings, addresses))
    return is_answered and "127.0.0.1" not in node.host.run(["wg", "show", "all", "endpoints"]).stdout


def test_each_member_reaches_every_other_one_by_the_tunnels_of_its_plan(nodes: list[Node]) -> None:
    addresses = {node.name: node.address(MESH) for node in nodes}
    all_at_once(
        partial(wait_for, f"{one.name} pings {other.name}", partial(one.pings, addresses[other.name]), 10)
        for one, other in permutations(nodes, 2)
    )
    # The plan may have others: after a late first handshake, a tunnel takes a relay and then any address that answers.
    members = nodes[0].members(MESH)
    assert [endpoint[:7] for endpoint in members["n2"]["endpoints"]] == ["[fd77::"]
    assert [endpoint[:6] for endpoint in members["n3"]["endpoints"]] == ["10.77."]
    hosts = {str(node.host.address(family)) for node in nodes for family in (4, 6)}
    wait_for("all tunnels are direct", lambda: all(map(has_only_direct_paths, nodes)), 20)
    # After a spell on TCP, a responder's WireGuard keeps the local endpoint until a packet arrives by UDP.
    for node in nodes:
        wait_for(f"{node.name} uses only UDP", partial(pings_all_by_udp, node, addresses.values()), 20)
    for node in nodes:
        plan = node.call("plan", mesh=MESH)
        peers = showconf(node.host.run(["wg", "showconf", plan["interface"]]).stdout)
        assert peers.keys() == {wireguard_key(other) for other in nodes if other is not node}
        allowed = {key: fields["AllowedIPs"] for key, fields in peers.items()}
        assert allowed == {peer["public_key"]: ", ".join(peer["allowed_ips"]) for peer in plan["peers"]}
        for fields in peers.values():
            # WireGuard uses the address from which the last packet came. Here it may be an IPv4 or an IPv6 address.
            host, port = fields["Endpoint"].rsplit(":", 1)
            assert host.strip("[]") in hosts
            assert port == str(plan["listen_port"])


def test_after_converge_the_others_have_the_change(nodes: list[Node]) -> None:
    own, other, *_ = nodes
    own.cli_in_process("put-alias", MESH, "first")
    own.cli_in_process("converge", MESH, "--wait")
    assert other.ask_in_process("query-mesh", MESH, "[?name=='n1'].alias") == ["first"]


def test_ping_doctor_and_graph_know_the_members(nodes: list[Node]) -> None:
    own, other, *_ = nodes
    wait_for_value("the path", lambda: own.members(MESH)["n2"]["path"], "direct", 30)
    answer = own.ask("ping", "n2", "--count", "2")
    assert answer["sent"] == 2
    assert answer["received"] > 0, "a busy machine may drop one"
    assert answer["destination"] == other.address(MESH)
    assert [step["to"] for step in answer["steps"]] == ["n2"]
    assert {node["label"] for node in own.ask_in_process("get-graph")["nodes"]} >= {
        *(node.name for node in nodes),
        MESH,
    }
    checks = own.ask("doctor", "--config", "node.yaml")["checks"]
    states = {row["check"]: row["state"] for row in checks}
    assert states["version"] == states["ports"] == "good"
    assert "wrong" not in (states["wireguard"], states["ipv6"], states["mtu"]), checks


def test_wireguard_accepts_the_exported_configuration_of_the_interface(nodes: list[Node]) -> None:
    own = nodes[0]
    interface = own.call("plan", mesh=MESH)["interface"]
    own.cli("export", MESH, "--with-private-key", "--config", "node.yaml", "--output", "paris.conf")
    assert (own.host.folder / "paris.conf").stat().st_mode & 0o777 == 0o600
    wg_quick_file(own.host, MESH).write_text((own.host.folder / "paris.conf").read_text())
    stripped = own.host.run(["wg-quick", "strip", MESH]).stdout
    before = own.host.run(["wg", "showconf", interface]).stdout
    for key, fields in showconf(stripped).items():
        assert showconf(before)[key]["AllowedIPs"] == fields["AllowedIPs"]
    own.host.run(["wg", "setconf", interface, "/dev/stdin"], input=stripped)
    after = own.host.run(["wg", "showconf", interface]).stdout
    assert showconf(after).keys() == showconf(before).keys()
    private = [line for line in before.splitlines() if line.startswith("PrivateKey")]
    assert private
    assert [line for line in after.splitlines() if line.startswith("PrivateKey")] == private


def test_watch_reports_a_killed_daemon_which_comes_back_as_the_same_member(nodes: list[Node]) -> None:
    own, victim = nodes[0], nodes[2]
    address = victim.address(MESH)
    watching = own.host.start(["smeg-cli", "--json", "watch", MESH, "--last", "200"])
    log = own.host.folder / "smeg-cli.log"

    def reported() -> list[str]:
        events = [json.loads(line) for line in log.read_text().splitlines() if line.endswith("}")]
        kinds = ("daemon-down", "pruned", "back")
        return [event["kind"] for event in events if event["name"] == victim.name and event["kind"] in kinds]

    victim.kill9()
    wait_for("its end is reported", lambda: reported()[-1:] == ["pruned"], 30)
    victim.start()
    wait_for("its return is reported", lambda: reported()[-2:] == ["pruned", "back"], 30)
    watching.kill9()
    wait_for("it is pinged again", lambda: own.pings(address), 10)
    assert len(victim.interfaces()) == 1


def test_a_machine_joins_by_a_code_from_the_api(world: World, nodes: list[Node]) -> None:
    need("curl")
    own, new = nodes[0], Node(world.host("new"), world.wireguard())
    api = own.host.start(["smeg-api", "--socket", "/run/smegmesh/control.sock", "--token-file", "token"])
    new.start()
    token = own.host.folder / "token"
    wait_for("smeg-api has a token", lambda: token.exists() and token.stat().st_size > 0, 30)
    # The port is that of a tunnel: `ssh -L 8080:localhost:51880`.
    headers = [f"Authorization: Bearer {token.read_text().strip()}", "Host: localhost:8080"]
    ask = ["curl", "--silent", "--retry", "20", "--retry-delay", "1", "--retry-connrefused", "--json", "{}"]
    url = f"http://localhost:51880/api/v2/meshes/{MESH}/codes"
    made = json.loads(own.host.run([*ask, *(part for each in headers for part in ("-H", each)), url]).stdout)
    assert made["command"] == f"sudo smeg-cli up {made['code']}"
    new.cli("join-mesh", made["code"])
    wait_for("it is a member", lambda: "new" in own.members(MESH), 20)
    api.kill9()
    nodes.append(new)


def test_a_node_that_leaves_or_is_evicted_has_no_interface_and_no_tunnels(nodes: list[Node]) -> None:
    admin, stays, evicted, leaver = nodes
    keys = {wireguard_key(evicted), wireguard_key(leaver)}
    leaver.call("leave-mesh", mesh=MESH)
    assert leaver.interfaces() == []
    assert leaver.call("list-meshes") == {"meshes": []}
    admin.ask_in_process("evict", MESH, evicted.name, "--reason", "lost laptop")
    for node in (admin, stays):
        wait_for(f"{node.name} removes their tunnels", lambda node=node: not keys & node.wireguard_peers(), 10)  # type: ignore[misc]
    wait_for("it removes its interface", lambda: evicted.interfaces() == [], 10)


def test_after_sigterm_and_sigint_nothing_is_left(nodes: list[Node]) -> None:
    for number, node in enumerate(nodes):
        assert node.daemon is not None
        os.kill(node.daemon.pid, signal.SIGTERM if number % 2 else signal.SIGINT)
    for number, node in enumerate(nodes):
        assert node.daemon is not None
        assert node.daemon.wait(GENEROUS) == 0
        # After SIGTERM the tunnels stay for a while, because it may be a restart.
        if number % 2:
            wait_for("its interface is gone", lambda node=node: node.interfaces() == [], 30)  # type: ignore[misc]
            wait_for("nothing is left", lambda node=node: left_over(node) == [], 30)  # type: ignore[misc]
        assert left_over(node) == []
