"""Gives a host DNS servers of its own."""

from scenarios.real.hosts import Host

DNSMASQ = "dnsmasq --no-daemon --conf-file=/dev/null --user=root --pid-file= --no-resolv --no-hosts"


def sh(host: Host, script: str) -> None:
    host.run(["sh", "-ec", script])


def set_resolvers(host: Host, *servers: str) -> None:
    (host.folder / "resolv.conf").write_text("".join(f"nameserver {server}\n" for server in servers))


def own_resolvers(host: Host, *servers: str) -> None:
    """Give a host a resolv.conf of its own."""
    set_resolvers(host, *servers)
    sh(host, "mount --bind resolv.conf /etc/resolv.conf")
