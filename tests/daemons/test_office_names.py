"""A laptop at home, a peer and its phone use the DNS server of an office. Home and office have the same addresses."""

from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

import pytest

from scenarios.real.hosts import Host, World
from smeg.errors import LocalError
from tests.daemons.fresh import fresh
from tests.daemons.lans import plug
from tests.daemons.phones import Phone
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, all_at_once, wait_for, wait_for_value

pytestmark = pytest.mark.long

NAS, LARGE_NAS, PUBLIC = "192.168.1.20", "172.20.0.20", "198.51.100.7"
STRICT = "echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter"


def serve_dns(host: Host, *options: str) -> Path:
    """Returns the log of the queries."""
    fixed = "dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --log-queries --log-facility=-"
    log = host.folder / "queries.log"
    host.start([*fixed.split(), *options], log=log)
    return log


def dig(asker: Node | Phone, name: str, *options: str) -> str:
    """The last record of the answer, or else its status."""
    server = ["@::1", "-p", "51753"] if isinstance(asker, Node) else []
    argv = ["dig", *server, "+noall", "+comments", "+answer", "+tries=1", "+time=8", name, *options]
    said = asker.host.run(argv, check=False, timeout=30).stdout
    records = [line.split()[-1] for line in said.splitlines() if line and not line.startswith(";")]
    return records[-1] if records else said.partition("status: ")[2].partition(",")[0]


def finds(asker: Node | Phone, name: str, expected: str, *options: str) -> None:
    wait_for_value(f"{name} on {asker.host.name}", lambda: dig(asker, name, *options), expected, 20)


@pytest.fixture(scope="module")
def town(world: World) -> SimpleNamespace:
    """The office has a second network, which is too large for a range. The public server answers for every name."""
    need("dnsmasq", "dig", "nft")
    public, nas = world.host("public"), world.host("nas")
    keys = {"dnsAddress": "::1", "hostsFile": "/etc/hosts"}
    vps, gate, laptop = nodes = [
        Node(fresh(world, name), world.wireguard(), **keys) for name in ("vps", "gate", "laptop")
    ]
    for host, number, lan in ((gate.host, 2, "office"), (nas, 20, "office"), (laptop.host, 3, "flat")):
        plug(world, host, f"192.168.1.{number}/24", lan)
        if lan == "office":
            host.run(["ip", "address", "add", f"172.20.0.{number}/22", "dev", "lan"])
    leaks = serve_dns(public, f"--address=/#/{PUBLIC}", "--txt-record=wiki.example.org,public")
    serve_dns(nas, f"--host-record=nas.office.lan,{NAS}", f"--host-record=nas.corp.local,{LARGE_NAS}")
    for node in nodes:
        resolver = f"rm /etc/resolv.conf; echo nameserver {public.address(4)} >/etc/resolv.conf"
        node.host.run(["sh", "-ec", f"{STRICT}; {resolver}; ip route replace default via {public.address(4)}"])
    all_at_once(node.start for node in nodes)
    gate.ask("new-mesh", "home")
    for node in (vps, laptop):
        node.call("join-mesh", token=gate.ask("invite", "--exit")["token"])
    gate.ask("share", "172.20.0.0/22", "--site", "office")
    (shared,) = gate.ask("share", "192.168.1.0/24", "--site", "office")["shares"]
    gate.ask("name", "forward", "office.lan", NAS, "--site", "office")
    gate.ask("name", "forward", "corp.local", LARGE_NAS)
    gate.ask("name", "add", "wiki.example.org", NAS)
    for node in nodes:
        for domain in ("office.lan", "corp.local", "example.org"):
            node.ask_in_process("name", "accept", domain)
    moved = shared["range"].replace(".0/24", ".20")
    return SimpleNamespace(vps=vps, gate=gate, laptop=laptop, moved=moved, leaks=leaks, phone=Phone(world))


def finds_the_office(asker: Node | Phone, address: str) -> None:
    for transport in ("+notcp", "+tcp"):
        finds(asker, "nas.office.lan", address, transport)
        finds(asker, "nas.corp.local", LARGE_NAS, transport)


def test_answers_are_moved_except_on_the_member_that_shares_the_network(town) -> None:
    finds_the_office(town.laptop, town.moved)
    finds_the_office(town.gate, NAS)


def move_phone(town, peer: Node) -> None:
    """A new device cannot have the name of another, so the phone of an earlier test has to go first."""
    for each in (town.vps, town.gate):
        with suppress(LocalError):
            each.call("delete-static", mesh="home", name="phone")
    wait_for("the old phone is gone", lambda: not peer.call("members", mesh="home")["statics"], 20)
    town.phone.scan(peer, "home")


@pytest.mark.parametrize("peer", ["vps", "gate"])
def test_a_phone_follows_its_peer(town, peer: str) -> None:
    move_phone(town, getattr(town, peer))
    finds_the_office(town.phone, town.moved)
    finds(town.phone, "wiki.example.org", town.moved)
    finds(town.phone, "vpn.example.org", PUBLIC)
    finds(town.phone, "printer.local", "NXDOMAIN")
    wait_for("the phone reaches the address", lambda: town.phone.pings(town.moved), 20)


