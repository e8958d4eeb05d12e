"""The first screen of the README and the guides, pasted into fresh machines exactly as they are written.

The machines already have the programs of this checkout, so commands that install smegmesh do nothing here. They have no
systemd and no sshd, so the guides for ssh, the web page, HTTPS and the Pi-hole are not pasted.
"""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from ipaddress import ip_network

import click
import pytest

from scenarios.real.hosts import World
from tests.daemons.lans import plug
from tests.daemons.machines import Machines, serve_names, use_resolver
from tests.daemons.natted import Nat
from tests.daemons.phones import Phone
from tests.daemons.plain_wireguard import SERVER, add_allowed_ips, start_plain_wireguard
from tests.helpers.nodes import make_world, wait_for, wait_for_value
from tests.helpers.pasting import EXAMPLE, blocks, printed_as_shown, recipes, transcript, with_code

pytestmark = pytest.mark.long


class Reader:
    """Pastes the shell blocks of a guide, or of one section (`members#Add a machine`), one after another."""

    def __init__(self, machines: Machines, place: str) -> None:
        self._machines = machines
        page, _, heading = place.partition("#")
        self.remaining = blocks(f"docs/guides/{page}.md#{heading}", "sh")
        self.output = ""
        """The last output. A short code in it replaces the example code in the next block."""

    def paste(self, *names: str) -> str:
        """Paste one block on each of these machines, and return the last output."""
        for name in names:
            self.output = self._machines.paste(name, with_code(self.remaining.pop(0), self.output))
        return self.output

    def check(self, name: str, expected: str, address: str = "") -> None:
        """Paste the next block until it succeeds and prints the expected text."""
        block = self.remaining.pop(0).replace("ADDRESS", address)

        def look() -> str:
            done = self._machines.attempt(name, block)
            return expected if done.returncode == 0 and expected in done.stdout else done.stdout

        wait_for_value(f"{name}$ {block}", look, expected, 15)


@contextmanager
def reading(machines: Machines, place: str) -> Iterator[Reader]:
    reader = Reader(machines, place)
    yield reader
    assert reader.remaining == [], "every block is pasted"


@pytest.fixture
def world() -> Iterator[World]:
    with make_world() as made:
        made.wireguard()
        yield made


@pytest.fixture
def alone(world: World) -> Machines:
    """The mesh `home`, with only its admin `server`."""
    machines = Machines(world)
    machines.paste("server", "smeg-cli up --no-invite")
    return machines


@pytest.fixture
def pair(alone: Machines) -> Machines:
    """The mesh with `server` and `desktop`."""
    join(alone, "desktop")
    return alone


@pytest.fixture
def office(world: World, pair: Machines) -> Machines:
    """`desktop` is also in a network with a DNS server and one further machine."""
    router = world.host("router")
    plug(world, router, "192.168.1.1/24")
    plug(world, pair["desktop"], "192.168.1.2/24")
    plug(world, world.host("nas"), "192.168.1.20/24")
    serve_names(router, "192.168.1.1", "--host-record=nas.office.lan,192.168.1.20")
    return pair


def join(machines: Machines, name: str) -> None:
    machines.paste(name, with_code(f"smeg-cli up {EXAMPLE}", machines.paste("server", "smeg-cli invite --code")))


def copy_from_server(machines: Machines, file: str, name: str) -> None:
    shutil.copy(machines["server"].folder / file, machines[name].folder)


def members(machines: Machines, mesh: str = "home") -> dict[str, dict]:
    return {row["name"]: row for row in machines.ask("server", "members", mesh=mesh)["members"]}


def test_three_machines_reach_each_other_by_name_after_the_readme(world: World) -> None:
    machines = Machines(world)
    _, first, second = recipes("README.md")["Start"]
    # A new user may run the first command on both machines.
    machines.paste("two", first)
    output = machines.paste("one", first)
    machines.paste("two", with_code(second, output))
    assert machines.pings("two", "one")
    assert len(machines.ask("two", "list-meshes")["meshes"]) == 1
    machines.paste("three", with_code(second, machines.paste("one", first)))
    wait_for("all reach each other", lambda: machines.pings("two", "three") and machines.pings("three", "two"), 15)


