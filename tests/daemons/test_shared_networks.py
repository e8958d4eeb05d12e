"""`smeg-cli share` with real daemons: members reach a printer in an office over IPv4, also from behind a NAT, and while
another site has the same network."""

import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from scenarios.real.hosts import Host, World
from smeg.errors import LocalError
from tests.daemons.lans import plug
from tests.daemons.natted import Nat
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for
from tests.helpers.wireguard_files import wg_quick_file

pytestmark = pytest.mark.slow

MESH = "home"
OFFICE = "192.168.1.0/24"
PRINTER = "192.168.1.20"


@dataclass
class Sites:
    world: World
    away: Node
    """A client behind a NAT."""
    one: Node
    """It is in the office."""
    flat: Node
    """It is in another network with the same addresses."""

    def other_address(self, node: Node) -> str:
        """The address of the printer in the mesh's own network."""
        rows = self.away.call("shares")["shares"]
        return next((str(row["range"]).replace(".0/24", ".20") for row in rows if row["name"] == node.name), "")

    def reaches(self, node: Node, address: str, site: str) -> None:
        """Wait until the printer at this site answers. News may need a moment to get to all nodes."""
        wait_for(f"{node.name} reaches {address} at {site}", lambda: self.answering(node, address) == site, 20)

    def answering(self, node: Node, address: str) -> str:
        return answering(node.host, address)


def answering(host: Host, address: str) -> str:
    """The site of the printer that answers this host."""
    return host.run(["curl", "-s", "--max-time", "1", f"http://{address}:80"], check=False).stdout.strip()


def ipv4_routes(node: Node) -> str:
    return node.host.run(["ip", "-4", "route"]).stdout


@pytest.fixture(scope="module")
def sites() -> Iterator[Sites]:
    with make_world() as world:
        need("curl", "wg-quick")
        backend = world.wireguard()
        natted = Nat(world, 1).host
        (natted.folder / "hosts").write_text("127.0.0.1 localhost\n")
        away = Node(natted, backend, role=None, publicEndpoint=None, hostsFile="/run/home/hosts")
        one, flat = (Node(world.host(name), backend) for name in ("one", "flat"))
        plug(world, one.host, "192.168.1.1/24")
        plug(world, flat.host, "192.168.1.1/24", "flat")
        for lan in ("office", "flat"):
            printer = world.host(f"printer-{lan}")
            plug(world, printer, f"{PRINTER}/24", lan)
            (printer.folder / "index.html").write_text(f"{lan}\n")
            printer.start([sys.executable, "-IS", "-m", "http.server", "80"])
        start_mesh([one, flat, away], MESH)
        yield Sites(world, away, one, flat)


def test_one_command_makes_a_network_reachable_for_a_client_behind_a_nat(sites: Sites) -> None:
    assert "smeg-cli unshare" in sites.one.cli("share", OFFICE, "--site", "office").stderr
    wait_for("the printer answers", lambda: sites.answering(sites.away, PRINTER) == "office", 20)
    assert sites.answering(sites.away, "192.168.1.1") == "", "nothing listens there"
    assert sites.answering(sites.away, "10.77.255.1") == ""


def test_the_machines_of_a_network_that_is_shared_one_way_are_refused_by_the_mesh(sites: Sites) -> None:
    member = sites.one.ipv4_of(MESH, sites.away.name)
    printer = sites.world.hosts["printer-office"]
    printer.run(["ip", "route", "add", member, "via", "192.168.1.1"])
    answer = printer.run(["ping", "-n", "-c1", "-W20", member], check=False).stdout
    printer.run(["ip", "route", "delete", member])
    assert "From 192.168.1.1 icmp_seq=1 Destination Port Unreachable" in answer


def test_two_sites_with_the_same_addresses_are_reached_at_once(sites: Sites) -> None:
    refused = sites.flat.cli("share", OFFICE, check=False)
    assert "smeg-cli grant home" in refused.stderr
    sites.one.cli_in_process("grant", MESH, "flat", "--prefix", OFFICE)
    sites.one.cli_in_process("converge", MESH, "--wait")
    wait_for("it may", lambda: sites.flat.cli("share", OFFICE, check=False).returncode == 0, 10)
    wait_for(
        "the other one is there, too",
        lambda: sites.answering(sites.away, sites.other_address(sites.flat)) == "flat",
        20,
    )
    sites.reaches(sites.away, sites.other_address(sites.one), "office")
    sites.reaches(sites.flat, PRINTER, "flat")
    sites.reaches(sites.flat, sites.other_address(sites.one), "office")
    sites.reaches(sites.one, sites.other_address(sites.one), "office")


