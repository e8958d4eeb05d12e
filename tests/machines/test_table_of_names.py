"""The manual's table of which host finds which names. Each case sets up the host of one row, and fills that row."""

import json
import re
from collections.abc import Collection
from ipaddress import ip_network
from typing import NamedTuple

import pytest

from tests.helpers.nodes import wait_for, wait_for_value
from tests.helpers.pasting import section
from tests.machines import kinds_of_hosts as kinds
from tests.machines.bed import Bed, switch_on
from tests.machines.dns_servers import PRIVATE_ADDRESSES, PUBLIC_NAMES, DnsServer, reverse_query
from tests.machines.kinds_of_hosts import ACCEPTED, DNS_PAGE, Host, Town
from tests.machines.router import NETWORK
from tests.machines.user import form_mesh, install, mesh_addresses

HOSTS = {
    "only `resolv.conf`": kinds.Host,
    "systemd-resolved": kinds.Resolved,
    "systemd-resolved beside a VPN": kinds.ResolvedBesideVpn,
    "dnsmasq": kinds.Dnsmasq,
    "unbound": kinds.Unbound,
    "a container": kinds.Container,
    "a phone": kinds.Phone,
}
BELOW_ACCEPTED = "www.example.org"
OLD_NAMES = (*PUBLIC_NAMES, "printer", *PRIVATE_ADDRESSES)
"""The mesh has no say in these, although it has a name `printer`, and IPv4 addresses in 10.0.0.0/8."""
EXAMPLES = {
    "wiki.home.smeg": "wiki.home.smeg",
    "printer.home.smeg": "printer.home.smeg",
    "example.org": "example.org",
    "*.gate.home.smeg": "git.gate.home.smeg",
    "*.lab.example.org": "git.lab.example.org",
    "office.lan": "nas.office.lan",
}
"""For each row of `name list`, a name that the row covers."""


class Outcome(NamedTuple):
    """The result of looking up a name or an address."""

    answers: set[str]
    servers: set[str]
    """The servers outside the mesh that were asked for exactly this name."""


class Column(NamedTuple):
    answers: dict[str, Collection[str]]
    """The right answers for each name or address."""
    subject: str
    """A note of `status` explains a missing answer if this pattern is found in the note."""
    server: str | None = None
    """The only server outside the mesh that may be asked."""


def table_in_manual() -> dict[str, dict[str, str]]:
    without_links = re.sub(r"\[([^]]+)\]\(\S+\)", r"\1", section(DNS_PAGE, "Which host finds which names"))
    lines = re.search(r"(^\|.*\n)+", without_links, re.MULTILINE)[0].splitlines()
    (_, *columns), _, *rows = ([cell.strip() for cell in line.strip("|").split("|")] for line in lines)
    return {host: dict(zip(columns, cells, strict=True)) for host, *cells in rows}


@pytest.fixture(scope="module")
def town(shared_bed: Bed) -> Town:
    router, gate = shared_bed.router, shared_bed.add("gate")
    lan, provider = DnsServer(router, "lan", f"{NETWORK}.53"), DnsServer(router, "provider", f"{NETWORK}.54")
    gate.write("/etc/resolv.conf", f"nameserver {provider.address}\n")
    switch_on(gate)
    DnsServer(router, "office", "192.168.1.1", "--host-record=nas.office.lan,192.168.1.20", behind=gate)
    # With the second address, the mesh does not choose the network of `PRIVATE_ADDRESSES`.
    gate.run("ip link set office up; for own in 192.168.1.2/24 10.200.0.1/16; do ip address add $own dev office; done")
    install(gate)
    form_mesh(gate)
    gate.run(f"""
smeg-cli share 192.168.1.0/24 --site office
for name in wiki printer example.org '*.gate.home.smeg' '*.lab.example.org'; do smeg-cli name add "$name" gate; done
smeg-cli name forward office.lan 192.168.1.1 --site office
for domain in {" ".join(ACCEPTED)}; do smeg-cli name accept $domain; done
""")
    return Town(shared_bed, gate, lan, provider)


def columns_for(host: Host) -> dict[str, Column]:
    gate = host.town.gate
    addresses = mesh_addresses(gate, gate)
    (office,) = re.findall(r'"range": *"(.+?)"', gate.run("smeg-cli --json shares"))
    return {
        "Member": Column({"gate.home.smeg": addresses}, "home.smeg"),
        "Short": Column({"gate": addresses, "wiki": addresses}, "gate.home.smeg|short-names-unserved"),
        "Reverse": Column({address: ["gate.home.smeg"] for address in addresses}, ".arpa"),
        "Record": Column({"wiki.home.smeg": addresses, "example.org": addresses}, "example.org"),
        "Wildcard": Column({"git.gate.home.smeg": addresses, "git.lab.example.org": addresses}, "lab.example.org"),
        "Forwarded": Column({"nas.office.lan": [str(ip_network(office)[20])]}, "office.lan"),
        "Public": Column({BELOW_ACCEPTED: [host.usual_server.answer]}, "example.org", host.usual_server.name),
    }


