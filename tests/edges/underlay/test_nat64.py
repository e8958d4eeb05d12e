"""Which addresses stand for IPv4 ones behind a NAT64, and when a host uses them."""

import sys
from ipaddress import IPv4Address, IPv6Address, IPv6Network
from unittest.mock import Mock, patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.endpoints import Endpoint
from smeg.edges.underlay import nat64
from smeg.edges.underlay.nat64 import advertised_prefixes, embed_ipv4, prefixes, read_prefixes
from tests.edges.underlay.lookups import connects_when_only_one_address_listens, orders_with_two_nat64_prefixes
from tests.helpers.child_calls import call_on
from tests.helpers.nodes import make_world, wait_for

LENGTHS = 32, 40, 48, 56, 64, 96


ROUTER = """
import socket
link = socket.if_nametoindex("eth0")
one = socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6)
one.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
group = socket.inet_pton(socket.AF_INET6, "ff02::2") + link.to_bytes(4, "little")
one.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, group)
head = bytes([134, 0, 0, 0, 64, 0, 7, 8, *bytes(8)])
prefix = bytes([38, 2, 7, 9]) + socket.inet_pton(socket.AF_INET6, "2001:db8:64::")[:12]
print("ready", flush=True)
while True:
    if one.recv(2048)[0] == 133:
        one.sendto(head + prefix, ("ff02::1", 0, 0, link))
"""
"""A router that advertises the NAT64 prefix 2001:db8:64::/64 for half an hour when it is asked."""


@pytest.mark.parametrize(
    ("prefix", "stands"),
    [
        ("2001:db8::/32", "2001:db8:c000:221::"),
        ("2001:db8:100::/40", "2001:db8:1c0:2:21::"),
        ("2001:db8:122::/48", "2001:db8:122:c000:2:2100::"),
        ("2001:db8:122:300::/56", "2001:db8:122:3c0:0:221::"),
        ("2001:db8:122:344::/64", "2001:db8:122:344:c0:2:2100::"),
        ("2001:db8:122:344::/96", "2001:db8:122:344::192.0.2.33"),
    ],
)
def test_addresses_are_those_of_rfc_6052(prefix: str, stands: str) -> None:
    assert embed_ipv4(IPv4Address("192.0.2.33"), IPv6Network(prefix)) == IPv6Address(stands)


@given(st.integers(0, 2**64 - 1), st.sampled_from(LENGTHS), st.sampled_from(["192.0.0.170", "192.0.0.171"]))
def test_a_prefix_of_any_length_is_found(bits: int, length: int, known: str) -> None:
    prefix = IPv6Network((bits << 64, length), strict=False)
    answers = ["192.0.0.170", "192.0.0.171", str(embed_ipv4(IPv4Address(known), prefix))]
    assert prefix in prefixes(answers)
    assert not prefixes([*answers[:2], "2001:db8::1", "localhost"])


@pytest.mark.slow
def test_a_host_without_ipv4_follows_the_translator() -> None:
    with make_world() as world:
        host = world.host("phone")
        host.run(["sh", "-c", "touch hosts && mount --bind hosts /etc/hosts && ip -4 address flush dev eth0"])
        host.run(["ip", "route", "add", "default", "via", "fd77::9"])
        orders = call_on(host, orders_with_two_nat64_prefixes, "198.51.100.1:51800", 10)
    assert orders == [[f"[2001:db8:{prefix}::c633:6401]:51800"] for prefix in (64, 65)]


@pytest.mark.slow
def test_a_connection_tries_each_translator() -> None:
    with make_world() as world:
        host = world.host("phone")
        host.run(["sh", "-c", "touch hosts && mount --bind hosts /etc/hosts && ip -4 address flush dev eth0"])
        translated = [f"2001:db8:{prefix}::c633:6401" for prefix in (64, 65)]
        for address in translated:
            host.run(["ip", "address", "add", address, "dev", "lo", "nodad"])
            host.run(["sh", "-c", f"echo {address.replace('c633:6401', '192.0.0.170')} ipv4only.arpa >>hosts"])
        for address in translated:
            assert call_on(host, connects_when_only_one_address_listens, address, Endpoint("198.51.100.1", 51800))


@pytest.mark.slow
def test_a_host_with_ipv4_needs_no_translator() -> None:
    with make_world() as world:
        host = world.host("phone")
        host.run(["sh", "-c", "touch hosts && mount --bind hosts /etc/hosts"])
        host.run(["ip", "route", "add", "default", "via", "10.77.0.9"])
        orders = call_on(host, orders_with_two_nat64_prefixes, "198.51.100.1:51800", 0)
    assert orders == [["198.51.100.1:51800"]] * 2


@pytest.mark.slow
def test_a_router_tells_what_the_dns_server_does_not() -> None:
    with make_world() as world:
        host, router = world.host("phone"), world.host("router")
        running = router.start([sys.executable, "-c", ROUTER])
        wait_for("the router runs", lambda: "ready" in running.log.read_text(), 10)
        host.run(["ip", "route", "add", "default", "via", "fd77::2"])
        assert call_on(host, advertised_prefixes) == (IPv6Network("2001:db8:64::/64"),)


@given(st.binary(max_size=200))
def test_no_advertisement_does_harm(advertisement: bytes) -> None:
    assert all(prefix.prefixlen in LENGTHS for prefix in read_prefixes(advertisement))


def test_a_link_that_cannot_send_does_not_hide_the_routers_on_other_links() -> None:
    prefix = IPv6Network("2001:db8:64::/64")
    advertisement = bytes(16) + bytes([38, 2, 7, 9]) + prefix.network_address.packed[:12]
    with patch.object(nat64, "socket") as sockets, patch.object(nat64, "default_routes", return_value=[Mock(), Mock()]):
        sockets.if_nametoindex.side_effect = [1, 2]
        sock = sockets.socket().__enter__()
        sock.sendto.side_effect = [OSError(), 8]
        sock.recvfrom.return_value = advertisement, ("fe80::1", 0, 0, 2)
        assert advertised_prefixes() == (prefix,)
