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

from __future__ import annotations

import select
import sys
from collections.abc import Callable
from functools import cached_property
from ipaddress import ip_network
from pathlib import Path

from scenarios.real.hosts import World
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
    def __init__(self, world: World) -> None:
        self.world = world
        backend = world.wireguard()
        self.laptop, self.nas = (Node(world.host(name), backend, role="client") for name in ("laptop", "nas"))
        self.gateway, self.spare, self.partner = (
            Node(world.host(name), backend) for name in ("gateway", "spare", "partner")
        )
        self.nodes = [self.laptop, self.nas, self.gateway, self.spare, self.partner]
        self.phone = Phone(world)
        self._build_office()
        for host in world.hosts.values():
            without_gso(host)
        for name in ("nas", "partner", "phone", "office"):
            world.hosts[name].start(_TRANSFER)
        self._form_meshes()

    def _build_office(self) -> None:
        office = self.world.host("office")
        for host, number in ((office, 20), (self.gateway.host, 1), (self.spare.host, 2)):
            ipv4, ipv6 = f"192.168.44.{number}/24", f"2001:db8:44::{number}/64"
            plug(self.world, host, ipv4)
            sh(host, f"ip address add {ipv6} dev lan nodad")
        sh(office, "; ".join(f"ip address add {each} dev lo" for each in _INTERNET))
        for node in (self.gateway, self.spare):
            sh(node.host, "; ".join(f"ip route add default via {each}" for each in _OFFICE))
        for node in self.nodes:
            own_resolvers(node.host, _OFFICE[0])

    def _form_meshes(self) -> None:
        all_at_once(node.start for node in self.nodes)
        self.gateway.cli_in_process("new-mesh", HOME, "--ipv4", "10.20.0.0/16")
        self.partner.cli_in_process("new-mesh", WORK)
        _join(self.spare, self.gateway, HOME, "--exit", *(word for each in _SUBNETS for word in ("--prefix", each)))
        _join(self.laptop, self.gateway, HOME)
        _join(self.nas, self.gateway, HOME)
        wait_until_all_alive(self.nodes[:4], HOME)
        self.begin_duties(self.gateway)
        self._device = self.phone.scan(self.gateway, HOME, "--spare", self.spare.name)
        wait_for("the exit node is known", lambda: any(row["ipv4"] for row in self.laptop.call("exits")["exits"]), 10)
        self.laptop.cli("exit", "use")

    def begin_duties(self, peer: Node) -> None:
        peer.reconfigure(advertiseRoutes=True)
        _join(peer, self.partner, WORK)
        peer.cli_in_process("exit", "offer")
        for subnet in _SUBNETS:
            peer.cli_in_process("share", subnet, "--site", "office")

    def end_duties(self, peer: Node) -> None:
        peer.cli_in_process("leave-mesh", WORK, "--yes")
        peer.cli_in_process("exit", "offer", "--stop")
        for subnet in _SUBNETS:
            peer.cli_in_process("unshare", subnet)

    def connect_phone(self, peer: Node) -> None:
        self.phone.up(self._device["configuration" if peer is self.gateway else "spare_configuration"])

    @cached_property
    def destinations(self) -> dict[str, tuple[str, ...]]:
        """The addresses for each kind of traffic."""

        def mapped_subnets() -> list[str]:
            return [row["range"] for row in self.laptop.call("shares")["shares"] if row["range"]]

        wait_for("the addresses are known", lambda: mapped_subnets() and self.row_of(self.nas).get("ipv4"), 10)
        return {
            "member_ipv6": (self.row_of(self.nas)["address"],),
            "member_ipv4": (self.row_of(self.nas)["ipv4"],),
            "shared_subnet": _OFFICE,
            "mapped_subnet": (str(ip_network(mapped_subnets()[0])[20]),),
            "exit_node": _INTERNET,
            "phone": (self._device["ipv4"], self._device["address"]),
            "bridged_mesh": (self.partner.address(WORK),),
        }

    def row_of(self, node: Node) -> dict:
        """What the laptop knows about a member."""
        return self.laptop.members(HOME)[node.name]

    def transfer(self, traffic: str, once_connected: Callable[[], None] = lambda: None) -> None:
        """Move a file and large datagrams from the laptop to each address of this kind, and back."""
        client = self.laptop.host.converse([*_TRANSFER, *self.destinations[traffic]])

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