def test_an_admin_gives_the_mesh_another_network(sites: Sites) -> None:
    wait_for("it shares the office", lambda: sites.other_address(sites.one) != "", 20)
    before = sites.other_address(sites.one)
    with pytest.raises(LocalError, match="admin"):
        sites.away.call("set-ipv4", mesh=MESH, range="172.20.0.0/16")
    sites.one.cli("ipv4", "on", "--range", "172.20.0.0/16")
    wait_for("the range moves", lambda: sites.other_address(sites.one).startswith("172.20."), 10)
    sites.reaches(sites.away, sites.other_address(sites.one), "office")
    names = sites.away.host.folder / "hosts"
    own = lambda: str(sites.away.members(MESH)["one"].get("ipv4"))  # noqa: E731
    wait_for("the admin has another address", lambda: own().startswith("172.20."), 10)
    wait_for("the hosts file has it", lambda: f"{own()} one.home.smeg" in names.read_text(), 10)
    wait_for("the new range has a route", lambda: "172.20.0.0/16" in ipv4_routes(sites.away), 10)
    former = f"{'.'.join(before.split('.')[:2])}.0.0/16"
    wait_for("the former one has none", lambda: former not in ipv4_routes(sites.away), 10)


def test_a_node_whose_network_clashes_with_the_ipv4_range_gets_a_hint_to_move_it(sites: Sites) -> None:
    sites.one.call("set-ipv4", mesh=MESH, range="192.168.0.0/16")
    hints = lambda: [row["hint"] for row in sites.away.call("status")["problems"] if row["code"] == "ipv4-clash"]  # noqa: E731
    wait_for("it has no IPv4 there", lambda: hints() != [], 20)
    wait_for("its routes are gone", lambda: "smeg-" not in ipv4_routes(sites.away), 10)
    sites.one.cli(*re.findall("`smeg-cli (.*)`", hints()[0])[0].split())
    wait_for("it has again", lambda: hints() == [], 20)
    wait_for("the office is offered again", lambda: sites.other_address(sites.one) != "", 20)
    sites.reaches(sites.away, sites.other_address(sites.one), "office")


def test_a_phone_reaches_the_office_and_the_members_over_ipv4(sites: Sites) -> None:
    printer = sites.world.hosts["printer-office"]
    for host, address in ((printer, "172.30.3.4/16"), (sites.one.host, "172.30.0.1/16")):
        host.run(["ip", "address", "add", address, "dev", "lan"])
    sites.one.cli("share", "172.30.0.0/16", "--as", "172.21.0.0/16")
    sites.reaches(sites.flat, "172.21.3.4", "office")
    exported = sites.flat.cli_in_process("export", MESH, "--static", "phone").stdout
    phone = sites.world.host("phone")
    wg_quick_file(phone, "wg0").write_text(exported)
    phone.run(["wg-quick", "up", "wg0"])
    members = {row["name"]: str(row["ipv4"]) for row in sites.flat.call("members", mesh=MESH)["members"]}
    for address in (sites.other_address(sites.one), sites.other_address(sites.flat), "172.21.3.4"):
        wait_for(f"the phone reaches {address}", lambda address=address: answering(phone, address) != "", 20)
    for name in ("one", "flat"):
        argv = ["ping", "-c1", "-W1", members[name]]
        wait_for(f"the phone pings {name}", lambda argv=argv: phone.run(argv, check=False).returncode == 0, 20)
    sites.one.call("unshare", network="172.30.0.0/16")


def test_a_network_can_be_shared_through_which_the_tunnel_itself_leads(sites: Sites) -> None:
    printer = sites.world.hosts["printer-office"]
    underlay, outside = "10.77.0.0/16", str(printer.address(4))
    sites.one.cli("share", underlay, "--as", "172.22.0.0/16")
    leads = lambda: sites.away.cli_in_process("why", outside, check=False).stdout  # noqa: E731
    wait_for("it is reached through the mesh", lambda: "one shares" in leads(), 10)
    sites.reaches(sites.away, outside, "office")
    sites.reaches(sites.away, outside.replace("10.77.", "172.22."), "office")
    sites.one.cli_in_process("unshare", underlay)
    wait_for("it is not", lambda: "one shares" not in leads(), 10)
    wait_for("all are alive", lambda: set(sites.away.states(MESH).values()) == {"alive"}, 20)


def test_neighbours_of_a_member_do_not_reach_its_ipv4_address_in_the_mesh(sites: Sites) -> None:
    (own,) = (str(row["ipv4"]) for row in sites.one.call("members", mesh=MESH)["members"] if row["self"])
    printer = sites.world.hosts["printer-office"]
    printer.run(["ip", "route", "add", own, "via", "192.168.1.1"])
    assert printer.run(["ping", "-c1", "-W20", "192.168.1.1"]).returncode == 0
    wait_for("it does not answer", lambda: printer.run(["ping", "-c1", "-W1", own], check=False).returncode == 1, 10)


def test_nothing_is_left_after_unshare(sites: Sites) -> None:
    for node in (sites.one, sites.flat):
        node.cli_in_process("unshare", OFFICE)
    sites.one.cli("ipv4", "off")
    addresses = lambda: sites.away.host.run(["ip", "-4", "-o", "address"]).stdout  # noqa: E731
    wait_for("nobody has an IPv4 address in the mesh", lambda: "smeg-" not in addresses(), 20)
    assert sites.answering(sites.away, PRINTER) == ""
    names = sites.away.host.folder / "hosts"
    wait_for("the names lead to IPv6 addresses only", lambda: names.read_text().count(" one.home.smeg") == 1, 10)
