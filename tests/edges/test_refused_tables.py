"""When nftables refuses a table, the host does what it still can, and knows what that is."""

from __future__ import annotations

import os
import sys

import pytest

from scenarios.real.hosts import HOME, Host, World
from smeg.edges.system.commands import find_program
from tests.edges.test_every_table import PATIENT

NFT = find_program("nft")
pytestmark = pytest.mark.skipif(NFT is None, reason="nft is not installed")

REFUSING = """#!/bin/sh
[ "$1" != --version ] || [ -z "$VERSION" ] || exec echo "nftables v$VERSION"
text=$(cat)
if echo "$text" | grep -qE "$REFUSED"; then echo "Error: refused" >&2; exit 1; fi
echo "$text" | {nft} "$@"
"""
"""An `nft` that refuses input with the pattern in `REFUSED`."""
RULES = """
import os
from smeg.edges.host_setup.tables import Tables, instead_of_rules
from smeg.host.rules_filter import open_filter, rules_filter
from smeg.model.enforced_rules import Instead
from smeg.rules.access import Target

def after_a_refusal(tables):
    os.environ["REFUSED"] = "."
    assert tables.ensure_rules("eth0", rules_filter("eth0", [Target((), is_self=True)], 1)) == "Error: refused"
    os.environ["REFUSED"] = "nothing at all"
    return instead_of_rules("eth0")

tables = Tables()
assert after_a_refusal(tables) is Instead.OPEN
assert tables.ensure_rules("eth0", None) == ""
assert after_a_refusal(tables) is Instead.CLOSED
assert tables.ensure_rules("eth0", open_filter("eth0")) == ""
assert after_a_refusal(tables) is Instead.OPEN
assert tables.ensure_rules("eth0", rules_filter("eth0", [Target((), is_self=True)], 2)) == ""
assert after_a_refusal(tables) is Instead.EARLIER_RULES
assert Tables().ensure_rules("eth0", None) == ""
assert after_a_refusal(Tables()) is Instead.EARLIER_RULES, "also for the next daemon"
"""
RELAY = """
import os, socket, struct
from smeg.documents.endpoints import Endpoint
from smeg.edges.wireguard import joined_packets
from smeg.edges.wireguard.relay_offload import RelayOffload
from smeg.tunnels.relaying import Flow

def let_eth0_join(joins):
    '''`ethtool --features eth0 rx-gro-list on`'''
    with socket.socket() as probe:
        names = joined_packets._feature_names(probe)
        block, bit = divmod(names.index("rx-gro-list"), 32)
        blocks = [(1 << bit, joins << bit) if each == block else (0, 0) for each in range((len(names) + 31) // 32)]
        request = b"".join(struct.pack("=II", *pair) for pair in [(0x3B, len(blocks)), *blocks])
        joined_packets._ask(probe, "eth0", request)

flows = {Flow(Endpoint("10.77.0.8", 51820), 5, Endpoint("10.77.0.9", 51820))}
relay = RelayOffload(7)
os.environ["REFUSED"] = "@th,(20[4-9][0-9]|2[1-9][0-9]{2}|[3-9][0-9]{3}|[0-9]{5}),"
assert (relay.set(flows), relay.problem) == (flows, None), "as before Linux 6.18"

let_eth0_join(True)
assert not relay.set(flows) and not relay.offloaded_flows()
assert "rx-gro-list of eth0 joins packets" in relay.problem.message and "6.18" in relay.problem.hint

os.environ["REFUSED"] = "chain"
assert not relay.set(flows)
assert relay.problem.message.endswith("instead of the kernel: Error: refused")
assert not relay.set([]) and relay.problem is None

let_eth0_join(False)
os.environ["REFUSED"] = "nothing at all"
assert (relay.set(flows), relay.problem) == (flows, None)

os.environ.update(VERSION="1.0.2", REFUSED="[.] @th")
relay, more = RelayOffload(7), {Flow(Endpoint("fd77::8", 51820), 6, Endpoint("fd77::9", 51820))}
assert relay.set(flows | more) == flows | more == relay.offloaded_flows(), "with an older nftables"
os.environ["REFUSED"] = "[.] @th|delete table"
assert relay.set(more) == more == relay.offloaded_flows(), "only what differs is changed"
"""


def run_with_refusing_nft(host: Host, script: str) -> None:
    program = host.folder / "nft"
    program.write_text(REFUSING.format(nft=NFT))
    program.chmod(0o755)
    path = {"PATH": f"{HOME}:{os.environ['PATH']}"}
    done = host.run([sys.executable, "-c", PATIENT + script], env=path, timeout=240, check=False)
    assert done.returncode == 0, done.stderr


def test_a_host_knows_whom_it_lets_in_after_its_rules_were_refused(world: World) -> None:
    run_with_refusing_nft(world.host("ruled"), RULES)


def test_an_older_kernel_relays_unless_packets_are_joined_and_otherwise_the_reason_is_kept(world: World) -> None:
    run_with_refusing_nft(world.host("relay"), RELAY)
