"""How much hosts send and do in the simulator: while nothing happens, for a join, and for a death."""

from collections import Counter
from collections.abc import Callable

import pytest

from scenarios.simulated.simulation import Host, World
from smeg.messages import DocumentsLearned, FactsChanged, InterfaceApplied, MembersChanged, Received, Request, Tick
from smeg.wire.payloads import PayloadKind
from tests.budgets.judging import check
from tests.helpers.variations import long_cases

SEED = 1
HEADROOM = 0.05
"""Any change of the code may change the random choices of a run, and with them the counts."""
HOUR = 3600
SETTLING_SECONDS = 20
"""The work of the start is over after this time."""
NEWS_SECONDS = 10
"""All hosts know of a join or a death after this time."""


def settled_mesh(size: int) -> World:
    """A mesh with the default configuration. The last third of the hosts are clients."""
    world = World(SEED, size)
    world.runtime.tracing = False
    clients = world.hosts[-(size // 3) :]
    for host in world.hosts:
        host.start(role="client" if host in clients else "peer")
    world.run(1)
    world.form()
    world.run(SETTLING_SECONDS)
    return world


def idle_hour(world: World, hosts: list[Host]) -> dict[str, dict[str, Counter[str]]]:
    """For each of these hosts: the messages and bytes that it sends by their kind, and its timers by their actor."""
    counts = {host.name: {"messages": Counter(), "bytes": Counter(), "timers": Counter()} for host in hosts}
    stations = {host.name: host.station for host in hosts}
    volumes = {name: station.volume for name, station in stations.items()}

    def count_message(sender: str, receiver: str, payload: bytes) -> None:
        if sender in counts:
            kind, volume = PayloadKind(payload[:1]).name, stations[sender].volume
            counts[sender]["messages"][kind] += 1
            counts[sender]["bytes"][kind] += volume - volumes[sender]
            volumes[sender] = volume

    def count_timer(host: str, actor: str, message: object) -> None:
        if host in counts and isinstance(message, Tick):
            counts[host]["timers"][actor.partition("@")[0]] += 1

    world.network.recorder, world.runtime.recorder = count_message, count_timer
    world.run(HOUR)
    return counts


def deliveries(world: World, hosts: list[Host], event: Callable[[], object]) -> Counter[str]:
    """The messages that the actors of these hosts get after an event, by their kind. Wake-ups and heartbeats do not
    count, because they also come without an event. The smaller idle traffic, such as refreshes, does count."""
    names, counts = {host.name for host in hosts}, Counter()

    def count(host: str, actor: str, message: object) -> None:
        kind = PayloadKind(message.payload[:1]).name if isinstance(message, Received) else type(message).__name__
        if host in names and kind not in ("Tick", "BEAT", "HeartbeatsReceived", "Readable"):
            counts[kind] += 1

    world.runtime.recorder = count
    event()
    world.run(NEWS_SECONDS)
    return counts


@pytest.mark.slow
@pytest.mark.parametrize("size", [3, *long_cases(9)])
def test_an_idle_hour(size: int) -> None:
    world = settled_mesh(size)
    roles = {"peer": world.hosts[1], "client": world.hosts[-1]}
    counts = idle_hour(world, list(roles.values()))
    assert set(roles["client"].members("demo").values()) == {"alive"}
    for_budgets = {
        f"{what}-of-idle-{role}-among-{size}": parts
        for role, host in roles.items()
        for what, parts in counts[host.name].items()
    }
    check(for_budgets, HEADROOM)


@pytest.mark.slow_variations
@pytest.mark.parametrize("size", [6, 18])
def test_a_join_and_a_death(size: int) -> None:
    world = settled_mesh(size)
    newcomer, dying = world.make_host(size + 1), world.hosts[1]
    others = [host for host in world.hosts if host is not dying]
    newcomer.start()
    token = world.hosts[0].ask("invite", mesh="demo")["token"]
    world.run(1)
    join = deliveries(world, world.hosts, lambda: newcomer.ask("join-mesh", token=token))
    assert {host.members("demo")[newcomer.name] for host in world.hosts} == {"alive"}
    death = deliveries(world, others, dying.crash)
    assert {host.members("demo")[dying.name] for host in others} == {"pruned"}
    check({f"deliveries-for-join-among-{size}": join, f"deliveries-for-death-among-{size}": death}, HEADROOM)


def deliveries_for_joins(count: int, gap: float) -> dict[str, int]:
    """What it takes a peer and a client to handle the documents and snapshots of joins that are `gap` seconds apart."""
    world = settled_mesh(6)
    roles = {world.hosts[1].name: "peer", world.hosts[-1].name: "client"}
    newcomers = [world.make_host(7 + number) for number in range(count)]
    for newcomer in newcomers:
        newcomer.start(role="client")
    token = world.hosts[0].ask("invite", mesh="demo", uses=count)["token"]
    world.run(1)
    counts = Counter()

    def record(host: str, actor: str, message: object) -> None:
        if host in roles and isinstance(message, MembersChanged | InterfaceApplied | DocumentsLearned | FactsChanged):
            counts[roles[host]] += 1

    world.runtime.recorder = record
    for newcomer in newcomers:
        newcomer.console.tell(Request(1, "join-mesh", {"token": token}))
        world.run(gap)
    world.run(NEWS_SECONDS)
    assert {len(host.members("demo")) for host in world.hosts} == {6 + count}
    return counts


@pytest.mark.slow
def test_twenty_joins_in_a_burst_cost_little_more_than_five_single_joins() -> None:
    singles, burst = deliveries_for_joins(5, gap=3.0), deliveries_for_joins(20, gap=0.1)
    assert burst["client"] <= 1.5 * singles["client"]
    assert burst["peer"] <= 1.5 * singles["peer"]
