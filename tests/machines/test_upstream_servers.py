"""The public names in an accepted domain are asked where the host would have asked them without smegmesh."""

import re

import dns.message
import pytest

from scenarios.real.sysctls import add_namespace
from tests.helpers.pasting import blocks, recipes
from tests.machines import trees
from tests.machines.bed import Bed
from tests.machines.machine import Machine
from tests.machines.router import ADDRESS, INTERNET, INTERNET_NAME
from tests.machines.user import form_mesh, install

PAGE = "docs/guides/dns.md"
BY_VPN, BY_PROXY = "198.51.100.77", "198.51.100.78"
DNSMASQ = "dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts"
# The VPN's server also has the router's address, which only a query that leaves by `vpn0` reaches.
SERVERS = f"""
{add_namespace("vpn")}
ip link add vpn0 up type veth peer name eth0 netns vpn
ip address add 192.168.77.2/24 dev vpn0
ip address add fe80::2/64 dev vpn0 nodad
ip -n vpn address add 192.168.77.1/24 dev eth0
ip -n vpn address add fe80::1/64 dev eth0 nodad
ip -n vpn address add {ADDRESS}/32 dev eth0
ip -n vpn link set eth0 up
ip route add {ADDRESS} dev vpn0 metric 5000 table default
systemd-run nsenter --net=/run/netns/vpn {DNSMASQ} --address=/#/{BY_VPN}
systemd-run {DNSMASQ} --bind-interfaces --listen-address=127.0.0.1 --port=5335 --address=/#/{BY_PROXY}
mkdir -p /etc/systemd/resolved.conf.d
"""
SETUPS = {
    "only the router": ("", "", INTERNET),
    "a VPN for all names": ("", "dns vpn0 192.168.77.1; domain vpn0 '~.'", BY_VPN),
    "a VPN for a wider domain": ("", "dns vpn0 192.168.77.1; domain vpn0 '~ORG'", BY_VPN),
    "a VPN for another domain": ("", "dns vpn0 192.168.77.1; domain vpn0 '~example.com'", INTERNET),
    "a VPN as the only default route": ("", "dns vpn0 192.168.77.1; default-route eth0 no", BY_VPN),
    "a VPN with the router's address": ("", f"dns vpn0 {ADDRESS}; domain vpn0 '~.'", BY_VPN),
    "a VPN with a link-local server": ("", "dns vpn0 fe80::1; domain vpn0 '~.'", BY_VPN),
    "a VPN beside a router with TLS": ("", "dns vpn0 192.168.77.1; domain vpn0 '~.'; dnsovertls eth0 yes", BY_VPN),
    "a global proxy": ("DNS=127.0.0.1:5335\nDomains=~.", "", BY_PROXY),
    "a global server on a link": ("DNS=fe80::1%vpn0\nDomains=~.", "", BY_VPN),
    "a link's proxy": ("", "dns vpn0 127.0.0.1:5335; domain vpn0 '~.'", BY_PROXY),
    "an unused link's proxy": (
        "Domains=~.",
        "dns vpn0 127.0.0.1:5335; default-route vpn0 no",
        INTERNET,
    ),
}
"""The lines for resolved.conf, the commands for `resolvectl`, and the address that the chosen server gives."""
_QUERY = dns.message.make_query(INTERNET_NAME, "A").to_wire(prepend_length=True)
ASK_BY_TCP = f"""python3 -c '
import socket
daemon = socket.create_connection(("::1", 51753), 20)
daemon.sendall(bytes.fromhex("{_QUERY.hex()}"))
size = int.from_bytes(daemon.recv(2, socket.MSG_WAITALL))
print(socket.inet_ntoa(daemon.recv(size, socket.MSG_WAITALL)[-4:]))'"""


def finds(machine: Machine, name: str, address: str) -> None:
    machine.eventually(f"getent ahostsv4 {name} | grep '^{address} '")


def test_with_resolved_the_same_server_is_asked(bed: Bed) -> None:
    (laptop,) = bed.boot("laptop", packages=["systemd-resolved", "dnsmasq-base"])
    install(laptop)
    form_mesh(laptop)
    laptop.run(f"{SERVERS}smeg-cli name add example.org laptop")
    assert "dnsUpstream" not in laptop.run("smeg-cli name accept example.org")
    for setup, (lines, commands, address) in SETUPS.items():
        laptop.write("/etc/systemd/resolved.conf.d/test.conf", f"[Resolve]\nCache=no\n{lines}\n")
        laptop.run("resolvectl revert vpn0; resolvectl revert eth0")
        laptop.run("systemctl reset-failed systemd-resolved; systemctl restart systemd-resolved")
        laptop.run("".join(f"resolvectl {each}\n" for each in commands.split("; ") if each))
        # With `--interface`, resolved asks only the daemon. The comment names the setup in a failure.
        laptop.eventually(f"resolvectl query -4 --interface=smeg-home {INTERNET_NAME} | grep -wF {address} # {setup}")
        answers = laptop.run(f"for _ in 1 2 3 4 5; do resolvectl query -4 --interface=smeg-home {INTERNET_NAME}; done")
        assert set(re.findall(r"198\.51\.100\.\d+", answers)) == {address}, setup
        assert laptop.run(ASK_BY_TCP).strip() == address, setup
        without_smegmesh = laptop.run(f"resolvectl revert smeg-home; resolvectl query -4 {INTERNET_NAME}")
        assert address in without_smegmesh.split(), setup


