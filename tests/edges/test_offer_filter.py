"""nftables accepts the rules for whatever a host offers, and for what it uses at the same time."""

from __future__ import annotations

import shutil
import subprocess
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Network, IPv6Network, ip_network

import pytest

from smeg.edges.system.nftables import NftablesTable
from smeg.edges.wireguard.offer import TABLE, offer_filter
from smeg.model.host_plan import Offered
from smeg.model.shares import Share

LAN, PRINTER, OTHER = (IPv4Network(text) for text in ("192.168.1.0/24", "192.168.1.20/32", "172.16.0.0/12"))
SHARES = (Share(LAN, "oslo", 130), Share(PRINTER, "bern", 131), Share(OTHER, "rome", translated=False))
RANGES = {IPv4Network("10.7.130.0/24"): LAN, IPv4Network("10.7.131.20/32"): PRINTER}
SIX, PART = IPv6Network("2001:db8::/32"), IPv6Network("2001:db8:1::/48")
MESHES = [ip_network("10.7.0.0/16"), ip_network("fd7f::/64")]


@pytest.mark.parametrize("is_exit", [False, True])
@pytest.mark.parametrize(
    "offered",
    [
        Offered(),
        Offered(static_clients=(IPv4Network("10.7.192.0/18"),)),
        Offered(shares=SHARES, ranges=RANGES),
        Offered(behind=frozenset({SIX, PART}), translated=frozenset({PART})),
        Offered(False, frozenset({SIX}), frozenset({SIX}), SHARES, (IPv4Network("10.7.192.0/18"),), RANGES),
    ],
)
def test_nftables_accepts_the_rules(offered: Offered, is_exit: bool) -> None:
    if shutil.which("nft") is None:
        pytest.skip("there is no nft")
    rules = offer_filter(replace(offered, is_exit=is_exit), [LAN, SIX], MESHES, [IPv4Address("127.0.0.1")])
    text = NftablesTable("inet", TABLE).text(rules)
    done = subprocess.run(
        ["unshare", "--map-root-user", "--net", "nft", "-f", "-"],
        input=text,
        capture_output=True,
        text=True,
        check=False,
    )
    if "unshare" in done.stderr:
        pytest.skip(done.stderr)
    assert done.returncode == 0, f"{done.stderr}\n{text}"
