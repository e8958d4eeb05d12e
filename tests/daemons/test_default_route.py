"""A default route through the mesh: which packets take it and which do not. Above all, the packets of the tunnel itself
must never go into the tunnel.

`near` reaches everything outside its link through the router `gate`. Behind this router is `far`, an exit. `near` has a
tunnel to it, and sends all other traffic through this tunnel. `web` is a host outside the mesh and the link.
"""

import json
import signal
import sys
from dataclasses import dataclass, field
from pathlib import Path
from subprocess import Popen
from typing import Any

import pytest

from scenarios.real.hosts import Host, World
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Secret, x25519_public
from smeg.edges.underlay.addresses import has_route, local_addresses
from smeg.model.tunnels.interface import DIRECT_MARK
from tests.daemons.interface_on_host import GOSSIP_PORT
from tests.daemons.internet_routes import FAR, SITE, WEB, interface_to, ip, pings
from tests.helpers.child_calls import call_on
from tests.helpers.nodes import make_world, wait_for

ROOT = Path(__file__).parents[2]
OVERLAY, NEAR_INSIDE, FAR_INSIDE = "fd00:1::/64", "fd00:1::1", "fd00:1::2"
SOON = 10.0
REVERSE_PATH_FILTER = """
table inet strict {
  chain prerouting {
    type filter hook prerouting priority -290; policy accept;
    icmpv6 type { nd-router-advert, nd-neighbor-solicit, nd-neighbor-advert } accept
    meta nfproto ipv6 fib saddr . mark . iif oif missing drop
  }
}
"""
"""The rules with which firewalld drops packets that come in through an unexpected interface."""


def public(seed: int) -> str:
    return x25519_public(Secret(bytes([seed]) * 32)).hex()


def near_wants(**routes: list[str]) -> dict[str, Any]:
    """The description of the interface of `near`. All its routes lead to `far`."""
    beyond = [prefix for table in routes.values() for prefix in table]
    peer = {"key": public(2), "host": FAR, "allowed": sorted({f"{FAR_INSIDE}/128", *beyond})}
    routes["main"] = [OVERLAY, *routes.get("main", [])]
    return {"seed": 1, "address": f"{NEAR_INSIDE}/128", "peers": [peer], **routes}


FAR_WANTS = {
    "seed": 2,
    "address": f"{FAR_INSIDE}/128",
    "peers": [{"key": public(1), "host": "fd77::1", "allowed": [f"{NEAR_INSIDE}/128"]}],
    "main": [OVERLAY],
}


@dataclass
class Hosts:
    near: Host
    gate: Host
    far: Host
    web: Host
    backend: str
    _programs: dict[Host, Popen[bytes]] = field(default_factory=dict)

    def set(self, host: Host, wants: dict[str, Any]) -> None:
        if host not in self._programs:
            argv = ["env", f"PYTHONPATH={ROOT}", sys.executable, "-m", "tests.daemons.interface_on_host", self.backend]
            self._programs[host] = host.converse(argv)
        program = self._programs[host]
        assert program.stdin is not None
        assert program.stdout is not None
        program.stdin.write(f"{json.dumps(wants)}\n".encode())
        program.stdin.flush()
        assert int(program.stdout.readline()) == (0 if wants.get("end") else -signal.SIGKILL)

    def sent(self) -> int:
        """Bytes that `near` has sent into its tunnel."""
        lines = self.near.run(["wg", "show", "smeg-test", "transfer"]).stdout.split()
        return int(lines[2])


def ping_once(host: Host, address: str) -> None:
    """Send exactly one ping, which has to be answered."""
    host.run(["ping", "-c1", "-W20", address])


@pytest.fixture(scope="module")
def hosts(world: World) -> Hosts:
    near, gate, far, web = (world.host(name) for name in ("near", "gate", "far", "web"))
    for host in (gate, far):
        host.run(["sh", "-c", "echo 1 >/proc/sys/net/ipv6/conf/all/forwarding"])
    ip(near, "route", "add", "default", "via", str(gate.address(6)))
    ip(far, "address", "add", f"{FAR}/128", "dev", "lo")
    ip(gate, "route", "add", SITE, "via", str(far.address(6)))
    ip(web, "address", "add", f"{WEB}/128", "dev", "lo")
    for host in (gate, far):
        ip(host, "route", "add", f"{WEB}/128", "via", str(web.address(6)))
    # `web` can only answer through the exit. So an answer proves that the ping came through it.
    ip(web, "route", "add", OVERLAY, "via", str(far.address(6)))
    ip(web, "route", "add", "unreachable", f"{near.address(6)}/128", "metric", "1")
    made = Hosts(near, gate, far, web, world.wireguard())
    made.set(far, FAR_WANTS)
    return made