def test_machines_join_by_a_code_and_by_a_token(alone: Machines) -> None:
    add, invite, up, show = (command for _, command, _ in transcript("docs/guides/members.md#Add a machine"))
    assert "smeg-cli add" in add, "only the command that needs ssh is left out"
    alone.paste("desktop", with_code(up.replace(up.split()[-1], EXAMPLE), alone.paste("server", invite)))
    assert "desktop" in alone.paste("server", show)
    with reading(alone, "members#Tokens") as reader:
        reader.paste("server")
        copy_from_server(alone, "home.token", "laptop")
        reader.paste("laptop")
    wait_for("both reach each other", lambda: alone.pings("desktop", "laptop.home.smeg"), 15)


def test_a_machine_behind_nat_is_reached(world: World, alone: Machines) -> None:
    Nat(world, 1, alone["laptop"])
    use_resolver(alone["laptop"], "127.0.0.1")
    with reading(alone, "nat-traversal#Join from behind NAT") as reader:
        reader.output = alone.paste("server", "smeg-cli invite --code")
        reader.paste("laptop")
        reader.check("server", "path:")
        reader.paste("laptop")
    wait_for_value("the laptop's role", lambda: members(alone)["laptop"]["role"], "client", 10)


def test_devices_are_added_renewed_and_removed(world: World) -> None:
    machines, mac = Machines(world), Phone(world, "mac")
    machines["server"].run(["ip", "address", "add", "203.0.113.7/32", "dev", "eth0"])
    mac.nat.router.run(["ip", "route", "add", "203.0.113.7", "dev", "eth0"])
    machines.paste("server", "smeg-cli up --public-endpoint 203.0.113.7")
    with reading(machines, "phones#Add, renew and remove a device") as reader:
        reader.paste("server", "server")
        mac.up((machines["server"].folder / "mac.conf").read_text())
        wait_for("the Mac reaches the server", lambda: mac.pings("server.home.smeg"), 10)
        reader.check("server", "CONNECTED")
        reader.paste("server", "server")
    assert [device["name"] for device in machines.ask("server", "members", mesh="home")["statics"]] == ["mac"]


def old_vpn(world: World, allowed: str) -> tuple[Machines, Phone]:
    """`server` is the hub of `laptop` and of a client that has only WireGuard. Both are behind NAT."""
    machines, phone = Machines(world), Phone(world, "phone")
    server, laptop = machines["server"], machines["laptop"]
    server.run(["sh", "-ec", "ip address flush dev eth0 scope global; ip address add 203.0.113.7/24 dev eth0"])
    for number, nat in enumerate((Nat(world, 1, laptop), phone.nat), 21):
        nat.router.run(["ip", "address", "add", f"203.0.113.{number}/24", "dev", "eth0"])
    for host in (server, laptop):
        use_resolver(host, "127.0.0.1")
    start_plain_wireguard(server, "203.0.113.7", [laptop, phone.host], allowed)
    assert machines.pings("laptop", str(SERVER))
    return machines, phone


def move_the_laptop(machines: Machines) -> tuple[str, str]:
    """Returns the laptop's new IPv4 address, and the mesh's network as `share` has printed it."""
    with reading(machines, "from-wireguard#Start the mesh on the hub") as reader:
        started = reader.paste("server")
    assert "@203.0.113.7:51830" in started
    with reading(machines, "from-wireguard#Keep the old clients connected") as reader:
        printed = reader.paste("server")
    with reading(machines, "from-wireguard#Move each machine") as reader:
        reader.output = started.replace(":51830", "")  # The guide's command has the port.
        reader.paste("laptop")
        assert machines.pings("laptop", "server.home.smeg")
        assert machines.pings("laptop", str(SERVER))
        reader.paste("laptop")
        reader.check("laptop", "1 received")
    address = machines.paste("server", "smeg-cli ip -4 laptop").strip()
    network = str(ip_network(f"{address}/16", strict=False))
    assert network in printed
    return address, network


@pytest.mark.parametrize("allowed", ["0.0.0.0/0", "10.8.0.0/24"])
def test_a_client_of_the_old_vpn_reaches_the_machines_that_have_moved(world: World, allowed: str) -> None:
    machines, phone = old_vpn(world, allowed)
    laptop, network = move_the_laptop(machines)
    if allowed != "0.0.0.0/0":
        add_allowed_ips(phone.host, network)
    wait_for("the phone reaches the laptop through the old VPN", lambda: phone.pings(laptop), 10)
    assert machines.pings("laptop", str(SERVER + 2))

    machines.paste("server", "smeg-cli device add phone --output phone.conf")
    phone.host.run(["wg-quick", "down", "wg0"])
    phone.up((machines["server"].folder / "phone.conf").read_text())
    with reading(machines, "from-wireguard#Retire the old VPN") as reader:
        reader.paste("server")
    wait_for("the phone reaches the laptop", lambda: phone.pings("laptop.home.smeg"), 20)
    assert machines.pings("server", "laptop.home.smeg")


