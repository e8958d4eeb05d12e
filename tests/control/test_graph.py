"""The meshes as a graph: each member appears once, bridges connect their meshes, and no name can break the syntax."""

import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import orjson
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from smeg.client.graph import run as graphs
from smeg.client.graph.formats import to_dot, to_mermaid
from smeg.client.graph.topology import EdgeKind, Graph, NodeKind, graph_of
from smeg.errors import LocalError
from tests.helpers.canned_daemon import CannedDaemon, canned_daemon
from tests.helpers.typed import typed

MESHES = [{"id": "aaaa", "name": "paris"}, {"id": "bbbb", "name": "lyon"}]
EVIL = 'x"]; evil [label="\\" <b> --> | # ;\n end'


def member(node: str, **other: Any) -> dict[str, Any]:
    return {"node": node, "name": f"the-{node}", "role": "peer", "state": "alive", **other}


MEMBERS = {
    "aaaa": [
        member("one", self=True, leader=True),
        member("bridge"),
        member("phone", role="client", via=[{"node": "one", "name": "the-one"}]),
        member("dead", state="pruned"),
    ],
    "bbbb": [member("one"), member("two", services=[{"name": "web", "protocol": "tcp", "port": 80}])],
}


def way(prefix: str, path: list[str], bridges: list[str], state: str = "chosen") -> dict[str, Any]:
    return {"mesh": path[0], "prefix": prefix, "node": "bridge", "path": path, "bridges": bridges, "state": state}


def test_a_device_is_drawn_beside_its_peer() -> None:
    device = {"name": "tablet", "address": "fd00::9", "peer": "one", "presence": "offline"}
    graph = graph_of(MESHES, MEMBERS, [], [device])
    assert ("device fd00::9", "node one", EdgeKind.RELAYED) in graph.edges
    assert "tablet\\n(offline)" in to_dot(graph)
    assert "tablet<br/>(offline)" in to_mermaid(graph)


def test_a_service_is_drawn_once_with_the_state_of_each_provider() -> None:
    states = {"one": "healthy", "bridge": "healthy", "dead": "offline", "former": "removed"}
    providers = [{"node": node, "state": state, "used": node == "one"} for node, state in states.items()]
    graph = graph_of(MESHES[:1], MEMBERS, [], services=[{"name": "wiki", "mesh": "paris", "providers": providers}])
    (wiki,) = (node for node in graph.nodes.values() if node.label == "wiki")
    labels = {edge.start: edge.label for edge in graph.edges.values() if edge.end == wiki.key}
    assert labels == {"node one": "in use", "node bridge": "healthy", "node dead": "offline"}


def drawn(routes: list[dict[str, Any]]) -> Graph:
    return graph_of(MESHES, MEMBERS, routes)


def links(graph: Graph, kind: EdgeKind) -> set[tuple[str, str]]:
    return {(edge.start, edge.end) for edge in graph.edges.values() if edge.kind is kind}


def test_a_member_of_two_meshes_stands_once_between_them() -> None:
    graph = drawn([])
    assert {end for start, end in links(graph, EdgeKind.MEMBER) if start == "mesh aaaa"} >= {"node one", "node bridge"}
    assert ("mesh bbbb", "node one") in links(graph, EdgeKind.MEMBER)
    assert graph.nodes["node one"].marks == ("self", "leader", "bridge")


def test_a_client_is_drawn_at_its_relay_and_dead_members_are_marked() -> None:
    graph = drawn([])
    assert links(graph, EdgeKind.RELAYED) == {("node phone", "node one")}
    assert graph.nodes["node dead"].state == "pruned"
    assert "(offline)" in to_dot(graph)
    assert "(offline)" in to_mermaid(graph)


def test_a_route_is_drawn_from_bridge_to_bridge_to_distant_meshes() -> None:
    graph = drawn([way("fd02::/64", ["paris", "nice", "rome"], ["the-bridge", "far"])])
    chain = [("node bridge", "distant nice"), ("distant nice", "bridge far of distant nice"),
             ("bridge far of distant nice", "distant rome")]  # fmt: skip
    assert links(graph, EdgeKind.BRIDGE) == set(chain)
    assert graph.nodes["distant rome"].kind is NodeKind.REMOTE_MESH
    assert graph.nodes["node bridge"].marks == ("bridge",)


def test_exits_and_advertised_prefixes_are_drawn_but_unused_routes_are_not() -> None:
    routes = [way("::/0", ["paris"], ["the-bridge"]), way("2001:db8::/48", ["paris"], ["the-bridge"], "standby")]
    graph = drawn([*routes, way("fd09::/64", ["paris", "far"], ["the-bridge"], "longer")])
    assert graph.nodes["node bridge"].marks == ("exit",)
    assert links(graph, EdgeKind.ADVERTISES) >= {
        ("node bridge", "behind ::/0"),
        ("node bridge", "behind 2001:db8::/48"),
    }
    assert "distant far" not in graph.nodes


