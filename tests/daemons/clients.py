"""Two clients, each behind a NAT of its own, and two peers: real daemons, real WireGuard, real address translation."""

from functools import partial
from itertools import permutations

from scenarios.real.hosts import World
from tests.daemons.natted import Nat
from tests.helpers.nodes import PATIENCE, Node, all_at_once, wait_for

MESH = "oslo"


class Clients:
    """A mesh of two peers, and of two clients behind NATs."""

    def __init__(self, world: World) -> None:
        self.world = world
        backend = world.wireguard()
        self.peers = [Node(world.host(f"p{number}"), backend) for number in (1, 2)]
        self.nats = [Nat(world, number) for number in (1, 2)]
        self.clients = [Node(nat.host, backend, role="client") for nat in self.nats]
        for node in self.peers:
            node.host.run(["sysctl", "-qw", "net.ipv6.conf.all.forwarding=1"])
        all_at_once(node.start for node in self.nodes)
        first, *others = self.peers
        first.call("new-mesh", name=MESH)
        tokens = [first.call("invite", mesh=MESH, uses=3, role=role)["token"] for role in ("peer", "client")]
        for node in others:
            node.call("join-mesh", token=tokens[0])
        for node in self.clients:
            node.call("join-mesh", token=tokens[1])
        self.addresses = {node.name: node.address(MESH) for node in self.nodes}

    @property
    def nodes(self) -> list[Node]:
        return [*self.peers, *self.clients]

    def pings(self, one: Node, other: Node) -> bool:
        argv = ["ping", "-c1", f"-W{PATIENCE / 2:g}", self.addresses[other.name]]
        return one.host.run(argv, check=False).returncode == 0

    def relay(self, client: Node) -> Node:
        wait_for("its record names a relay", lambda: bool(client.members(MESH)[client.name]["via"]), 20)
        name = client.members(MESH)[client.name]["via"][0]["name"]
        return next(node for node in self.peers if node.name == name)

    def until_all_ping(self, nodes: list[Node], seconds: float) -> None:
        all_at_once(
            partial(wait_for, f"{one.name} pings {other.name}", partial(self.pings, one, other), seconds)
            for one, other in permutations(nodes, 2)
        )