def test_a_router_that_stays_in_the_old_vpn_connects_its_lan(world: World) -> None:
    machines, router = old_vpn(world, "10.8.0.0/24")
    nas = world.host("nas")
    plug(world, router.host, "192.168.1.1/24")
    plug(world, nas, "192.168.1.20/24")
    nas.run(["sh", "-ec", "ip link set eth0 down; ip route replace default via 192.168.1.1"])
    router.host.run(["sysctl", "-qw", "net.ipv4.ip_forward=1"])
    add_allowed_ips(machines["server"], "192.168.1.0/24")
    laptop, network = move_the_laptop(machines)
    add_allowed_ips(router.host, network)
    with reading(machines, "from-wireguard#Keep a router that only has WireGuard") as reader:
        reader.paste("server")
    wait_for("the LAN reaches the laptop", lambda: machines.pings("nas", laptop), 10)
    wait_for("the laptop reaches the LAN", lambda: machines.pings("laptop", "192.168.1.20"), 10)


def test_a_machine_of_a_fleet_joins_with_its_tag(alone: Machines) -> None:
    with reading(alone, "fleets#Create a reusable token") as reader:
        reader.paste("server")
        copy_from_server(alone, "worker.token", "worker-1")
        reader.paste("worker-1")
        reader.check("server", "1 of 100")
    assert members(alone)["worker-1"]["tags"] == ["worker"]


def test_machines_are_removed_and_can_be_invited_again(pair: Machines) -> None:
    join(pair, "laptop")
    with reading(pair, "members#Remove a machine") as reader:
        reader.paste("server", "desktop", "server")
    wait_for("the log has the eviction", lambda: "evicted" in pair.paste("server", "smeg-cli history"), 15)
    assert members(pair).keys() == {"server"}
    join(pair, "laptop")
    assert members(pair).keys() == {"server", "laptop"}


def test_a_network_is_shared_and_withdrawn(office: Machines) -> None:
    with reading(office, "subnet-routers#Share a subnet") as reader:
        reader.paste("server", "desktop")
        reader.check("server", "ALSO AS")
        reader.paste("desktop")
    wait_for_value("the shared networks", lambda: office.ask("server", "shares")["shares"], [], 5)


def test_the_internet_is_reached_through_an_exit(world: World, pair: Machines) -> None:
    internet = world.host("internet")
    plug(world, internet, "198.51.100.1/24", "uplink")
    plug(world, pair["server"], "198.51.100.2/24", "uplink")
    serve_names(internet, "198.51.100.1")
    for name in ("server", "desktop"):
        use_resolver(pair[name], "198.51.100.1")
    pair["server"].run(["ip", "route", "add", "default", "via", "198.51.100.1"])
    with reading(pair, "exit-nodes#Set up an exit node") as reader:
        reader.paste("server", "server", "desktop")
        reader.check("desktop", "in use")
        assert pair.pings("desktop", "198.51.100.1")
        reader.paste("desktop")
    assert not pair.pings("desktop", "198.51.100.1")


def test_three_meshes_are_bridged_and_a_machine_two_bridges_away_answers_by_name(pair: Machines) -> None:
    with reading(pair, "bridges#Bridge two meshes") as reader:
        reader.paste("build", "server", "server")
        reader.check("desktop", "chosen", address=members(pair, "work")["build"]["address"])
    join_home = with_code(f"smeg-cli up {EXAMPLE}", pair.paste("server", "smeg-cli invite home --code"))
    pair.paste("nas", join_home)
    with reading(pair, "bridges#Add a second bridge and a third mesh") as reader:
        reader.paste("build", "nas", "bench", "build")
        address = pair.paste("bench", "smeg-cli ip -6").strip()
        reader.check("server", "bench", address=address)
        reader.check("desktop", "1 received")
    pair.paste("server", "smeg-cli bridge off")
    wait_for("the other bridge takes over", lambda: pair.pings("desktop", "bench.home.smeg"), 15)
    pair.paste("nas", "smeg-cli bridge off")
    wait_for("the meshes are isolated", lambda: pair.attempt("desktop", f"ping -c1 -W1 {address}").returncode != 0, 15)


