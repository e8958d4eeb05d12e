"""DNS records with systemd-resolved, a hosts file and a phone. Home and office are both 192.168.1.0/24."""

import json
import re
from typing import NamedTuple

import pytest

from scenarios.real.sysctls import add_namespace
from tests.helpers.pasting import ROOT, blocks
from tests.machines.bed import Bed, switch_on
from tests.machines.machine import Machine
from tests.machines.router import ADDRESS, INTERNET, INTERNET_NAME
from tests.machines.user import form_mesh, install, mesh_addresses

HTTPS_GUIDE = "docs/guides/https.md"
DNSMASQ = "dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --bind-interfaces"
COUNTER = """table inet leaks {
  chain queries {
    type filter hook prerouting priority 0
    udp dport 53 @th,160,96 0x036e6173066f666669636503 counter comment "for nas.office.lan"
    tcp dport 53 counter
  }
}"""


class Town(NamedTuple):
    """`gate` is the admin, and shares the office. It and `vps` have only a hosts file."""

    gate: Machine
    vps: Machine
    laptop: Machine
    phone: Machine


def add_neighbour(machine: Machine, name: str) -> None:
    """Give a machine a local network, in which the web server 192.168.1.20 answers with this name."""
    machine.write("/srv/index.html", name)
    machine.run(f"""
{add_namespace("neighbour")}
ip link add lan up type veth peer name eth0 netns neighbour
ip address add 192.168.1.2/24 dev lan metric 100
ip -n neighbour address add 192.168.1.20/24 dev eth0
ip -n neighbour link set eth0 up
systemd-run nsenter --net=/run/netns/neighbour python3 -m http.server --directory /srv 80
""")
    gets(machine, "192.168.1.20", name)


def gets(machine: Machine, url: str, page: str) -> None:
    assert machine.eventually(f"curl --silent --show-error --fail --max-time 5 {url}") == page


def leaks(bed: Bed) -> int:
    return sum(map(int, re.findall(r"packets (\d+)", bed.router.run("nft list table inet leaks"))))


@pytest.fixture(scope="module")
def town(shared_bed: Bed) -> Town:
    servers = [shared_bed.add(name, packages=["caddy", "curl", "dnsmasq-base"]) for name in ("gate", "vps")]
    users = [
        shared_bed.add(name, packages=["curl", "procps", "systemd-resolved", "wireguard-tools"])
        for name in ("laptop", "phone")
    ]
    gate, vps, laptop, phone = town = Town(*servers, *users)
    switch_on(*town)
    for machine, neighbour in ((gate, "nas"), (laptop, "television"), (phone, "television")):
        add_neighbour(machine, neighbour)
    records = "--local=/#/ --host-record=disk.corp.local,192.168.1.20 --cname=nas.office.lan,disk.corp.local"
    gate.run(f"systemd-run --unit=office-dns nsenter --net=/run/netns/neighbour {DNSMASQ} {records}")
    install(gate, vps, laptop)
    form_mesh(gate, vps, laptop)
    gate.run("""
smeg-cli share 192.168.1.0/24 --site office
smeg-cli name forward office.lan 192.168.1.20 --site office
smeg-cli name forward corp.local 192.168.1.20
smeg-cli name add wiki 192.168.1.20
smeg-cli name add example.org 192.168.1.20
smeg-cli grant vps --exit
""")
    vps.eventually("smeg-cli exit offer")
    shared_bed.router.run("nft -f -", stdin=COUNTER.encode())
    laptop.eventually("smeg-cli status | grep 'name accept home corp.local'")
    assert not laptop.succeeds("getent hosts nas.office.lan")
    assert leaks(shared_bed) > 0, "until the domain is accepted, the router is asked"
    for machine in (vps, laptop):
        machine.run("for domain in example.org office.lan; do smeg-cli name accept $domain; done")
    return town


def test_a_laptop_reaches_the_office_with_and_without_an_exit(town: Town, shared_bed: Bed) -> None:
    laptop, before = town.laptop, leaks(shared_bed)
    for step in ("true", "smeg-cli exit use", "smeg-cli exit off", "systemctl restart systemd-resolved smeg-node"):
        laptop.run(f"{step}; resolvectl flush-caches")
        for name in ("nas.office.lan", "wiki", "example.org"):
            gets(laptop, name, "nas")
        laptop.eventually(f"getent ahostsv4 {INTERNET_NAME} | grep {INTERNET}")
    laptop.run("smeg-cli name accept corp.local; resolvectl nta smeg-home | grep corp.local")
    gets(laptop, "disk.corp.local", "nas")
    gets(laptop, "192.168.1.20", "television")

    town.gate.run("systemctl kill --signal=STOP office-dns")
    assert not laptop.succeeds("getent ahostsv4 nas.office.lan")
    town.gate.run("systemctl kill --signal=CONT office-dns")
    gets(laptop, "nas.office.lan", "nas")
    assert leaks(shared_bed) == before