@pytest.mark.parametrize(
    ("resolver", "packages", "file", "forwarder"),
    [
        ("dnsmasq", ["dnsmasq"], "/etc/dnsmasq.d/mesh.conf", f"no-resolv\nserver={ADDRESS}\n"),
        (
            "unbound",
            ["unbound", "dns-root-data"],
            "/etc/unbound/unbound.conf.d/mesh.conf",
            f'forward-zone:\n  name: "."\n  forward-addr: {ADDRESS}\n',
        ),
    ],
    ids=["dnsmasq", "unbound"],
)
def test_with_a_resolver_of_its_own_a_host_is_told_of_the_key(bed: Bed, resolver, packages, file, forwarder) -> None:
    (server,) = bed.boot("server", packages=packages)
    install(server)
    form_mesh(server)
    server.write("/etc/resolv.conf", "nameserver 127.0.0.1\n")
    server.run("sed -i 's/^hostsFile.*/dnsAddress: \"::1\"/' /etc/smegmesh/node.yaml; smeg-cli reload")
    server.run("smeg-cli name add wiki.example.org server")
    assert "dnsUpstream" in server.attempt("smeg-cli name accept example.org").stdout
    assert "dnsUpstream" in server.run("smeg-cli status")

    recipe = blocks(f"{PAGE}#{resolver}", "ini")
    server.write(file, forwarder + "".join(recipe))
    server.run(f"systemctl restart {resolver}")
    server.run("echo 'dnsUpstream: 127.0.0.1' >>/etc/smegmesh/node.yaml; smeg-cli reload")
    server.eventually("! getent ahostsv4 loop.example.org && smeg-cli status | grep 'no usable answer came from'")

    server.run(f"sed -i 's/^dnsUpstream.*/dnsUpstream: {ADDRESS}/' /etc/smegmesh/node.yaml; smeg-cli reload")
    server.run(f"systemctl restart {resolver}")
    finds(server, INTERNET_NAME, INTERNET)
    server.run("getent hosts wiki.example.org; getent hosts server.home.smeg")
    assert "dnsUpstream" not in server.run("smeg-cli status")


def test_the_steps_that_install_resolved_keep_the_servers_across_a_reboot(bed: Bed) -> None:
    (web,) = bed.boot("web", packages=[trees.OFFERS_RESOLVED])
    web.run("printf '[DHCPv4]\\nUseDNS=no\\n' >>/etc/systemd/network/10-wire.network; networkctl reload")
    web.write("/etc/resolv.conf", f"search example.com example.org\nnameserver {ADDRESS} # the router\n")
    install(web)
    form_mesh(web)
    web.run("smeg-cli name add '*.web.home.smeg' web")
    web.eventually("smeg-cli status | grep 'follow the steps for systemd-resolved'")

    def finds_all() -> None:
        finds(web, INTERNET_NAME, INTERNET)
        finds(web, "www", INTERNET)
        web.eventually("getent hosts git.web.home.smeg && smeg-cli status")

    steps = 'sudo() { "$@"; }\n' + recipes(PAGE)["systemd-resolved"][-1]
    web.run(f"umask 077\n{steps}", seconds=120)
    finds_all()
    # Some readers paste the steps twice.
    web.run(steps, seconds=120)
    web.reboot()
    finds_all()


def test_a_host_keeps_its_fallback_servers_and_finds_members_too(bed: Bed, release: int) -> None:
    (web,) = bed.boot("web", packages=["systemd-resolved"])
    web.run("printf '[DHCPv4]\\nUseDNS=no\\n' >>/etc/systemd/network/10-wire.network; networkctl reload")
    web.write("/etc/systemd/resolved.conf.d/test.conf", f"[Resolve]\nCache=no\nFallbackDNS={ADDRESS}\n")
    web.run("systemctl restart systemd-resolved")
    web.eventually(f"! resolvectl dns eth0 | grep {ADDRESS}")
    install(web)
    form_mesh(web)
    web.run("smeg-cli name add wiki web")

    def finds_all(by_hosts_file: bool) -> None:
        negation = "" if by_hosts_file else "!"
        web.eventually(f"{negation} grep smeg-node /etc/hosts && {negation} smeg-cli status | grep FallbackDNS")
        web.eventually("getent hosts wiki.home.smeg && getent hosts wiki && smeg-cli name list | grep active")
        finds(web, INTERNET_NAME, INTERNET)
        web.run("smeg-cli status")

    finds_all(by_hosts_file=release == 12)
    web.run(f"resolvectl dns eth0 {ADDRESS}")
    finds_all(by_hosts_file=False)
    web.run("resolvectl revert eth0")
    finds_all(by_hosts_file=release == 12)
    # The next daemon removes the lines that are left.
    web.run(
        f"systemctl kill --signal=STOP smeg-node; resolvectl dns eth0 {ADDRESS}; systemctl kill --signal=KILL smeg-node"
    )
    finds_all(by_hosts_file=False)
