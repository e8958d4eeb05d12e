"""Finds the member to which a name leads."""

from scenarios.simulated.simulation import Host
from smeg.dns.index import MeshNames


def led_to(seen_by: Host, name: str) -> set[str]:
    """The hosts to which a name leads, as seen by one host."""
    view = seen_by.dashboard.find("demo")
    names = MeshNames()
    names.set_members(view.table)
    names.set_pruned(view.pruned)
    hosts = {host.key: host.name for host in seen_by.world.hosts}
    return {hosts[key] for key in names.members_named(name)}