def test_a_default_route_leads_through_the_exit_and_what_carries_it_does_not(hosts: Hosts) -> None:
    near = hosts.near
    hosts.set(near, near_wants(unmarked=["::/0"]))
    assert interface_to(near, WEB) == "smeg-test"
    assert interface_to(near, FAR) == "smeg-test"
    assert interface_to(near, FAR, "mark", hex(DIRECT_MARK)) == "eth0"
    assert interface_to(near, str(hosts.gate.address(6))) == "eth0", "the link is nearer than the default"
    wait_for("somebody outside is pinged through the exit", lambda: pings(near, WEB), SOON)
    before = hosts.sent()
    for _ in range(5):
        ping_once(near, WEB)
    assert hosts.sent() - before < 5 * 300, "each packet is sent once: nothing goes around"


def test_a_route_through_the_mesh_does_not_make_a_member_reachable(hosts: Hosts) -> None:
    hosts.set(hosts.near, near_wants(unmarked=["::/0"]))
    far = Endpoint(str(FAR), 1)
    assert call_on(hosts.near, has_route, far)
    assert str(NEAR_INSIDE) not in call_on(hosts.near, local_addresses)
    ip(hosts.near, "route", "del", "default")
    assert interface_to(hosts.near, FAR) == "smeg-test"
    assert not call_on(hosts.near, has_route, far)
    assert str(NEAR_INSIDE) not in call_on(hosts.near, local_addresses)
    ip(hosts.near, "route", "add", "default", "via", str(hosts.gate.address(6)))


def test_gossip_goes_beside_the_tunnel_in_both_directions(hosts: Hosts) -> None:
    near = hosts.near
    hosts.set(near, near_wants(unmarked=["::/0"]))
    assert interface_to(near, FAR, "ipproto", "tcp", "dport", str(GOSSIP_PORT)) == "eth0"
    assert interface_to(near, FAR, "ipproto", "tcp", "sport", str(GOSSIP_PORT)) == "eth0"
    assert interface_to(near, FAR, "ipproto", "tcp", "dport", "22") == "smeg-test"
    listen = (
        f"import socket; s = socket.create_server(('::', {GOSSIP_PORT}), family=socket.AF_INET6); print(flush=True);"
        " print(s.accept()[1][0], flush=True)"
    )
    log = hosts.far.folder / "listener.log"
    listener = hosts.far.start([sys.executable, "-c", listen], log=log)
    wait_for("it listens", lambda: log.read_text().startswith("\n"), SOON)
    dial = f"import socket; socket.create_connection(('{FAR}', {GOSSIP_PORT}), 5)"
    near.run([sys.executable, "-c", dial])
    assert listener.wait(10) == 0
    assert log.read_text().split() == [str(near.address(6))]


def test_a_prefix_that_holds_the_exit_itself_takes_all_but_what_carries_it(hosts: Hosts) -> None:
    near = hosts.near
    hosts.set(near, near_wants(unmarked=[SITE]))
    ip(hosts.far, "address", "replace", "2001:db8:7::8/128", "dev", "lo")
    assert interface_to(near, "2001:db8:7::8") == "smeg-test"
    assert interface_to(near, WEB) == "eth0"
    assert interface_to(near, FAR, "mark", hex(DIRECT_MARK)) == "eth0"
    wait_for("a host of the site answers", lambda: pings(near, "2001:db8:7::8"), SOON)
    before = hosts.sent()
    ping_once(near, "2001:db8:7::8")
    assert hosts.sent() - before < 300


def test_the_hosts_own_routes_come_before_the_meshes_except_its_default_route(hosts: Hosts) -> None:
    near = hosts.near
    hosts.set(near, near_wants(unmarked=["::/0", "2001:db8:5:1::/64"]))
    ip(near, "route", "add", "2001:db8:5::/48", "via", str(hosts.gate.address(6)))
    assert interface_to(near, "2001:db8:5:1::1") == "eth0"
    ip(near, "route", "del", "2001:db8:5::/48")
    assert interface_to(near, "2001:db8:5:1::1") == "smeg-test"


def test_packets_from_an_address_of_the_host_bypass_the_meshes(hosts: Hosts) -> None:
    near, address = hosts.near, str(hosts.near.address(6))
    hosts.set(near, near_wants(unmarked=["::/0", SITE]))
    for there in (WEB, "2001:db8:7::8"):
        assert interface_to(near, there) == "smeg-test"
        assert interface_to(near, there, "from", address) == "eth0"
    ip(near, "address", "add", "2001:db8:4::4/128", "dev", "lo")
    assert interface_to(near, WEB, "from", "2001:db8:4::4") == "smeg-test", "the interface was not updated since"
    hosts.set(near, near_wants(unmarked=["::/0", SITE]))
    assert interface_to(near, WEB, "from", "2001:db8:4::4") == "eth0"
    # If the host has a rule of its own for this address, that rule counts. It may be for a second provider or another
    # VPN.
    ip(near, "route", "add", "default", "dev", "lo", "table", "77")
    ip(near, "rule", "add", "from", "2001:db8:4::4", "lookup", "77")
    assert interface_to(near, WEB, "from", "2001:db8:4::4") == "lo"
    ip(near, "rule", "del", "from", "2001:db8:4::4", "lookup", "77")


