"""With `br_netfilter`, a hypervisor ignores the frames that it switches, and filters the packets that it routes.

gateway ── eno1 ─ vmbr0 ─ fwbr0 ─ tap0 ── vm        The second bridge is that of Proxmox's firewall.

The gateway has the internet's addresses. The VM reaches `SWITCHED` through it, and `ROUTED` through the hypervisor.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from scenarios.real.hosts import Host, World
from tests.daemons.lans import plug
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, wait_for, wait_for_value
from tests.random_hosts.network import shell

pytestmark = pytest.mark.slow

SWITCHED = ["198.18.0.1", "2001:db8:5::1"]
ROUTED = ["198.18.0.2", "2001:db8:5::2"]
GATEWAY, HYPERVISOR, VM = ([f"192.168.1.{number}", f"fd01::{number}"] for number in (1, 2, 3))


def addressing(addresses: list[str], interface: str = "lan") -> str:
    return f"ip address add {addresses[0]}/24 dev {interface}; ip address add {addresses[1]}/64 dev {interface} nodad"


def routing(destinations: list[str], gateways: list[str]) -> str:
    return "; ".join(f"ip route replace {to} via {via}" for to, via in zip(destinations, gateways, strict=True))


@dataclass
class Lab:
    node: Node
    vm: Host
    own: list[str]
    """The hypervisor's addresses in the mesh."""

    def reached(self, addresses: list[str]) -> list[str]:
        script = 'for to; do (ping -qc1 -W0.5 "$to" >/dev/null && echo "$to") & done; wait'
        return sorted(self.vm.run(["sh", "-c", script, "sh", *addresses]).stdout.split())

    def assert_only_switched_frames_pass(self) -> None:
        wait_for_value("the VM reaches its gateway's internet", lambda: self.reached(SWITCHED), SWITCHED, 10)
        assert self.reached([*ROUTED, *self.own]) == []


@pytest.fixture(scope="module")
def lab(world: World) -> Iterator[Lab]:
    need("nft", "ping")
    node = Node(world.host("hypervisor"), world.wireguard())
    if not Path("/proc/sys/net/bridge").exists():
        pytest.skip("this kernel has no br_netfilter")
    gateway, vm = world.host("gateway"), world.host("vm")
    plug(world, gateway, f"{GATEWAY[0]}/24", "lan")
    plug(world, vm, f"{VM[0]}/24", "cable")
    shell(gateway, f"ip address add {GATEWAY[1]}/64 dev lan nodad")
    shell(gateway, *(f"ip address add {each} dev lo" for each in (*SWITCHED, *ROUTED)))
    shell(vm, f"ip address add {VM[1]}/64 dev lan nodad", routing(SWITCHED, GATEWAY), routing(ROUTED, HYPERVISOR))
    shell(vm, "sysctl -qw net.ipv4.conf.all.accept_redirects=0 net.ipv4.conf.lan.accept_redirects=0")
    shell(vm, "sysctl -qw net.ipv6.conf.lan.accept_redirects=0")
    shell(node.host, f"""
        sysctl -qw net.bridge.bridge-nf-call-iptables=1 net.bridge.bridge-nf-call-ip6tables=1
        for bridge in vmbr0 fwbr0; do ip link add $bridge up type bridge mcast_snooping 0; done
        ip link add fwln0 up master fwbr0 type veth peer name fwpr0; ip link set fwpr0 up master vmbr0
        ip link add eno1 up master vmbr0 type veth peer name uplink netns 1
        ip link add tap0 up master fwbr0 type veth peer name tap netns 1
        nsenter --target=1 --net sh -ec 'ip link set uplink up master lan; ip link set tap up master cable'
        {addressing(HYPERVISOR, "vmbr0")}; {routing(["0.0.0.0/0", "::/0"], GATEWAY)}""")  # fmt: skip
    node.start()
    node.cli_in_process("new-mesh", "home", "--ipv4", "10.20.0.0/16")
    own = [node.ipv4_of("home", node.name), node.address("home")]
    shell(vm, routing(own, HYPERVISOR))
    node.call("share", network="192.168.1.0/24", site="lab", translated=True)
    node.call("share", network="fd01::/64", site="lab", translated=True)
    yield Lab(node, vm, own)
    node.kill9()


def test_a_subnet_router_switches_frames_and_routes_none_between_its_own_networks(lab: Lab) -> None:
    lab.assert_only_switched_frames_pass()


def test_a_frame_for_a_macvlan_on_the_bridge_meets_the_guard(lab: Lab) -> None:
    stacked = ["192.168.1.9", "fd01::9"]
    shell(lab.node.host, "ip link add shim link vmbr0 address 02:00:00:00:00:09 up type macvlan")
    shell(lab.vm, *(f"ip neighbour replace {each} lladdr 02:00:00:00:00:09 dev lan" for each in stacked))
    shell(lab.vm, routing(lab.own, stacked))
    wait_for("the table knows it", lambda: "02:00:00:00:00:09" in shell(lab.node.host, "nft list ruleset bridge"), 10)
    lab.assert_only_switched_frames_pass()
    shell(lab.node.host, "ip link delete shim")


def test_a_frame_that_a_published_port_diverts_meets_the_guard(lab: Lab) -> None:
    published = ["198.18.0.9", "2001:db8:5::9"]
    rules = (
        f"{family} daddr {{ {control}, {own} }} dnat {family} to {target};"
        for family, control, own, target in zip(("ip", "ip6"), published, lab.own, HYPERVISOR, strict=True)
    )
    chain = f"chain publishing {{ type nat hook prerouting priority -100; {' '.join(rules)} }}"
    # Otherwise conntrack would settle the connection's NAT on the first bridge.
    zones = 'chain zones { type filter hook prerouting priority -300; iifname "fwbr0" notrack; }'
    lab.node.host.run(["nft", f"table inet engine {{ {chain}; {zones}; }}"])
    shell(lab.vm, routing(lab.own, GATEWAY), routing(published, GATEWAY))
    wait_for_value("NAT diverts the frames", lambda: lab.reached(published), published, 10)
    lab.assert_only_switched_frames_pass()
    lab.node.host.run(["nft", "delete table inet engine"])
    shell(lab.vm, routing(lab.own, HYPERVISOR))


def test_the_kill_switch_stops_only_what_the_host_routes_also_at_boot(lab: Lab) -> None:
    host = lab.node.host
    shell(host, "sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1")
    wait_for_value("the owner has made it a router", lambda: lab.reached(ROUTED), ROUTED, 10)

    lab.node.reconfigure(exitUse="nobody")
    wait_for_value("the kill switch is on", lambda: lab.reached(ROUTED), [], 10)
    lab.assert_only_switched_frames_pass()

    lab.node.stop()
    shell(host, "nft flush ruleset", "ip -4 rule flush protocol 83", "ip -6 rule flush protocol 83")
    wait_for_value("nothing is left, as after a boot", lambda: lab.reached(ROUTED), ROUTED, 10)
    shell(host, "nft -f /run/home/state/exit.nft")
    lab.assert_only_switched_frames_pass()
