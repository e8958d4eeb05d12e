"""The DNS server of a real daemon knows what other daemons publish. `test_names_on_hosts` asks it in every way."""

import socket
from collections.abc import Iterator
from pathlib import Path

import dns.resolver
import dns.reversename
import pytest
from click.testing import CliRunner

from smeg.cli.main import main
from tests.helpers.loopback import Daemon, daemon_factory, form_mesh, fresh_address
from tests.helpers.nodes import all_at_once, wait_for

pytestmark = pytest.mark.slow

MESH = "home"
DNS_PORT = 21753
"""Below the ports that the kernel gives to sockets of its own accord."""


@pytest.fixture(scope="module")
def occupant() -> Iterator[socket.socket]:
    """Another program's socket, on the port that the DNS server is to use."""
    with socket.socket(type=socket.SOCK_DGRAM) as made:
        made.bind((fresh_address(), DNS_PORT))
        yield made


@pytest.fixture(scope="module")
def nodes(occupant: socket.socket, tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Daemon]]:
    """Two daemons, of which the first has a DNS server, and a name that is not ASCII."""
    folder, (address, port) = tmp_path_factory.mktemp("d"), occupant.getsockname()
    with daemon_factory() as make:
        made = [make(folder / "one", name="Zürich", dnsAddress=address, dnsPort=port), make(folder / "two")]
        all_at_once(node.start for node in made)
        form_mesh(MESH, *made)
        wait_for("they know each other", lambda: all(len(node.members(MESH)) == 2 for node in made), 20)
        yield made


@pytest.fixture(scope="module")
def resolver(nodes: list[Daemon], occupant: socket.socket) -> dns.resolver.Resolver:
    """Asks the DNS server of the first daemon. That reports the occupied port, and takes it as soon as it is free."""
    address, port = occupant.getsockname()
    wait_for("the port is reported", lambda: nodes[0].problems() == ["dns-unusable"], 20)
    occupant.close()
    wait_for("the server has the port", lambda: nodes[0].problems() == [], 20)
    assert nodes[0].ask("status")["names"]["served"] == [f"{address}:{port}"]
    made = dns.resolver.Resolver(configure=False)
    made.nameservers, made.port, made.lifetime = [address], port, 20.0
    return made


def addresses(resolver: dns.resolver.Resolver, name: str) -> list[str]:
    try:
        return sorted(rdata.address for rdata in resolver.resolve(name, "AAAA"))
    except dns.resolver.NXDOMAIN:
        return []


def test_a_device_without_a_daemon_is_found_by_its_name_until_it_is_deleted(
    nodes: list[Daemon], resolver: dns.resolver.Resolver, tmp_path: Path
) -> None:
    two = nodes[1]
    made = two.does("export", MESH, "--static", "phone", "--output", str(tmp_path / "phone.conf"))
    for name in ("phone", "phone.two"):
        full = f"{name}.{MESH}.smeg"
        wait_for("its name is known", lambda full=full: addresses(resolver, full) == [made["address"]], 20)  # type: ignore[misc]
    back = resolver.resolve(dns.reversename.from_address(made["address"]), "PTR")
    assert [rdata.target.to_text() for rdata in back] == [f"phone.{MESH}.smeg."]
    two.does("delete-static", MESH, "phone")
    wait_for("it is gone", lambda: addresses(resolver, f"phone.{MESH}.smeg") == [], 20)


def test_the_alias_and_the_services_of_another_node_are_answered(
    nodes: list[Daemon], resolver: dns.resolver.Resolver
) -> None:
    two = nodes[1]
    with pytest.raises(dns.resolver.NXDOMAIN):
        resolver.resolve(f"www.{MESH}.smeg", "AAAA")
    two.does("put-alias", MESH, "www")
    two.does("put-description", MESH, "the site")
    two.does("set-service", MESH, "http", "--port", "8080", "--text", "path=/")
    address = two.meshes()[MESH]["address"]
    wait_for("the alias is known", lambda: addresses(resolver, f"www.{MESH}.smeg") == [address], 20)
    wait_for("so is the service", lambda: len(nodes[0].members(MESH)["two"]["services"]) == 1, 20)
    (server,) = resolver.resolve(f"_http._tcp.www.{MESH}.smeg", "SRV")
    assert (server.port, server.target.to_text()) == (8080, f"www.{MESH}.smeg.")
    (found,) = resolver.resolve(f"_http._tcp.www.{MESH}.smeg", "TXT")
    assert found.strings == (b"path=/",)
    with pytest.raises(dns.resolver.NoAnswer):
        resolver.resolve(f"www.{MESH}.smeg", "A")
    two.does("put-alias", MESH, "")
    wait_for("the alias is gone", lambda: addresses(resolver, f"www.{MESH}.smeg") == [], 20)


def test_meshes_nodes_and_aliases_have_names_in_any_script(nodes: list[Daemon]) -> None:
    one, two = nodes
    form_mesh("Москва", one, two)
    wait_for("both are members", lambda: len(one.members("москва")) == 2, 20)
    assert set(one.members("москва")) == {"xn--zrich-kva", "two"}
    one.does("put-alias", "Москва", "Küche")
    assert one.ask("why", destination="ZÜRICH")["reached"]
    shown = CliRunner().invoke(main, ["--socket", str(one.socket), "members", "москва"]).stdout
    assert "zürich" in shown
    assert "xn--" not in shown
    wait_for("the alias is known", lambda: two.members("москва")["xn--zrich-kva"]["alias"] == "xn--kche-0ra", 20)
    assert two.ask("why", destination="küche")["reached"]
