"""A laptop, and a destination for each kind of its traffic.

| Machine | What it is |
|---|---|
| `laptop` | a client that uses an exit node; all transfers begin here |
| `nas` | another client |
| `gateway` | a peer: the subnet router, the exit node, the phone's peer, and the bridge to the mesh `work` |
| `spare` | a peer that relays, and can take on all duties of `gateway` |
| `partner` | the admin of `work` |
| `phone` | a device behind a NAT |
| `office` | a machine in the shared subnet, the router of both peers, and a site on the internet |
"""

import select
import sys
from collections.abc import Callable, Sequence
from ipaddress import ip_network
from pathlib import Path

from scenarios.real.hosts import Host, World
from tests.daemons.host_resolvers import own_resolvers, sh
from tests.daemons.lans import plug
from tests.daemons.narrow_links import without_gso
from tests.daemons.phones import Phone
from tests.helpers.nodes import GENEROUS, Node, all_at_once, wait_for, wait_until_all_alive

HOME, WORK = "home", "work"
TRAFFIC = ("member_ipv6", "member_ipv4", "shared_subnet", "mapped_subnet", "exit_node", "phone", "bridged_mesh")
_SUBNETS = ("192.168.44.0/24", "2001:db8:44::/64")
_OFFICE = ("192.168.44.20", "2001:db8:44::20")
_INTERNET = ("198.51.100.80", "2001:db8:80::80")
_TRANSFER = (sys.executable, "-IS", "-c", Path(__file__).with_name("transfer.py").read_text())


class Sites:
    """At first there are only `laptop`, `gateway` and `office`, which is enough for some cells and much cheaper."""

    def __init__(self, world: World) -> None:
        self.world = world
        self._backend = world.wireguard()
        self.nodes: list[Node] = []
        self.laptop, self.gateway = self._node("laptop", "client"), self._node("gateway", "peer")
        office = world.host("office")
        self._plug_into_office(office, 20)
        sh(office, "; ".join(f"ip address add {each} dev lo" for each in _INTERNET))
        office.start(_TRANSFER)
        self._route_through_office(self.gateway, 1)
        all_at_once(node.start for node in self.nodes)
        self.gateway.cli_in_process("new-mesh", HOME, "--ipv4", "10.20.0.0/16")
        _join(self.laptop, self.gateway, HOME)
        self._offer(self.gateway)
        wait_for("the exit node is known", lambda: any(row["ipv4"] for row in self.laptop.call("exits")["exits"]), 10)
        self.laptop.cli("exit", "use")

    def complete(self) -> None:
        """Add the other machines, unless they exist."""
        if "phone" in self.world.hosts:
            return
        others = self._node("nas", "client"), self._node("spare", "peer"), self._node("partner", "peer")
        self.nas, self.spare, self.partner = others
        self._route_through_office(self.spare, 2)
        self.phone = Phone(self.world)
        without_gso(self.phone.nat.router)
        for host in (self.nas.host, self.partner.host, self.phone.host):
            host.start(_TRANSFER)
        all_at_once(node.start for node in others)
        self.partner.cli_in_process("new-mesh", WORK)
        _join(self.spare, self.gateway, HOME, "--exit", *(word for each in _SUBNETS for word in ("--prefix", each)))
        _join(self.nas, self.gateway, HOME)
        self.wait_until_all_alive()
        self._bridge(self.gateway)
        self._device = self.phone.scan(self.gateway, HOME, "--spare", self.spare.name)

    def _node(self, name: str, role: str) -> Node:
        node = Node(self.world.host(name), self._backend, role=role)
        without_gso(node.host)
        own_resolvers(node.host, _OFFICE[0])
        self.nodes.append(node)
        return node

    def _plug_into_office(self, host: Host, number: int) -> None:
        plug(self.world, host, f"192.168.44.{number}/24")
        sh(host, f"ip address add 2001:db8:44::{number}/64 dev lan nodad")

    def _route_through_office(self, peer: Node, number: int) -> None:
        self._plug_into_office(peer.host, number)
        sh(peer.host, "; ".join(f"ip route add default via {each}" for each in _OFFICE))

    def wait_until_all_alive(self) -> None:
        wait_until_all_alive([self.laptop, self.nas, self.gateway, self.spare], HOME)

    def _offer(self, peer: Node) -> None:
        peer.cli_in_process("exit", "offer")
        for subnet in _SUBNETS:
            peer.cli_in_process("share", subnet, "--site", "office")

    def _bridge(self, peer: Node) -> None:
        peer.reconfigure(advertiseRoutes=True)
        _join(peer, self.partner, WORK)

    def begin_duties(self, peer: Node) -> None:
        self._offer(peer)
        self._bridge(peer)

    def end_duties(self, peer: Node) -> None:
        peer.cli_in_process("leave-mesh", WORK, "--yes")
        peer.cli_in_process("exit", "offer", "--stop")
        for subnet in _SUBNETS:
            peer.cli_in_process("unshare", subnet)

    def connect_phone(self, peer: Node) -> None:
        self.phone.up(self._device["configuration" if peer is self.gateway else "spare_configuration"])

    def _addresses(self, traffic: str) -> Sequence[str | None]:
        """The destinations of this kind of traffic. None stands for one that the laptop does not know yet."""
        if traffic == "mapped_subnet":
            mapped = (row["range"] for row in self.laptop.call("shares")["shares"] if row["range"])
            return [next((str(ip_network(each)[20]) for each in mapped), None)]
        if traffic.startswith("member"):
            return [self.row_of(self.nas).get("ipv4" if traffic == "member_ipv4" else "address")]
        if traffic == "phone":
            return self._device["ipv4"], self._device["address"]
        if traffic == "bridged_mesh":
            return [self.partner.address(WORK)]
        return _OFFICE if traffic == "shared_subnet" else _INTERNET

    def row_of(self, node: Node) -> dict:
        """The member's row in the laptop's `members`."""
        return self.laptop.members(HOME)[node.name]

    def transfer(self, traffic: str, once_connected: Callable[[], None] = lambda: None) -> None:
        """Move a file and large datagrams from the laptop to each address of this kind, and back."""
        wait_for("the destinations are known", lambda: all(self._addresses(traffic)), 10)
        client = self.laptop.host.converse([*_TRANSFER, *self._addresses(traffic)])

        def expect(step: str) -> None:
            line = b""
            while not line.endswith(b"\n") and select.select([client.stdout], [], [], GENEROUS)[0]:
                line += client.stdout.raw.read(1) or b"(ended)\n"
            assert line.decode().strip() == step, f"{traffic} does not get past the step `{step}`"

        expect("connected")
        once_connected()
        client.stdin.close()
        expect("tcp")
        expect("udp")
        client.wait(GENEROUS)
        client.stdout.close()


def _join(node: Node, admin: Node, mesh: str, *rights: str) -> None:
    node.call("join-mesh", token=admin.ask_in_process("invite", mesh, *rights)["token"])
