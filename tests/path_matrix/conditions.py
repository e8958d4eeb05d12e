"""The conditions that a path can meet. Each is a context manager, which yields the check for one kind of traffic."""

import signal
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial

from scenarios.real.hosts import Host
from tests.daemons.narrow_links import NARROW, WIDE, routes_with_mtu, set_link_mtu
from tests.helpers.nodes import Node, all_at_once, wait_for, wait_for_value
from tests.path_matrix.sites import Sites

Check = Callable[[str], None]


@contextmanager
def narrow(sites: Sites, *hosts: Host) -> Iterator[Check]:
    """Each kind of traffic has to cause the measurement by itself."""

    def check(traffic: str) -> None:
        with measuring_anew(sites):
            set_link_mtu(sites.world, hosts, NARROW)
        try:
            sites.transfer(traffic)
        finally:
            set_link_mtu(sites.world, hosts, WIDE)

    yield check


def narrow_at_laptop(sites: Sites):
    return narrow(sites, sites.laptop.host)


def narrow_at_other_end(sites: Sites):
    return narrow(sites, sites.nas.host, sites.gateway.host)


def narrow_beyond_gateway(sites: Sites):
    return narrow(sites, sites.phone.nat.router, sites.partner.host)


@contextmanager
def measuring_anew(sites: Sites) -> Iterator[None]:
    """No host knows a path MTU when this block ends. A daemon forgets its measurements at the first poll of WireGuard
    after the MTU of its interfaces has changed, and `members` causes a poll."""

    def routes(node: Node) -> list[str]:
        for mesh in node.call("status")["meshes"]:
            node.members(mesh["name"])
        return routes_with_mtu(node.host)

    for node in sites.nodes:
        node.reconfigure(mtu=1400)
    wait_for_value("the routes with an MTU", lambda: [each for node in sites.nodes for each in routes(node)], [], 10)
    for host in sites.world.hosts.values():
        host.run(["sh", "-ec", "ip -4 route flush cache; ip -6 route flush cache"])
    yield
    for node in sites.nodes:
        node.reconfigure(mtu=None)


@contextmanager
def _blocked(protocols: str, node: Node, *others: Node) -> Iterator[None]:
    """The node exchanges no packets of these protocols with these others on the underlay."""
    ipv4, ipv6 = (", ".join(str(each.host.address(family)) for each in others) for family in (4, 6))
    chains = (
        f"""chain {hook} {{
            type filter hook {hook} priority 0
            meta l4proto {{ {protocols} }} ip {end} {{ {ipv4} }} drop
            meta l4proto {{ {protocols} }} ip6 {end} {{ {ipv6} }} drop
        }}\n"""
        for hook, end in (("input", "saddr"), ("output", "daddr"))
    )
    node.host.run(["nft", "-f", "-"], input=f"table inet blocked {{ {''.join(chains)} }}")
    yield
    node.host.run(["nft", "delete", "table", "inet", "blocked"])


def _wait_for_path(sites: Sites, node: Node, *paths: str) -> None:
    address = sites.row_of(node)["address"]
    what = f"the path to {node.name} works, and is among {paths}"
    wait_for(what, lambda: sites.laptop.pings(address) and sites.row_of(node)["path"] in paths, 40)


def _other_end(sites: Sites, traffic: str) -> Node:
    """The member at which the laptop's tunnel for this traffic ends."""
    return sites.nas if traffic.startswith("member") else sites.gateway


def _on_path(sites: Sites, check: Check, paths: Mapping[Node, str]) -> Check:
    """Wait for these paths. The returned check also makes sure that the path has stayed."""
    for node, path in paths.items():
        _wait_for_path(sites, node, path)

    def checked(traffic: str) -> None:
        check(traffic)
        end = _other_end(sites, traffic)
        assert sites.row_of(end)["path"] == paths[end]

    return checked


@contextmanager
def relay(sites: Sites, check: Check | None = None) -> Iterator[Check]:
    """TCP is blocked too, because a client would prefer the TCP fallback for a peer."""
    with _blocked("udp, tcp", sites.laptop, sites.nas, sites.gateway):
        yield _on_path(sites, check or sites.transfer, {sites.nas: "relay", sites.gateway: "relay"})
    _wait_for_path(sites, sites.gateway, "direct")


@contextmanager
def narrow_relay(sites: Sites) -> Iterator[Check]:
    with narrow(sites, sites.spare.host) as check, relay(sites, check) as relayed:
        yield relayed


@contextmanager
def tcp_fallback(sites: Sites) -> Iterator[Check]:
    """No UDP is left, so relayed packets take TCP too."""
    with _blocked("udp", sites.laptop, sites.nas, sites.gateway, sites.spare):
        for node in (sites.gateway, sites.nas):
            _wait_for_path(sites, node, "tcp", "relay")
        yield sites.transfer
    _wait_for_path(sites, sites.gateway, "direct")


@contextmanager
def failover(sites: Sites) -> Iterator[Check]:
    """Both peers have all duties, and one of them relays between the clients. The peer that the traffic takes loses its
    link."""
    peers = sites.gateway, sites.spare

    def check(traffic: str) -> None:
        def received() -> list[int]:
            return [_bytes_received(node.host) for node in peers]

        before = received()
        sites.transfer(traffic)
        on_gateway, on_spare = (now - then for now, then in zip(received(), before, strict=True))
        lost, left = peers if on_gateway > on_spare else reversed(peers)
        with _cut_off(sites, lost.host):
            sites.connect_phone(left)
            sites.transfer(traffic)
        sites.wait_until_all_alive()

    sites.begin_duties(sites.spare)
    with _blocked("udp", sites.laptop, sites.nas):
        _wait_for_path(sites, sites.nas, "relay")
        yield check
    sites.end_duties(sites.spare)
    sites.connect_phone(sites.gateway)


def _bytes_received(host: Host) -> int:
    return int(host.counters("dev").partition("eth0:")[2].split()[0])


@contextmanager
def _cut_off(sites: Sites, host: Host) -> Iterator[None]:
    sites.world.run(["bridge", "link", "set", "dev", host.link, "state", "0"]).check_returncode()
    yield
    sites.world.run(["bridge", "link", "set", "dev", host.link, "state", "3"]).check_returncode()


@contextmanager
def restart(sites: Sites) -> Iterator[Check]:
    """The daemons at both ends of the laptop's tunnel restart while the connections are open."""

    def restart_one(node: Node) -> None:
        node.stop(signal.SIGUSR1)
        node.start()

    def check(traffic: str) -> None:
        ends = sites.laptop, _other_end(sites, traffic)
        sites.transfer(traffic, lambda: all_at_once(partial(restart_one, node) for node in ends))

    yield check


CONDITIONS = (
    narrow_at_laptop,
    narrow_at_other_end,
    narrow_beyond_gateway,
    narrow_relay,
    relay,
    tcp_fallback,
    restart,
    failover,
)
