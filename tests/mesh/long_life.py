"""Years in the life of a mesh, drawn at random: machines come, go, stay off for months and lose their disks, admins
change, and the network is cut into two halves that both go on.

After each event, all members that are up have to agree on which members there are and which are up. Nobody's
certificate may run out.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from random import Random
from typing import Any

from scenarios.simulated.simulation import Host
from smeg.errors import LocalError
from tests.mesh.worlds import UntracedWorld

MESH = "demo"
DAY = 24 * 3600
MAX_HOSTS = 14
"""Machines in total."""
MAX_DAYS_OFF = 120
"""Days that a member may be off. Its certificate is not renewed meanwhile, but lasts for at least half a year more."""


class Life:
    def __init__(self, seed: int) -> None:
        self._random = Random(seed)
        self.world = UntracedWorld(seed, 3, heartbeat_interval=10.0, repair_interval=60.0)
        self.world.start()
        self.world.form(MESH)
        self.members = set(self.world.hosts)
        self.up = set(self.world.hosts)
        self.founder = self.world.hosts[0]
        self.admins = {self.founder}
        self.day = 0
        self.story: list[str] = []
        self._off: dict[Host, int] = {}
        """The hosts that are off, and for how many days."""
        self._sides: tuple[list[Host], list[Host]] | None = None
        """The two halves of the network, while it is cut."""
        self._here: list[Host] = []
        """The half in which the next event happens."""
        self._settle()

    def live(self, events: int) -> None:
        acts: list[Callable[[], None]] = [
            *[self._pass] * 6,
            *[self._switch_on] * 3,
            *[self._switch_off, self._join, self._add_admin, self._divide] * 2,
            *[self._join_together, self._leave, self._evict, self._evict_with_admitted, self._remove_admin],
            *[self._rotate, self._grant, self._restart, self._lose_database, self._live_without_admins],
        ]
        for _ in range(events):
            self._random.choice(acts)()
            self._settle()

    # Choice of hosts.

    def _pick(self, hosts: Iterable[Host]) -> Host | None:
        found = sorted(hosts, key=lambda host: host.number)
        return self._random.choice(found) if found else None

    def _admin(self) -> Host:
        found = self._pick(self.admins & self.up)
        assert found is not None, "one is always up"
        return found

    def _log(self, *words: object) -> None:
        self.story.append(" ".join(str(each.name if isinstance(each, Host) else each) for each in words))

    # Time and machines.

    def _pass(self) -> None:
        days = self._random.randint(1, 90)
        for host in sorted(self.members - self.up, key=lambda host: host.number):
            if self._off[host] + days > MAX_DAYS_OFF:
                self._start(host)
        self._settle()
        self._age(days)

    def _age(self, days: int) -> None:
        self._log(days, "days pass")
        self.day += days
        for host in self.world.hosts:
            host.runtime.wall_error += days * DAY
        for host in self._off:
            self._off[host] += days

    def _start(self, host: Host) -> None:
        self._log(host, "starts")
        host.start()
        self.up.add(host)
        self._off.pop(host, None)
        self.world.run(1.0)

    def _switch_on(self) -> None:
        if host := self._pick(set(self.world.hosts) - self.up):
            self._start(host)

    def _switch_off(self) -> None:
        last = self.admins & self.up if len(self.admins & self.up) == 1 else set()
        host = self._pick(self.up - last)
        if host is not None and len(self.up & self.members) > 1:
            self._log(host, "goes off")
            self._random.choice([host.crash, host.kill])()
            self.up.discard(host)
            self._off[host] = 0

    def _live_without_admins(self) -> None:
        """No certificate is renewed for more than a year."""
        for host in sorted(self.members - self.up, key=lambda host: host.number):
            self._start(host)
        self._settle()
        admins = sorted(self.admins, key=lambda host: host.number)
        if len(self.members) < len(admins) + 2:
            return
        self._log("all admins go off:", *admins)
        for host in admins:
            host.kill()
        for _ in range(self._random.randint(7, 12)):
            self._age(60)
            self.world.run(150.0)
            if self._random.random() < 0.5 and (other := self._pick(self.members - self.admins)):
                other.kill()
                self._start(other)
        for host in admins:
            self._start(host)

    def _restart(self) -> None:
        if host := self._pick(self.up):
            host.kill()
            self._start(host)

    def _lose_database(self) -> None:
        """The host keeps its keys and what it knows of its meshes, which are in other files."""
        host = self._pick(self.up & self.members)
        if host is not None and len(self.up & self.members) > 2:
            self._log(host, "loses its database")
            host.kill()
            host.disk.corrupt()
            self._start(host)

    # Members.

    def _new_machine(self) -> Host:
        host = self.world.make_host(len(self.world.hosts) + 1)
        host.runtime.wall_error = self.founder.runtime.wall_error
        self.world.hosts.append(host)
        if self._sides is not None:
            self._here.append(host)
            self._cut()
        self._start(host)
        return host

    def _join(self) -> None:
        outside = self._pick(self.up - self.members)
        if len(self.world.hosts) < MAX_HOSTS and (outside is None or self._random.random() < 0.4):
            outside = self._new_machine()
        if outside is not None:
            self._let_in(outside, self._admin().ask("invite", mesh=MESH)["token"])

    def _join_together(self) -> None:
        token = self._admin().ask("invite", mesh=MESH, uses=3)["token"]
        for _ in range(min(self._random.randint(1, 3), MAX_HOSTS - len(self.world.hosts))):
            self._let_in(self._new_machine(), token)

    def _let_in(self, host: Host, token: str) -> None:
        self._log(host, "joins")
        if _is_in(host):
            # The host is no longer a member, and knows it.
            host.ask("leave-mesh", mesh=MESH)
        host.ask("join-mesh", token=token)
        self.members.add(host)

    def _leave(self) -> None:
        host = self._pick(self.members & self.up - self.admins)
        if host is not None and len(self.members) > 2:
            self._log(host, "leaves")
            host.ask("leave-mesh", mesh=MESH)
            self.members.discard(host)

    def _evict(self, by: Host | None = None, with_admitted: bool = False) -> None:
        by = by or self._admin()
        host = self._pick(self.members - {by} - (self.admins if with_admitted or self._sides else set()))
        if host is not None and len(self.members) > 3:
            self._log(by, "evicts", host, "with the members that it admitted" if with_admitted else "")
            self._gone(host, by.ask("evict", mesh=MESH, node=host.name, with_guests=with_admitted))

    def _gone(self, host: Host, answer: Mapping[str, Any]) -> None:
        names = {host.name, *(row["name"] for row in answer["guests"] if not row["stays"])}
        gone = {member for member in self.members if member.name in names}
        self.members -= gone
        self.admins -= gone

    def _evict_with_admitted(self) -> None:
        self._evict(with_admitted=True)

    def _rotate(self) -> None:
        """A rotation takes effect only when an admin is up. So the former key may still be in use at the next
        attempt."""
        if host := self._pick(self.members & self.up):
            self._log(host, "rotates its key")
            with refused("key-changing", *(["no-admin-up"] if self._sides else [])):
                host.ask("rotate-key", mesh=MESH)

    def _grant(self, by: Host | None = None) -> None:
        by, host = by or self._admin(), self._pick(self.members)
        assert host is not None
        self._log(by, "changes", host)
        by.ask("grant", mesh=MESH, node=host.name, exit=self._random.random() < 0.5)

    # Admins. Only the founder has the root key.

    def _add_admin(self) -> None:
        host = self._pick(self.members - self.admins)
        if host is not None and self.founder in self.admins & self.up:
            self._log(host, "becomes an admin")
            self.founder.ask("admin-add", mesh=MESH, node=host.name)
            self.admins.add(host)

    def _remove_admin(self) -> None:
        by = self._admin()
        if host := self._pick(self.admins - {by, self.founder}):
            self._log(by, "removes the admin", host)
            by.ask("admin-remove", mesh=MESH, node=host.name)
            self.admins.discard(host)

    # Two halves.

    def _cut(self) -> None:
        assert self._sides is not None
        off = set(self.world.hosts) - {host for side in self._sides for host in side}
        one, other = ([host.station.curve for host in side] for side in self._sides)
        self.world.network.partition([*one, *(host.station.curve for host in off)], other)

    def _divide(self) -> None:
        """Only one admin evicts members and changes their rights. If two admins evicted each other, only one of them
        would be right."""
        everybody = sorted(self.up, key=lambda host: host.number)
        if len(everybody) < 3:
            return
        self._random.shuffle(everybody)
        middle = self._random.randint(1, len(everybody) - 1)
        self._sides = everybody[:middle], everybody[middle:]
        self._log("apart:", *self._sides[0])
        self._cut()
        evicting_admin = self._admin()
        for _ in range(self._random.randint(1, 4)):
            self.world.run(self._random.choice([5.0, 200.0]))
            self._here = self._random.choice(self._sides)
            self.up = set(self._here)
            self._happen(evicting_admin)
            self.up = {host for side in self._sides for host in side}
            if self._random.random() < 0.5:
                self._age(self._random.randint(1, 20))
        self._sides = None
        self._log("together")
        self.world.network.heal()

    def _happen(self, evicting_admin: Host) -> None:
        """Let something happen in one half, as if there were no other."""
        acts: list[Callable[[], None]] = [self._rotate]
        acts += [self._join] * 2 if self.up & self.admins else []
        acts += (
            [lambda: self._evict(evicting_admin), lambda: self._grant(evicting_admin)]
            if evicting_admin in self.up
            else []
        )
        # This half may not know what the other one knows.
        with refused("unknown-node"):
            self._random.choice(acts)()

    # Conditions that have to hold.

    def _settle(self) -> None:
        for _ in range(100):
            self.world.run(25.0)
            if not (wrong := list(self._wrong())):
                return
        raise AssertionError("\n".join([*self.story[-20:], *wrong]))

    def _wrong(self) -> Iterable[str]:
        states = {host.name: host in self.up for host in self.members}
        for host in self.members & self.up:
            rows = host.dashboard.members(MESH)["members"] if _is_in(host) else []
            seen = {row["name"]: row["state"] == "alive" for row in rows}
            if seen != states:
                yield f"{host.name} sees {seen} and not {states}"
            now = host.runtime.wall()
            late = [row["name"] for row in rows if states.get(row["name"]) and row["expires"] - now < 170 * DAY]
            if late:
                yield f"{host.name} sees that the certificates of {late} were not renewed"
        for host in self.up - self.members:
            # An evicted host leaves the mesh. If its certificate ran out before it learned of the eviction, it reports
            # that instead.
            problems = {problem["code"] for problem in host.dashboard.status(None, 0.0)["problems"]}
            if _is_in(host) and not problems & {"membership-expired", "membership-orphaned"}:
                yield f"{host.name} does not know that it is out"


@contextmanager
def refused(*codes: str) -> Iterator[None]:
    """Ignore refusals with these codes, because the operation may not be possible just now."""
    try:
        yield
    except LocalError as error:
        if error.problem.code not in codes:
            raise


def _is_in(host: Host) -> bool:
    return any(mesh["name"] == MESH for mesh in host.dashboard.list_meshes()["meshes"])
