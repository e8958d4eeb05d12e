"""Builds the topology graph for `smeg-cli get-graph` from the responses to `members`, `routes` and `shares`.

Each mesh is a graph node too, because a full mesh of thousands of members would need millions of edges. A member of
several meshes appears once, with an edge to each.
"""

from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum

from msgspec import Struct, field

from smeg.commands.members import DeviceRow, MemberRow
from smeg.commands.routes import RouteRow
from smeg.commands.shares import ServiceAddressRow
from smeg.commands.values import MeshName
from smeg.util.replacing import replace

_DEFAULT_ROUTE = "::/0"


class NodeKind(StrEnum):
    MESH = "mesh"
    REMOTE_MESH = "distant"
    """A mesh that this node is not in."""
    PEER = "peer"
    CLIENT = "client"
    DEVICE = "device"
    PREFIX = "behind"
    """A prefix that a member advertises, or the default route."""
    SERVICE = "service"
    """A port that one member announces, or a service with failover."""


class EdgeKind(StrEnum):
    MEMBER = "member"
    RELAYED = "carried"
    """From a client to the peer that is its relay, or from a device to its peer."""
    BRIDGE = "bridge"
    """From a mesh to a bridge out of it, or from a bridge to the mesh that it leads to."""
    ADVERTISES = "offers"


class Node(Struct, frozen=True):
    key: str
    """Unique in the graph."""
    kind: NodeKind
    label: str
    state: str = ""
    """Members: `alive`, `daemon-down`, `pruned`, `quarantined` (overused token), `unknown`. Devices: `online` etc."""
    marks: tuple[str, ...] = ()
    """For members: some of `self`, `leader`, `bridge` and `exit`."""


class Edge(Struct, frozen=True):
    start: str
    end: str
    kind: EdgeKind
    label: str = ""


class Graph(Struct):
    """The nodes by key, and the edges, both in insertion order."""

    nodes: dict[str, Node] = field(default_factory=dict)
    edges: dict[tuple[str, str, EdgeKind], Edge] = field(default_factory=dict)

    def add(self, node: Node) -> str:
        """Add a node, and return its key. A node that already has this key gets the marks of both; `alive` wins."""
        known = self.nodes.get(node.key)
        if known is not None:
            marks = tuple(dict.fromkeys((*known.marks, *node.marks)))
            keeps_state = known.state == "alive" or not node.state
            state = known.state if keeps_state else node.state
            node = replace(known, state=state, marks=marks)
        self.nodes[node.key] = node
        return node.key

    def add_edge(self, start: str, end: str, kind: EdgeKind, label: str = "") -> None:
        if start != end:
            self.edges.setdefault((start, end, kind), Edge(start, end, kind, label))

    def mark(self, key: str, mark: str) -> None:
        self.add(replace(self.nodes[key], marks=(mark,)))


def graph_of(
    meshes: Iterable[MeshName],
    members: Mapping[str, Sequence[MemberRow]],
    routes: Iterable[RouteRow],
    devices: Iterable[DeviceRow] = (),
    services: Iterable[ServiceAddressRow] = (),
) -> Graph:
    """`members` is by mesh id, and `routes` covers all meshes."""
    graph = Graph()
    mesh_keys: dict[str, str] = {}
    meshes_by_member: dict[str, set[str]] = {}
    for mesh in meshes:
        mesh_id = mesh["id"]
        name = mesh["name"]
        mesh_key = graph.add(Node(f"mesh {mesh_id}", NodeKind.MESH, name))
        mesh_keys.setdefault(name, mesh_key)
        for row in members.get(mesh_id, ()):
            key = _add_member(graph, row, mesh_key)
            meshes_by_member.setdefault(key, set()).add(mesh_id)
    for key, mesh_ids in meshes_by_member.items():
        if len(mesh_ids) > 1:
            graph.mark(key, "bridge")

    for device in devices:
        key = f"device {device['address']}"
        peer = f"node {device['peer']}"
        graph.add(Node(key, NodeKind.DEVICE, device["name"], device.get("presence", "")))
        if peer in graph.nodes:
            graph.add_edge(key, peer, EdgeKind.RELAYED)

    for route in routes:
        if route["state"] in ("chosen", "standby") and route["node"]:
            _add_route(graph, route, mesh_keys)
    for service in services:
        _add_service(graph, service)
    return graph


