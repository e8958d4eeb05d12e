"""Upgrades the last peer of a simulated mesh, and rolls it back. Each time, most clients get other monitors."""

from collections.abc import Iterator

from scenarios.script.model import Group, Script
from scenarios.script.values import Share
from scenarios.simulated.testbed import SimulatedTestbed
from smeg.documents.keys import NodeKey
from smeg.gossip_versions import VERSION, Since
from tests.paths.random_networks import Nobody

PEERS = 10


def switches(
    clients: int, metered: int, seconds: int, processor: float = 1.0, peers: int = PEERS
) -> Iterator[tuple[set[NodeKey], int]]:
    """For the rollback and the upgrade: the hosts that anybody has pruned, and the seconds until all had switched."""
    groups = Group("peers", peers, processor=Share(processor)), Group("clients", clients, "client", nat=True)
    script = Script("switch", "", peers + clients, groups, {"demo": ("peers", "clients")})
    stage = SimulatedTestbed(script, peers + clients, 1)
    stage.set_up(Nobody())

    def restart(name: str, **settings: object) -> None:
        host = stage.hosts[name]
        host.kill_daemon()
        host.arguments = {**host.arguments, **settings}
        host.start_daemon()

    for number in range(1, metered + 1):
        restart(f"clients-{number}", role="metered")
    stage.run(10)
    for version in (Since.BALANCED_MONITORS - 1, VERSION):
        restart("peers-2", protocol=version)
        pruned, switched_after = set[NodeKey](), 1
        for second in range(1, seconds + 1):
            stage.run(1)
            views = [view for host in stage.hosts.values() for view in host.mesh_views.values()]
            pruned.update(*(view.pruned for view in views))
            if any(bool(view.members.rings.balanced) != (version == VERSION) for view in views):
                switched_after = second + 1
        yield pruned, switched_after


def measure(clients: int, seconds: int) -> Iterator[tuple[str, str]]:
    for step, (pruned, after) in zip(("rollback", "upgrade"), switches(clients, 10, seconds), strict=True):
        yield step, f"all have switched within {after} s; {len(pruned)} pruned"
