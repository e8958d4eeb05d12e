"""A public DNS server at a made-up address, and the two ways in which a phone resolves a name."""

import sys
from pathlib import Path

import trustme

from scenarios.real.hosts import Host, World
from tests.daemons import dns_over_tls
from tests.daemons.host_resolvers import sh
from tests.daemons.phones import Phone
from tests.helpers.nodes import wait_for_value

PUBLIC_DNS = "203.0.113.53"
SITE_NAME, SITE = "www.example.org", "203.0.113.80"
_PROGRAM = (sys.executable, "-P", str(Path(dns_over_tls.__file__)))


def start_public_dns(world: World, *clients: Host) -> None:
    """Start the server on a new host, and give these hosts a route to it. It knows only `SITE_NAME`."""
    host = world.host("resolver")
    sh(host, f"ip address add {PUBLIC_DNS}/32 dev eth0")
    trustme.CA().issue_cert(PUBLIC_DNS).private_key_and_cert_chain_pem.write_to_path(host.folder / "tls.pem")
    host.start([*_PROGRAM, "serve", PUBLIC_DNS, "tls.pem", SITE_NAME, SITE])
    for client in clients:
        sh(client, f"ip route add {PUBLIC_DNS} via {host.address(4)}")
    wait_for_value("TLS", lambda: len(host.run(["ss", "-Hltn", "sport", "853"]).stdout.splitlines()), 1, 30)


def linux_finds(phone: Phone, name: str) -> str:
    """The IPv4 address that the C library finds, or an empty text."""
    return phone.host.run(["getent", "ahostsv4", name], check=False).stdout.partition(" ")[0]


def android_finds(phone: Phone, name: str) -> str:
    """The IPv4 address that Android would find at the DNS servers that wg-quick has set, or an empty text."""
    lines = phone.host.run(["cat", "/etc/resolv.conf"]).stdout.splitlines()
    servers = [line.split()[1] for line in lines if line.startswith("nameserver")]
    return phone.host.run([*_PROGRAM, "resolve", name, *servers]).stdout.strip()