def test_dns_records_and_a_new_name_are_found(office: Machines) -> None:
    Reader(office, "subnet-routers#Share a subnet").paste("server", "desktop")
    with reading(office, "dns#Add a DNS record or rename a machine") as reader:
        reader.paste("server", "desktop")
        reader.check("server", "berlin")
    names = [f"{name}.home.smeg" for name in ("shop", "printer", "berlin")]
    wait_for("the names answer", lambda: all(office.pings("server", name) for name in names), 15)


def test_the_names_of_an_office_are_found(office: Machines) -> None:
    Reader(office, "subnet-routers#Share a subnet").paste("server", "desktop")
    settings = "dnsAddress: 127.0.0.1\ndnsPort: 53"
    office.paste("server", f"echo '{settings}' >> /etc/smegmesh/node.yaml; smeg-cli reload")
    use_resolver(office["server"], "127.0.0.1")
    with reading(office, "dns#Split DNS") as reader:
        reader.paste("server", "server")
        reader.check("server", "1 received")


def test_rules_keep_a_contractor_from_the_server(pair: Machines) -> None:
    join(pair, "laptop")
    assert pair.pings("laptop", "server.home.smeg")
    (rules,) = blocks("docs/guides/acls.md#Write and apply rules", "yaml")
    (pair["server"].folder / "rules.yaml").write_text(rules)
    with reading(pair, "acls#Write and apply rules") as reader:
        reader.paste("server", "server", "server")
        reader.check("server", "tag:contractor")
    assert pair.pings("desktop", "server.home.smeg")
    assert not pair.pings("laptop", "server.home.smeg")


def test_a_second_admin_invites(pair: Machines) -> None:
    for _, command, shown in transcript("docs/guides/admins.md#Add a second admin"):
        output = click.unstyle(pair.paste("server", f"export COLUMNS=200\n{command}"))
        assert printed_as_shown(output, shown), output
    wait_for("the new admin invites", lambda: pair.attempt("desktop", "smeg-cli invite --code").returncode == 0, 15)


def test_a_name_follows_a_new_key(pair: Machines) -> None:
    before = members(pair)["desktop"]["address"]
    with reading(pair, "members#Rotate a WireGuard key") as reader:
        reader.paste("desktop", "desktop")
    wait_for("the address changes", lambda: members(pair)["desktop"]["address"] != before, 15)
    wait_for("the name leads to it", lambda: pair.pings("server", "desktop.home.smeg"), 15)


def test_the_service_returns_to_its_mesh(alone: Machines) -> None:
    with reading(alone, "install#Start at boot, stop and restart") as reader:
        reader.paste("server")
    wait_for("the mesh is back", lambda: "mesh:    home" in alone.attempt("server", "smeg-cli status").stdout, 15)


@pytest.mark.parametrize("ran_up_first", [False, True])
def test_a_backup_moves_a_member_to_a_new_machine(pair: Machines, ran_up_first: bool) -> None:
    if ran_up_first:
        pair.paste("new", "smeg-cli up; smeg-cli service remove; mv /var/lib/smegmesh /var/lib/smegmesh.old")
    with reading(pair, "admins#Back up") as reader:
        reader.paste("server")
    with reading(pair, "admins#Restore, or move to a new machine") as reader:
        reader.paste("server")
        copy_from_server(pair, "home.backup", "new")
        reader.paste("new")
    wait_for("it lists the others", lambda: "desktop" in pair.attempt("new", "smeg-cli members").stdout, 15)
    wait_for("the old name leads to the new machine", lambda: pair.pings("desktop", "server.home.smeg"), 10)


def test_the_versions_are_listed_after_an_upgrade(alone: Machines) -> None:
    with reading(alone, "upgrade") as reader:
        reader.paste("server")
        assert "upgrade --all" in reader.remaining.pop(0), "only the block that needs ssh is left out"
        reader.check("server", alone.ask("server", "status")["version"])


def test_an_uninstalled_machine_is_gone(pair: Machines) -> None:
    with reading(pair, "install#Uninstall") as reader:
        reader.paste("desktop")
    assert "smeg-home" not in pair.paste("desktop", "ip -brief link")
    assert members(pair).keys() == {"server"}
