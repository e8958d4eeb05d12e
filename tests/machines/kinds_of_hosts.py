"""Hosts that look up names in different ways: how each is before smegmesh comes, and what the manual adds to it."""

import json
import re
import shlex
from typing import NamedTuple

from tests.helpers.pasting import blocks, section
from tests.machines.bed import Bed, switch_on
from tests.machines.dns_servers import DnsServer
from tests.machines.images import DOCKER
from tests.machines.machine import Machine
from tests.machines.user import install, invitation, ping

DNS_PAGE, CONTAINER_GUIDE = "docs/guides/dns.md", "docs/guides/dns.md#Docker containers"
CONFIGURATION = "/etc/smegmesh/node.yaml"
ACCEPTED = ("example.org", "office.lan")


class Town(NamedTuple):
    bed: Bed
    gate: Machine
    """The admin, and the peer of the phone. It shares the office, and asks `provider`."""
    lan: DnsServer
    """The server of the network in which the hosts are. The network's search domain is `lan`."""
    provider: DnsServer


class Host:
    """A member with only `/etc/resolv.conf`. The other kinds of hosts differ from it."""

    name = "plain"
    packages: tuple[str, ...] = ()

    def __init__(self, town: Town) -> None:
        self.town = town
        self.machine = town.bed.add(self.name, packages=self.packages)
        self.member = self.machine
        """The machine whose `status` explains the names."""
        self.servers = [town.lan, town.provider]
        """The servers that the host can reach."""
        self.usual_server = town.lan
        self.clients = [self.machine.address]
        """The addresses from which the host's queries come."""

    def boot(self) -> None:
        self.machine.write("/etc/resolv.conf", f"nameserver {self.town.lan.address}\nsearch lan\n")
        switch_on(self.machine)

    def join(self) -> None:
        install(self.machine)
        self.machine.run(invitation(self.town.gate))
        self.machine.eventually(ping(self.town.gate))
        for domain in ACCEPTED:
            self.machine.run(f"smeg-cli name accept {domain}")
        self.follow_manual()

    def follow_manual(self) -> None:
        """Do what the manual asks of this kind of host, beyond `up` and `name accept`."""

    def run_as_program(self, script: str) -> str:
        return self.machine.run(script)


class Resolved(Host):
    name = "resolved"
    packages = ("systemd-resolved",)
    search_domain = "lan"

    def boot(self) -> None:
        settings = f"[Network]\nDNS={self.town.lan.address}\nDomains={self.search_domain}\n[DHCPv4]\nUseDNS=no\n"
        self.machine.write("/etc/systemd/network/10-wire.network.d/dns.conf", settings)
        switch_on(self.machine)


class ResolvedBesideVpn(Resolved):
    """The VPN's client has told systemd-resolved to send all queries to the VPN's server."""

    name = "traveller"

    def boot(self) -> None:
        super().boot()
        self.usual_server = DnsServer(self.town.bed.router, "vpn", "192.168.77.77", behind=self.machine)
        self.servers.append(self.usual_server)
        self.clients.append("192.168.77.2")
        self.machine.run("""
ip address add 192.168.77.2/24 dev vpn
ip link set vpn up
resolvectl dns vpn 192.168.77.77
resolvectl domain vpn '~.'
""")


class OwnResolver(Host):
    """Debian's package of a resolver runs on the host, and passes queries on to the provider."""

    folder: str
    own_settings: str

    def boot(self) -> None:
        self.usual_server = self.town.provider
        self.machine.write(f"{self.folder}/own.conf", self.own_settings.format(provider=self.usual_server.address))
        self.machine.write("/etc/resolv.conf", "nameserver 127.0.0.1\nsearch lan\n")
        switch_on(self.machine)

    def follow_manual(self) -> None:
        machine, recipe = self.machine, section(DNS_PAGE, self.name)
        keys = f'dnsAddress: "::1"\ndnsUpstream: [{self.usual_server.address}]\n'
        machine.run(f"cat >>{CONFIGURATION}; smeg-cli reload", stdin=keys.encode())
        of_mesh, of_domain = re.findall(r"^```ini\n(.*?)^```", recipe, re.MULTILINE | re.DOTALL)
        status = machine.eventually("cd /root; smeg-cli --json status >status; grep -q in-addr status; cat status")
        for ending in (".ip6.arpa", ".in-addr.arpa"):
            (zone,) = [each for each in json.loads(status)["names"]["zones"] if each.endswith(ending)]
            of_mesh = re.sub(f"[0-9a-f.]+{ending}", zone, of_mesh)
        of_domains = "".join(of_domain.replace("example.org", each) for each in ACCEPTED)
        machine.write(f"{self.folder}/smegmesh.conf", of_mesh + of_domains)
        machine.run(f"systemctl restart {self.name}")

    def give_up_hosts_file(self) -> None:
        self.machine.run(f"sed -i /^hostsFile/d {CONFIGURATION}; smeg-cli reload")
        self.machine.eventually("! grep home.smeg /etc/hosts")
        self.machine.run(f"systemctl restart {self.name}")


class Dnsmasq(OwnResolver):
    """It serves the local network too, as Debian sets it up."""

    name = "dnsmasq"
    packages = ("dnsmasq",)
    folder = "/etc/dnsmasq.d"
    own_settings = "no-resolv\nserver={provider}\n"


class Unbound(OwnResolver):
    """It validates, as Debian sets it up. The bed has no signed root, so the provider's names are exceptions."""

    name = "unbound"
    packages = ("unbound", "dns-root-data")
    folder = "/etc/unbound/unbound.conf.d"
    own_settings = """server:
  domain-insecure: "www.example.org"
  domain-insecure: "example.net"
  domain-insecure: "lan"
forward-zone:
  name: "."
  forward-addr: {provider}
"""


class Container(Host):
    """A container of Docker on a member. Its image has the machine's own `getent` and shell."""

    name = "docker"
    packages = ("docker.io",)

    def __init__(self, town: Town) -> None:
        if town.bed.release > 12:
            self.packages = DOCKER
        super().__init__(town)

    def boot(self) -> None:
        super().boot()
        self.machine.run("""
programs='/usr/bin/getent /bin/sh'
libraries=$(ldd $programs | grep -o '/[^ ]*[.]so[^ ]*' | sort -u)
tar --create --dereference $programs $libraries | docker import - small
""")

    def follow_manual(self) -> None:
        self.machine.run(blocks(CONTAINER_GUIDE, "sh")[0].replace("sudo ", ""))
        self.machine.write("/etc/docker/daemon.json", blocks(CONTAINER_GUIDE, "json")[0])
        self.machine.run("systemctl restart docker")

    def run_as_program(self, script: str) -> str:
        return self.machine.run(f"docker run --rm small /bin/sh -c {shlex.quote(script)}")


class Phone(Resolved):
    """`wg-quick` stands in for the app. Without a search domain, it sends all queries to the peer, as the apps do."""

    name = "phone"
    packages = ("curl", "procps", "systemd-resolved", "wireguard-tools")
    search_domain = ""

    def join(self) -> None:
        self.member = gate = self.town.gate
        self.usual_server = self.town.provider
        self.clients.append(gate.address)
        made = json.loads(gate.run("smeg-cli --json device add phone 2>/dev/null"))
        self.machine.write("/etc/wireguard/wg0.conf", made["configuration"])
        self.machine.run("systemctl start wg-quick@wg0")