def _add_service(graph: Graph, service: ServiceAddressRow) -> None:
    """Add a service with failover, and an edge with the state of each provider that is a member."""
    key = graph.add(Node(f"service {service['name']} in {service['mesh']}", NodeKind.SERVICE, service["name"]))
    for provider in service["providers"]:
        member = f"node {provider['node']}"
        if member in graph.nodes:
            graph.add_edge(member, key, EdgeKind.ADVERTISES, "in use" if provider["used"] else provider["state"])


def _add_member(graph: Graph, row: MemberRow, mesh: str) -> str:
    key = f"node {row['node']}"
    kind = NodeKind.CLIENT if row["role"] == "client" else NodeKind.PEER
    marks = tuple(mark for mark in ("self", "leader", "exit") if row.get(mark))
    graph.add(Node(key, kind, row["name"], row["state"], marks))

    relays = row.get("via")  # The first entry is the relay in use.
    if kind is NodeKind.CLIENT and relays:
        relay = f"node {relays[0]['node']}"
        if relay not in graph.nodes:
            graph.add(Node(relay, NodeKind.PEER, relays[0]["name"]))
        graph.add_edge(key, relay, EdgeKind.RELAYED)
    else:
        graph.add_edge(mesh, key, EdgeKind.MEMBER)

    for service in row.get("services", ()):
        title = f"{service['name']} {service['protocol']}/{service['port']}"
        service_key = graph.add(Node(f"service {title} {key}", NodeKind.SERVICE, title))
        graph.add_edge(key, service_key, EdgeKind.ADVERTISES)
    return key


def _add_route(graph: Graph, route: RouteRow, mesh_keys: Mapping[str, str]) -> None:
    """Add the hops of one route. Hop i is the bridge from mesh i to mesh i + 1 of the path. If the last hop has no
    mesh to lead to, it is the member that advertises the prefix."""
    mesh_names = route["path"]
    hops = route["bridges"]
    if not mesh_names or not hops:
        return

    prefix = route["prefix"]
    mesh = _ensure_mesh(graph, mesh_names[0], mesh_keys)
    for index, name in enumerate(hops):
        is_first = index == 0
        is_last = index == len(hops) - 1
        is_bridge = index + 1 < len(mesh_names)
        # Only the first hop is known by its id. The others are told apart by name and mesh.
        key = f"node {route['node']}" if is_first else f"bridge {name} of {mesh}"
        is_new = key not in graph.nodes
        state = "alive" if is_new else ""
        marks = ("bridge",) if is_bridge else ()
        graph.add(Node(key, NodeKind.PEER, name, state, marks))
        if is_new or not is_first:  # Otherwise it has its edge as a member.
            graph.add_edge(mesh, key, EdgeKind.BRIDGE)

        if is_bridge:
            mesh = _ensure_mesh(graph, mesh_names[index + 1], mesh_keys)
            if (mesh, key, EdgeKind.MEMBER) not in graph.edges:
                graph.add_edge(key, mesh, EdgeKind.BRIDGE, prefix if is_last else "")
        else:
            _add_prefix(graph, prefix, advertiser=key)


def _add_prefix(graph: Graph, prefix: str, advertiser: str) -> None:
    if prefix == _DEFAULT_ROUTE:
        graph.mark(advertiser, "exit")
    label = "everything else" if prefix == _DEFAULT_ROUTE else prefix
    prefix_key = graph.add(Node(f"behind {prefix}", NodeKind.PREFIX, label))
    graph.add_edge(advertiser, prefix_key, EdgeKind.ADVERTISES)


def _ensure_mesh(graph: Graph, name: str, mesh_keys: Mapping[str, str]) -> str:
    """The key of the mesh with this name. A mesh that this node is not in is added to the graph."""
    return mesh_keys.get(name) or graph.add(Node(f"distant {name}", NodeKind.REMOTE_MESH, name))