def silent_servers(node: Node) -> list[str]:
    status = node.call("status")
    assert "office-dns-silent" not in str(status["problems"])
    return [each["message"].split()[3] for each in status["notes"] if each["code"] == "office-dns-silent"]


def test_a_member_with_a_port_answers_for_a_silent_first_server_which_becomes_a_note(town) -> None:
    gate, laptop, vps = town.gate, town.laptop, town.vps
    serve_dns(vps.host, "--port=5353", f"--host-record=nas.lab.example.org,{NAS}")
    address = gate.ipv4_of("home", "vps")
    servers = "192.168.1.99", "--second", f"{address}:5353", "--site", "office"
    gate.ask("name", "forward", "lab.example.org", *servers)
    move_phone(town, gate)
    for asker in (laptop, vps, town.phone):
        for transport in ("+notcp", "+tcp"):
            finds(asker, "nas.lab.example.org", town.moved, transport)
    for node in (laptop, gate):
        wait_for_value(f"the notes of {node.name}", lambda node=node: silent_servers(node), ["192.168.1.99"], 60)
    gate.ask("name", "forward", "lab.example.org", "vps:5353", "--site", "office", "--replace")
    wait_for_value("the notes", lambda: silent_servers(laptop), [], 20)
    finds(laptop, "nas.lab.example.org", town.moved)
    finds(gate, "nas.lab.example.org", NAS)
    gate.ask("name", "remove", "lab.example.org")


def test_a_machine_is_a_target_in_every_form_in_which_it_is_shown(town) -> None:
    for form in (town.moved, "192-168-1-20.office.home.smeg", "192-168-1-20.office"):
        assert not town.gate.call("add-name", mesh="home", name="wiki.example.org", target=form)["changed"]


def test_other_names_and_types_in_an_accepted_domain_come_from_upstream(town) -> None:
    finds(town.laptop, "wiki.example.org", town.moved)
    finds(town.laptop, "wiki.example.org", '"public"', "TXT")
    finds(town.laptop, "vpn.example.org", PUBLIC)
    finds(town.laptop, "bank.example.com", "REFUSED")


def test_a_domain_counts_while_the_command_or_the_key_accepts_it(town) -> None:
    laptop = town.laptop

    def in_hosts_file() -> bool:
        return f"{town.moved} wiki.example.org" in laptop.host.run(["cat", "/etc/hosts"]).stdout

    laptop.stop()
    laptop.start()
    finds(laptop, "wiki.example.org", town.moved)
    wait_for("the hosts file has the name", in_hosts_file, 20)
    laptop.ask("name", "decline", "example.org")
    finds(laptop, "wiki.example.org", "REFUSED")
    wait_for("its line is gone", lambda: not in_hosts_file(), 20)
    assert "name accept home wiki.example.org" in str(laptop.call("status")["notes"])
    laptop.reconfigure(acceptNames="example.org")
    finds(laptop, "wiki.example.org", town.moved)
    with pytest.raises(LocalError, match="set by acceptNames"):
        laptop.ask("name", "decline", "example.org")


def test_a_phone_in_another_mesh_of_the_peer_does_not_get_the_domain(town) -> None:
    town.vps.ask("new-mesh", "work")
    town.phone.scan(town.vps, "work")
    finds(town.phone, "vpn.example.org", PUBLIC)
    assert [dig(town.phone, name) for name in ("nas.office.lan", "wiki.example.org")] == ["NXDOMAIN"] * 2
    town.phone.down()


def test_a_host_with_only_a_hosts_file_is_told_what_it_misses(town) -> None:
    town.vps.reconfigure(dnsAddress=None)
    told = "cannot resolve the names of corp.local, office.lan"
    wait_for("status says so", lambda: told in str(town.vps.call("status")["notes"]), 20)


def test_the_office_is_asked_beside_an_exit_and_nobody_else_when_it_is_gone(town) -> None:
    for exit_ in (town.gate, town.vps):
        exit_.cli("exit", "offer")
        town.laptop.cli("exit", "use", exit_.name)
        finds_the_office(town.laptop, town.moved)
    town.gate.cli("exit", "offer", "--stop")
    town.gate.cli("exit", "use", "vps")
    finds_the_office(town.gate, NAS)

    town.gate.host.run(["ip", "link", "set", "eth0", "down"])
    finds(town.laptop, "nas.office.lan", "SERVFAIL")
    wait_for("the gate counts as dead", lambda: town.laptop.states("home")["gate"] == "pruned", 60)
    assert [dig(town.laptop, name) for name in ("nas.office.lan", "nas.corp.local")] == ["SERVFAIL"] * 2
    assert "nas." not in town.leaks.read_text()
    assert silent_servers(town.laptop) == []