def test_services_are_drawn_at_their_member() -> None:
    assert ("node two", "service web tcp/80 node two") in links(drawn([]), EdgeKind.ADVERTISES)
    assert "web tcp/80" in to_dot(drawn([]))


def labels(text: str) -> list[str]:
    """The labels of the nodes, parsed by DOT's own rules."""
    return re.findall(
        r'^  n\d+ \[label="((?:[^"\\\n]|\\.)*)", shape=\w+, color="#\w{6}"(?:, style=\w+)?\];$', text, re.M
    )


@settings(deadline=None)
@given(st.lists(st.text(max_size=20), min_size=1, max_size=5))
def test_no_name_can_add_a_node_or_an_edge_to_dot(names: list[str]) -> None:
    rows = [member(str(number), name=name) for number, name in enumerate(names)]
    text = to_dot(graph_of(MESHES[:1], {"aaaa": rows}, []))
    assert len(labels(text)) == len(names) + 1
    assert len(text.split("\n")) == 3 + len(names) + 1 + len(names) + 2
    shown = to_mermaid(graph_of(MESHES[:1], {"aaaa": rows}, []))
    assert (
        len(re.findall(r'^  n\d+(\[|\(\(\()"[^"<>;|\n]*((#\d+;|<br/>)[^"<>;|\n]*)*"(\]|\)\)\))$', shown, re.M))
        == len(names) + 1
    )


needs_graphviz = pytest.mark.skipif(shutil.which("dot") is None, reason="Graphviz is not installed")


@pytest.mark.slow
@needs_graphviz
@settings(max_examples=5, deadline=None)
@given(st.lists(st.text(max_size=20), max_size=5))
def test_graphviz_reads_every_name_as_it_is(names: list[str]) -> None:
    members = [member(str(number), name=name) for number, name in enumerate([*names, EVIL])]
    text = to_dot(graph_of(MESHES[:1], {"aaaa": members}, []))
    done = subprocess.run(["dot", "-Tplain"], input=text.encode(), capture_output=True, check=True)
    kinds = [line.split(b" ", 1)[0] for line in done.stdout.splitlines()]
    assert (kinds.count(b"node"), kinds.count(b"edge")) == (len(members) + 1, len(members))


@pytest.fixture
def daemon(tmp_path: Path) -> Iterator[CannedDaemon]:
    with canned_daemon(tmp_path / "run" / "control.sock") as daemon:
        daemon.answers = {
            "list-meshes": {"meshes": MESHES[:1]},
            "members": {"mesh": MESHES[0], "members": [member("one", name=EVIL)], "statics": []},
            "routes": {"routes": [way("::/0", ["paris"], ["the-bridge"])]},
            "shares": {"service_addresses": []},
        }
        yield daemon


def test_the_graph_is_dot_unless_the_file_or_the_format_says_otherwise(daemon: CannedDaemon, tmp_path: Path) -> None:
    assert typed(daemon, "get-graph").stdout.startswith("digraph")
    assert typed(daemon, "get-graph", "paris", "--format", "mermaid").stdout.startswith("flowchart")
    assert typed(daemon, "get-graph", "--output", str(tmp_path / "graph.mmd")).exit_code == 0
    assert (tmp_path / "graph.mmd").read_text().startswith("flowchart")
    assert {node["kind"] for node in orjson.loads(typed(daemon, "get-graph", "--json").stdout)["nodes"]} >= {"mesh"}


@pytest.mark.parametrize("kind", ["json", "yaml"])
def test_json_and_yaml_are_written_to_the_file_too(daemon: CannedDaemon, tmp_path: Path, kind: str) -> None:
    file = tmp_path / "graph"
    assert typed(daemon, "get-graph", "--format", kind, "--output", str(file)).stdout == ""
    assert file.read_text() == typed(daemon, "get-graph", "--format", kind).stdout


@pytest.mark.slow
@needs_graphviz
@pytest.mark.parametrize(("kind", "beginning"), [("svg", b"<?xml"), ("png", b"\x89PNG")])
def test_pictures_are_drawn_by_graphviz(daemon: CannedDaemon, tmp_path: Path, kind: str, beginning: bytes) -> None:
    file = tmp_path / f"graph.{kind}"
    result = typed(daemon, "get-graph", "--output", str(file))
    assert result.exit_code == 0, result.stderr
    assert file.read_bytes().startswith(beginning)


def test_without_graphviz_the_hint_says_how_to_install_it(
    daemon: CannedDaemon, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(LocalError, match="not installed"):
        graphs.draw("digraph {}", "svg", 1)
    result = typed(daemon, "get-graph", "--format", "svg")
    assert result.exit_code == 1
    assert "install Graphviz" in result.stderr
