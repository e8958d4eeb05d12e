"""When nftables refuses a table, the host does what it still can, and knows what that is."""

import os
import sys

import pytest

from scenarios.real.hosts import HOME, Host, World
from smeg.edges.system.commands import find_program
from tests.edges.nft_runs import PATIENT
from tests.helpers.left_out import need
from tests.helpers.nodes import need_rewriting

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
from actors.host.edges.tables import Tables, fallback_filtering
from smeg.acl.nft_table import open_filter, rules_filter
from smeg.model.settings.enforced_rules import FallbackPolicy
from smeg.problems.nftables import NftError
from smeg.acl.targets import Target

def after_a_refusal(tables):
    os.environ["REFUSED"] = "."
    error = tables.ensure_rules("eth0", rules_filter("eth0", [Target((), is_self=True)], 1))
    assert error == NftError("Error: refused")
    os.environ["REFUSED"] = "nothing at all"
    return fallback_filtering("eth0")

tables = Tables()
assert after_a_refusal(tables) is FallbackPolicy.OPEN
assert tables.ensure_rules("eth0", None) is None
assert after_a_refusal(tables) is FallbackPolicy.CLOSED
assert tables.ensure_rules("eth0", open_filter("eth0")) is None
assert after_a_refusal(tables) is FallbackPolicy.OPEN
assert tables.ensure_rules("eth0", rules_filter("eth0", [Target((), is_self=True)], 2)) is None
assert after_a_refusal(tables) is FallbackPolicy.EARLIER_RULES
assert Tables().ensure_rules("eth0", None) is None
assert after_a_refusal(Tables()) is FallbackPolicy.EARLIER_RULES, "also for the next daemon"
"""
INTERIM = """
import os, subprocess
from smeg.acl.nft_table import rules_filter
from smeg.acl.targets import Target
from smeg import messages as m
from actors.host.edges.acl_tables import AclTables
from smeg.problems.nftables import NftError
from actors.host.edges.tables import Tables
from smeg.model.settings.enforced_rules import FallbackPolicy

acls = AclTables(Tables())
acls.update(m.FilterWanted("mesh", "eth0", None))
os.environ["REFUSED"] = "."
assert acls.load(check_all=False) == [m.FilterLoaded("mesh", 0, 0, NftError("Error: refused"))]
os.environ["REFUSED"] = "nothing at all"
assert acls.load(check_all=True) == [m.FilterLoaded("mesh", 0, 0, None, FallbackPolicy.CLOSED)]

acls.update(m.FilterWanted("mesh", "eth0", rules_filter("eth0", [Target((), is_self=True)], 1)))
assert acls.load(check_all=False)[0].error is None
subprocess.run(["nft", "flush ruleset"], check=True)
os.environ["REFUSED"] = "."
(flushed,) = acls.load(check_all=True)
assert flushed.error and flushed.filtering is FallbackPolicy.EARLIER_RULES, "the owned copy is in force"
"""
RELAY = """
import os
from smeg.documents.endpoints import Endpoint
from smeg.edges.wireguard.relay_offload import RelayOffload
from smeg.model.tunnels.flow import Flow
from smeg.util.replacing import replace

flows = {Flow(Endpoint("10.77.0.8", 51820), 5, Endpoint("10.77.0.9", 51820), 1452)}
relay = RelayOffload(7)
os.environ["REFUSED"] = "chain"
assert not relay.set(flows)
assert relay.problem.message.endswith("than in the kernel: Error: refused")
assert not relay.set([]) and relay.problem is None

os.environ["REFUSED"] = "nothing at all"
assert (relay.set(flows), relay.problem) == (flows, None)

os.environ.update(VERSION="1.0.2", REFUSED="[.] @th")
relay, more = RelayOffload(7), {Flow(Endpoint("fd77::8", 51820), 6, Endpoint("fd77::9", 51820))}
assert relay.set(flows | more) == flows | more and len(relay.offloaded_flows()) == 2, "with an older nftables"
os.environ["REFUSED"] = "[.] @th|delete table"
assert relay.set(more) == more == {replace(flow, local="") for flow in relay.offloaded_flows()}, "only one is removed"
"""


def run_with_refusing_nft(host: Host, script: str) -> None:
    program = host.folder / "nft"
    program.write_text(REFUSING.format(nft=NFT))
    program.chmod(0o755)
    path = {"PATH": f"{HOME}:{os.environ['PATH']}"}
    done = host.run([sys.executable, "-c", PATIENT + script], env=path, timeout=240, check=False)
    assert done.returncode == 0, done.stderr


@pytest.mark.slow
def test_a_host_knows_whom_it_lets_in_after_its_rules_were_refused(world: World) -> None:
    run_with_refusing_nft(world.host("ruled"), RULES)


@pytest.mark.slow
def test_a_refusal_of_the_table_that_denies_all_is_reported_and_retried(world: World) -> None:
    run_with_refusing_nft(world.host("interim"), INTERIM)


@pytest.mark.slow
def test_an_older_nftables_relays_and_the_reason_of_a_refusal_is_kept(world: World) -> None:
    need("ethtool")
    relay = world.host("relay")
    need_rewriting(relay)
    relay.run(["ethtool", "-K", "eth0", "rx-gro-list", "on"])
    run_with_refusing_nft(relay, RELAY)