def test_packets_from_an_advertised_address_use_all_mesh_routes_but_the_default(hosts: Hosts) -> None:
    near = hosts.near
    ip(near, "address", "replace", "2001:db8:4::4/128", "dev", "lo")
    wants = near_wants(unmarked=["::/0", SITE]) | {"behind": ["2001:db8:4::/48"]}
    hosts.set(near, wants)
    assert interface_to(near, "2001:db8:7::8", "from", "2001:db8:4::4") == "smeg-test"
    assert interface_to(near, WEB, "from", "2001:db8:4::4") == "eth0"
    assert interface_to(near, "2001:db8:7::8", "from", str(near.address(6))) == "eth0"
    assert interface_to(near, WEB) == "smeg-test"


def test_packets_forwarded_for_a_public_network_bypass_the_meshes(hosts: Hosts) -> None:
    near = hosts.near
    for name, address in (("lan", "2001:db8:c::1/64"), ("containers", "fd00:c::1/64")):
        near.run(["ip", "link", "add", name, "type", "bridge"])
        near.run(["ip", "link", "set", name, "up"])
        ip(near, "address", "add", address, "dev", name, "nodad")
    wants = near_wants(unmarked=["::/0", SITE])
    hosts.set(near, wants)
    for there in (WEB, "2001:db8:7::8"):
        assert interface_to(near, there, "from", "2001:db8:c::5", "iif", "lan") == "eth0", "members refuse that source"
        assert interface_to(near, there, "from", "fd00:c::5", "iif", "containers") == "smeg-test"
    hosts.set(near, wants | {"behind": ["2001:db8:c::/48"]})
    assert interface_to(near, "2001:db8:7::8", "from", "2001:db8:c::5", "iif", "lan") == "smeg-test"
    assert interface_to(near, WEB, "from", "2001:db8:c::5", "iif", "lan") == "eth0"
    for name in ("lan", "containers"):
        near.run(["ip", "link", "delete", name])


def filter_ignores_suppress_prefixlength() -> bool:
    """Whether the filter drops answers by a route that a rule with `suppress_prefixlength` leads to, on plain hosts."""
    with make_world() as world:
        one, other = world.host("one"), world.host("other")
        ip(other, "address", "add", f"{WEB}/128", "dev", "lo")
        one.run(["ip", "link", "add", "decoy", "up", "type", "bridge"])
        ip(one, "route", "add", "default", "dev", "decoy")
        ip(one, "route", "add", "default", "via", str(other.address(6)), "table", "7")
        ip(one, "rule", "add", "priority", "10", "lookup", "main", "suppress_prefixlength", "0")
        ip(one, "rule", "add", "priority", "20", "lookup", "7")
        wait_for("it answers without the filter", lambda: pings(one, WEB), SOON)
        one.run(["nft", "-f", "-"], input=REVERSE_PATH_FILTER)
        return not pings(one, WEB)


def test_a_reverse_path_filter_lets_the_tunnel_live(hosts: Hosts) -> None:
    near = hosts.near
    if near.run(["nft", "-f", "-"], input=REVERSE_PATH_FILTER, check=False).returncode != 0:
        pytest.skip("no nftables here")
    hosts.set(near, near_wants(unmarked=["::/0", SITE]))
    wait_for("the exit is pinged in the mesh", lambda: pings(near, FAR_INSIDE), SOON)
    try:
        if filter_ignores_suppress_prefixlength():
            pytest.skip("this kernel's reverse path filter for IPv6 ignores suppress_prefixlength")
        wait_for("somebody outside is pinged through it", lambda: pings(near, WEB), SOON)
    finally:
        near.run(["nft", "delete", "table", "inet", "strict"])


def test_packets_from_the_own_address_go_by_their_own_routes(hosts: Hosts) -> None:
    near = hosts.near
    hosts.set(near, near_wants(own=[f"{WEB}/128"]))
    assert interface_to(near, WEB) == "eth0"
    assert interface_to(near, WEB, "from", NEAR_INSIDE) == "smeg-test"
    argv = ["ping", "-c1", "-W1", "-I", NEAR_INSIDE, WEB]
    wait_for("it answers", lambda: near.run(argv, check=False).returncode == 0, SOON)


def test_routes_and_rules_of_a_killed_daemon_are_adopted_and_then_removed(hosts: Hosts) -> None:
    near = hosts.near
    hosts.set(near, near_wants(unmarked=["::/0"], own=[SITE]))
    assert "proto 83" in ip(near, "rule")
    hosts.set(near, near_wants(own=[SITE]) | {"end": True, "adopted": ["::/0"]})
    assert "proto 83" not in ip(near, "rule")
    assert "proto 83" not in ip(near, "route", "show", "table", "all")
    assert interface_to(near, WEB) == "eth0"
