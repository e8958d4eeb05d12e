"""Writes a hosts file in the mount namespace of a host, where the test has made the write fail."""

from ipaddress import IPv6Address

from actors.dns.edges.hosts_file import HostsFile
from smeg.errors import LocalError, Problem


def write_problem(path: str, members: int) -> Problem | None:
    try:
        HostsFile(path).write([(f"m{i}", "home", (IPv6Address(i),)) for i in range(members)], {})
    except LocalError as error:
        return error.problem
    return None
