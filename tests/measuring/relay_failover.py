"""Powers off the relay of a simulated client, and measures how long the client stays unreachable."""

from collections.abc import Iterator
from statistics import median

from scenarios.script.model import Group, Script
from scenarios.simulated.testbed import SimulatedTestbed
from tests.paths.random_networks import Nobody
from tests.paths.talking import STEP, talk

DELAY = 0.025
"""Each end adds this to each direction, so a round trip takes 100 ms longer."""
SETTLED_AFTER = 85
GIVE_UP_AFTER = 40


def three_regions(size: int, seed: int, equally_far: bool = False) -> SimulatedTestbed:
    """Each region has two peers and `size` clients. With `equally_far`, neighbours are as distant as the others."""
    groups: list[Group] = []
    for region in "abc":
        place = {"latency": DELAY} if equally_far else {"region": region, "distance": DELAY}
        groups += Group(f"{region}p", 2, **place), Group(f"{region}c", size, "client", True, "random", **place)
    nodes = 3 * (2 + size)
    script = Script("regions", "", nodes, tuple(groups), {"demo": tuple(group.name for group in groups)})
    stage = SimulatedTestbed(script, nodes, seed)
    stage.set_up(Nobody())
    return stage


def fail_over(stage: SimulatedTestbed) -> tuple[float, bool]:
    """The seconds until a client and all others reach each other again, and whether its relay was a monitor.
    This prefers a client whose relay is no monitor."""
    stage.run(SETTLED_AFTER)
    names = {host.key: name for name, host in stage.hosts.items()}
    (view,) = stage.hosts["bp-1"].mesh_views.values()
    relays = {key: view.members[key].record.via[0] for key in view.members.clients}
    is_monitor, client = min((relay in view.members.rings.upstream(key), key) for key, relay in relays.items())
    others = [name for key, name in names.items() if key not in (client, relays[client])]
    pairs = [pair for other in others for pair in ((other, names[client]), (names[client], other))]
    assert talk(stage, pairs, 8) == []
    stage.hosts[names[relays[client]]].lose_power()
    failed_at = stage.now
    while talk(stage, pairs, STEP):
        if stage.now > failed_at + GIVE_UP_AFTER:
            raise TimeoutError(f"no failover within {GIVE_UP_AFTER} s")
    return stage.now - failed_at, is_monitor


def measure(seeds: int) -> Iterator[tuple[str, str]]:
    for figure, equally_far in (("all hosts equally far", True), ("three regions", False)):
        runs = [fail_over(three_regions(2, seed, equally_far)) for seed in range(1, seeds + 1)]
        seconds, monitors = [each for each, _ in runs], sum(is_monitor for _, is_monitor in runs)
        yield figure, f"median {median(seconds):.1f} s, longest {max(seconds):.1f} s; {monitors} relays were monitors"
