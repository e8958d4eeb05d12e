"""Every kind of table that smegmesh writes loads on this kernel, on a system without lists of names in /etc.

`make test` runs this on the kernel of its machine. With the marker `kernel` it also runs on an older one.
"""

import sys

import pytest

from scenarios.real.hosts import HOME, Host, World
from tests.edges.nft_runs import PATIENT, TOP
from tests.helpers.left_out import need
from tests.helpers.nodes import need_rewriting

pytestmark = pytest.mark.slow

MINIMAL = """
for file in /etc/protocols /etc/services /etc/iproute2/* /usr/share/iproute2/*; do
  [ ! -f "$file" ] || mount --bind /dev/null "$file"
done
exec "$@"
"""
"""Runs a command on a system that has no names for protocols, ports and routing tables."""
TABLES = """
import json, subprocess, sys
from ipaddress import ip_network
from pathlib import Path
from actors.host.edges.connection_logs import ConnectionLogs
from smeg.acl.log_table import log_chains
from actors.host.edges.inherited_confinement import read_confined
from actors.host.edges.tables import Tables, fallback_filtering
from actors.host.plan import plan_host
from smeg.model.host_setup.host_plan import HostFacts, HostSettings
from smeg.acl.nft_table import open_filter, rules_filter
from smeg.model.settings.enforced_rules import FallbackPolicy
from smeg.acl.targets import targets
from smeg.acl.senders import senders
from smeg.acl.signed_rules import check
from tests.edges.keeper_checks import everything_at_once_is_set_up
from tests.acl.entities import ENTITIES, MESH, RANGE, key

everything_at_once_is_set_up(Path(sys.argv[1]))

tables = Tables()
_, plan = plan_host(HostSettings(), [], HostFacts(), confined=frozenset([ip_network("fd00::1")]))
assert not tables.ensure_main_table(plan.packet_path, ()) and not tables.owned.error, tables.owned.error
assert read_confined() == {ip_network("fd00::1")}
assert tables.ensure_rules("smeg-x", None) is None and fallback_filtering("smeg-x") is FallbackPolicy.CLOSED
assert tables.ensure_rules("smeg-x", open_filter("smeg-x")) is None
ports = ["icmp", "ssh", "53/udp", "20-30"]
allow = [{"from": ["ada", "site:office"], "to": ["all"], "ports": ports}, {"from": ["bo"], "to": ["internet"]}]
signed = check(json.dumps({"allow": allow}), ENTITIES, {}).signed
for name in ("web", "ada"):
    access = signed.access(ENTITIES)
    allowed, sending = targets(access, key(name), [MESH]), senders(access, key(name), [MESH, RANGE])
    error = tables.ensure_rules("smeg-x", rules_filter("smeg-x", allowed, 51800, "smeg-y", [MESH], sending))
    assert not error and not tables.owned.error, (error, tables.owned.error)

def nft(*words):
    return subprocess.run(["nft", *words], check=True, capture_output=True, text=True).stdout

wanted = rules_filter("smeg-x", allowed, 51800, "smeg-y", [MESH], sending)
name = min(wanted.sets)
whole = nft("list", "set", "inet", "smeg-x", name)
nft("flush", "set", "inet", "smeg-x", name)
assert not tables.ensure_rules("smeg-x", wanted)
assert nft("list", "set", "inet", "smeg-x", name) == whole, "an emptied set is filled again"

logs = ConnectionLogs(sys.exit)
logs.wanted["mesh"] = log_chains(["smeg-x", "smeg-y"], ENTITIES, 51800)
logs.ensure(True, (), None)
"""
RELAY = """
import sys
from smeg.documents.endpoints import Endpoint
from smeg.edges.wireguard.relay_offload import RelayOffload
from smeg.model.tunnels.flow import Flow
from smeg.util.replacing import replace

relay = RelayOffload(40000)
flows = {Flow(Endpoint(host, 5000), 7, Endpoint(host, 5001)) for host in sys.argv[1:]}
assert relay.set(flows) == flows, relay.problem
assert {replace(flow, local="") for flow in relay.offloaded_flows()} == flows
"""
THROUGH_RELAY = """
import socket, sys
for relay, family in zip(sys.argv[1:], (socket.AF_INET, socket.AF_INET6)):
    sender, receiver = socket.socket(family, socket.SOCK_DGRAM), socket.socket(family, socket.SOCK_DGRAM)
    sender.bind(("", 5000))
    receiver.bind(("", 5001))
    packet = bytes.fromhex("0400000007000000") + b"x" * 1000
    sender.sendto(packet, (relay, 40000))
    received, source = receiver.recvfrom(2000)
    assert (received, source[:2]) == (packet, (relay, 40000))
    sender.close()
    receiver.close()
"""
"""No program listens on the relay, so only its kernel can pass the packets on."""


def run_on_minimal_system(host: Host, script: str, *arguments: str) -> None:
    top = f"import sys; sys.path.insert(0, {str(TOP)!r})"
    minimal = ["unshare", "--mount", "sh", "-ec", MINIMAL, "sh"]
    done = host.run([*minimal, sys.executable, "-c", top + PATIENT + script, *arguments], timeout=900, check=False)
    assert done.returncode == 0, done.stderr


def test_every_table_of_a_host_loads(world: World) -> None:
    need("nft")
    run_on_minimal_system(world.host("host"), TABLES, HOME)


def test_the_table_of_a_relay_loads_and_passes_packets_on(world: World) -> None:
    relay, member = world.host("relay"), world.host("member")
    need_rewriting(relay)
    run_on_minimal_system(relay, RELAY, str(member.address(4)), str(member.address(6)))
    member.run([sys.executable, "-IS", "-c", THROUGH_RELAY, str(relay.address(4)), str(relay.address(6))], timeout=60)
