"""Measures the traffic and the stored size of a simulated mesh whose members are each extended every day.

The admin, a second peer and one client run. The other members are offline clients. Each replica stores the same
documents, and a peer sends each of its online clients what it sends to this one.
"""

from collections.abc import Iterator

from scenarios.simulated.population import populate
from scenarios.simulated.simulation import World
from smeg.documents.presence_reports import DAY


def measure(size: int, days: int = 30) -> Iterator[tuple[str, str]]:
    world = World(1, size + 1)
    world.runtime.tracing = False
    admin, _peer, client = running = world.hosts[:3]
    populate(world, world.hosts, clients=world.hosts[2:])
    for host in running:
        host.start()
    world.run(120)
    for day in range(1, days + 1):
        before = sum(host.station.volume for host in running)
        for host in world.hosts[1:]:
            admin.ask("grant", mesh="demo", node=host.name, lasts=2 * DAY)
        world.run(5)
        traffic = (sum(host.station.volume for host in running) - before) / (len(running) - 1)
        for host in running:
            host.runtime.wall_error += DAY
        members = client.dashboard.find("demo").table.values()
        assert sum((each.restriction.ends or 0) > client.runtime.wall() for each in members) == size
        if day in (1, 2, 3, days // 2, days):
            stored = [raw for raw in client.disk.load().meshes[0].documents if b'"setting":"limit:' in raw]
            storage = f"{len(stored)} stored limits of {sum(map(len, stored)) / 1000:.0f} kB in all"
            yield f"{size} members, day {day}", f"{traffic / 1000:.0f} kB of gossip for each receiver, {storage}"