def is_address(text: str) -> bool:
    return ":" in text or text[0].isdigit()


def look_up(host: Host, keys: Collection[str], database: str = "ahosts") -> dict[str, Outcome]:
    """Look up names and addresses as a program does. The servers count every query since `forget_queries`."""
    commands = [f"getent {'hosts' if is_address(key) else database} {key} || true" for key in keys]
    outputs = host.run_as_program("; echo ---; ".join(commands)).split("---\n")
    asked = {server.name: server.asked_names(host.clients) for server in host.servers}
    found = {}
    for key, output in zip(keys, outputs, strict=True):
        word, query = (1, reverse_query(key)) if is_address(key) else (0, key)
        # The daemon asks the resolver for every short name, to learn whether the name is free.
        servers = {server for server, names in asked.items() if query in names and "." in query}
        found[key] = Outcome({line.split()[word] for line in output.splitlines()}, servers)
    return found


def fill_row(host: Host, columns: dict[str, Column]) -> dict[str, str]:
    found = look_up(host, [key for column in columns.values() for key in column.answers])
    notes = json.loads(host.member.run("smeg-cli --json status")).get("notes", ())
    return {title: cell(column, found, notes) for title, column in columns.items()}


def cell(column: Column, found: dict[str, Outcome], notes: list[dict[str, str]]) -> str:
    """`yes`, the codes of the notes that say why a name is not found, or else what is wrong."""
    for key, right in column.answers.items():
        answers, servers = found[key]
        if not answers <= set(right):
            return f"{key} leads to {sorted(answers)}"
        if answers and not servers <= {column.server}:
            return f"{key} is asked at {sorted(servers)}"
    if missing := [key for key in column.answers if not found[key].answers]:
        codes = {f"`{note['code']}`" for note in notes if re.search(column.subject, " ".join(note.values()))}
        return ", ".join(sorted(codes)) or f"no note says why {missing} are not found"
    return "yes"


def listed_states(host: Host) -> dict[str, str]:
    return {row["name"]: row["state"] for row in json.loads(host.member.run("smeg-cli --json name list"))["names"]}


def has_all_dns_records(host: Host) -> bool:
    states = listed_states(host)
    return states.keys() == EXAMPLES.keys() and set(states.values()) <= {"active", "needs-dns"}


def wrongly_listed(host: Host) -> dict[str, str]:
    """The names that `name list` calls active although they are not found, or the other way round."""
    states, found = listed_states(host), look_up(host, EXAMPLES.values(), "hosts")
    # The list is about the member itself. Its containers and devices may find more.
    is_own_list = not isinstance(host, kinds.Container | kinds.Phone)
    wrong = {}
    for name, example in EXAMPLES.items():
        is_active, is_found = states[name] == "active", bool(found[example].answers)
        if is_active != is_found and (is_active or is_own_list):
            wrong[name] = states[name]
    return wrong


def test_the_manual_has_a_row_for_each_host() -> None:
    assert list(table_in_manual()) == list(HOSTS)


@pytest.mark.parametrize("row", HOSTS, ids=[kind.name for kind in HOSTS.values()])
def test_a_host_finds_what_the_manual_says_and_keeps_its_old_names(town: Town, row: str) -> None:
    host = HOSTS[row](town)
    host.boot()
    wait_for("the host finds names", lambda: bool(look_up(host, [BELOW_ACCEPTED])[BELOW_ACCEPTED].answers), 30)
    before = {key: outcome for key, outcome in look_up(host, OLD_NAMES).items() if outcome.answers}
    assert before[BELOW_ACCEPTED] == ({host.usual_server.answer}, {host.usual_server.name})
    assert before.keys() >= set(PUBLIC_NAMES)

    host.join()
    if isinstance(host, kinds.Phone):
        # A device gets all answers from its peer, which asks its own server.
        server = host.usual_server
        answers = {key: server.reverse_name if is_address(key) else server.answer for key in before}
        before = {key: Outcome({answer}, {server.name}) for key, answer in answers.items()}
    columns = columns_for(host)
    wait_for("the DNS records are in force", lambda: has_all_dns_records(host), 30)
    # From here on, a single query at a wrong server fails the test, however often the row is filled.
    for server in host.servers:
        server.forget_queries()

    def seen() -> dict[str, object]:
        changed = {key: now for key, now in look_up(host, before).items() if now != before[key]}
        return {**fill_row(host, columns), "changed": changed, "wrongly listed": wrongly_listed(host)}

    expected = {**table_in_manual()[row], "changed": {}, "wrongly listed": {}}
    wait_for_value(f"the row of {row}", seen, expected, 30)

    if isinstance(host, kinds.OwnResolver):
        # So far the hosts file has answered in most columns, before the resolver could.
        host.give_up_hosts_file()
        wait_for_value(f"{row} without a hosts file", seen, {**expected, "Short": "`short-names-unserved`"}, 30)
