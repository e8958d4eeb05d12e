"""The role with which a newcomer starts, and the addresses that a peer publishes after a new IPv6 prefix."""

import pytest

from scenarios.real.nat import INSIDE
from tests.daemons.firewall_rules import FORWARD
from tests.daemons.natted import Nat
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for, wait_for_value

pytestmark = pytest.mark.slow

MESH = "home"
PUBLIC = "198.51.100.1"
OLD = "2001:db8:4::9"
NEW = "2001:db8:5::9"
LOCAL = "fd00:9::9"


def test_a_peer_replaces_a_deprecated_address_in_its_record_and_in_new_files_for_phones() -> None:
    with make_world() as world:
        host = world.host("server")
        host.run(["ip", "address", "flush", "dev", "eth0"])

        def assign(address: str, preferred: str) -> None:
            host.run(["ip", "address", "replace", f"{address}/64", "dev", "eth0", "nodad", "preferred_lft", preferred])

        def published() -> set[str]:
            return {each.rpartition(":")[0].strip("[]") for each in server.members(MESH)["server"]["endpoints"]}

        assign(OLD, "forever")
        server = Node(host, world.wireguard(), publicEndpoint=None)
        server.start()
        server.call("new-mesh", name=MESH)
        wait_for_value("the first address", published, {OLD}, 10)

        assign(OLD, "0")
        assign(LOCAL, "forever")
        wait_for_value("a private address does not replace it", published, {OLD, LOCAL}, 10)

        assign(OLD, "forever")
        assign(NEW, "forever")
        wait_for_value("both prefixes", published, {OLD, NEW, LOCAL}, 10)

        assign(OLD, "0")
        wait_for_value("the new prefix", published, {NEW, LOCAL}, 10)
        assert f"Endpoint = [{NEW}]:" in server.cli_in_process("device", "add", MESH, "phone").stdout


def test_a_newcomer_behind_nat_is_a_peer_only_if_its_ports_are_forwarded() -> None:
    with make_world() as world:
        closed, forwarding = Nat(world, 1), Nat(world, 2)
        forwarding.router.run(["nft", "-f", "-"], input=FORWARD.format(INSIDE))
        backend = world.wireguard()
        server = Node(world.host("server"), backend, publicEndpoint=PUBLIC)
        server.host.run(["ip", "address", "add", f"{PUBLIC}/32", "dev", "eth0"])
        for nat in (closed, forwarding):
            nat.router.run(["ip", "route", "add", PUBLIC, "dev", "eth0"])
        laptop, nas = (Node(nat.host, backend, role=None, publicEndpoint=None) for nat in (closed, forwarding))
        laptop.start()
        start_mesh([server, nas], MESH)
        laptop.call("join-mesh", token=server.call("invite", mesh=MESH)["token"])
        reasons = []

        def is_tested() -> bool:
            row = server.members(MESH).get(laptop.name)
            reasons.extend([row["role_reason"]] if row else [])
            return "it is behind NAT or a firewall" in reasons

        wait_for("the laptop is tested", is_tested, 60)
        assert "" not in reasons, "the laptop has been a peer"
        wait_for_value("the role of the other", lambda: server.members(MESH)[nas.name]["role"], "peer", 30)
        assert server.members(MESH)[nas.name]["endpoints"][0].startswith(f"{forwarding.outside}:")