@pytest.mark.parametrize("options", ["phone", "tablet --exit"])
def test_a_phone_reaches_the_office(town: Town, shared_bed: Bed, options: str) -> None:
    phone, before = town.phone, leaks(shared_bed)
    made = json.loads(town.vps.run(f"smeg-cli --json device add {options} 2>/dev/null"))
    phone.write("/etc/wireguard/wg0.conf", made["configuration"])
    phone.run("systemctl restart wg-quick@wg0")
    for name in ("nas.office.lan", "wiki", "example.org"):
        gets(phone, name, "nas")
    phone.eventually(f"getent ahostsv4 {INTERNET_NAME} | grep {INTERNET}")
    assert leaks(shared_bed) == before


def test_with_dns_over_tls_no_query_goes_upstream_unencrypted(town: Town) -> None:
    laptop = town.laptop
    laptop.run("resolvectl dnsovertls eth0 yes")
    laptop.eventually(f"! getent ahostsv4 {INTERNET_NAME}")
    laptop.eventually("smeg-cli status | grep 'requires DNS over TLS'")
    gets(laptop, "example.org", "nas")
    laptop.run("resolvectl dnsovertls eth0 no")
    laptop.eventually(f"getent ahostsv4 {INTERNET_NAME}")


def test_the_domains_are_given_back_when_the_dns_server_is_turned_off(town: Town) -> None:
    laptop = town.laptop
    laptop.run("sed -i 's/^dnsAddress/#&/' /etc/smegmesh/node.yaml; smeg-cli reload")
    laptop.eventually("! resolvectl domain smeg-home | grep example.org")
    laptop.run("sed -i 's/^#dnsAddress/dnsAddress/' /etc/smegmesh/node.yaml; smeg-cli reload")
    gets(laptop, "example.org", "nas")


def test_the_hosts_file_has_exact_names_while_root_accepts_them(town: Town) -> None:
    vps = town.vps
    for name in ("wiki", "example.org"):
        gets(vps, name, "nas")
    assert vps.run("stat --format=%U /etc/smegmesh/accepted-names").strip() == "root"
    vps.run("smeg-cli name decline example.org")
    vps.eventually("! grep example.org /etc/hosts")
    vps.run("grep wiki /etc/hosts; smeg-cli name accept example.org; grep example.org /etc/hosts")


def test_the_recipe_for_https(town: Town) -> None:
    web, laptop = town.vps, town.laptop
    town.gate.run("smeg-cli name add '*.lab.example.org' vps")
    for site, port in (("wiki", 8080), ("git", 3000)):
        web.write(f"/srv/{site}/index.html", site)
        web.run(f"systemd-run python3 -m http.server --directory /srv/{site} {port}")
    web.write("/etc/caddy/Caddyfile", blocks(HTTPS_GUIDE, "caddyfile")[0])
    web.run("systemctl reload caddy")
    authority = re.search(r"/var/lib/caddy/\S+\.crt", (ROOT / HTTPS_GUIDE).read_text())[0]
    laptop.write("/root/root.crt", web.eventually(f"cat {authority}"))
    for site in ("wiki", "git"):
        gets(laptop, f"--cacert /root/root.crt https://{site}.lab.example.org", site)


def test_the_recipe_for_a_pi_hole(town: Town) -> None:
    """dnsmasq, on which Pi-hole is built, stands in for it."""
    gate, vps, laptop, phone = town
    address = mesh_addresses(laptop, gate)[0]
    gate.run(f"systemd-run {DNSMASQ} --listen-address={address} --server={ADDRESS} --address=/ads.example/192.0.2.99")
    settings = blocks("docs/guides/dns.md#Pi-hole", "ini")[0].replace("10.98.17.4", address)
    laptop.write("/etc/systemd/resolved.conf.d/pi-hole.conf", settings)
    laptop.run("systemctl restart systemd-resolved")
    vps.write("/etc/resolv.conf", f"nameserver {address}\n")
    for machine in (laptop, vps, phone):
        machine.eventually("getent ahostsv4 ads.example | grep 192.0.2.99")
        gets(machine, "wiki", "nas")
