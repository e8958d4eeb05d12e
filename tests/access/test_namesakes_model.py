"""Machines and people are renamed, evicted, reinstalled and replaced by namesakes, while a script applies the same
rules again and again. Nobody gains access that no command has named."""

import json
from dataclasses import dataclass
from random import Random

import pytest

from tests.access.company import Company

pytestmark = pytest.mark.slow

PORTS = {"nas": 1001, "debian": 1002, "user:alex": 1003, "user:bo": 1004}
RULES = json.dumps({"allow": [{"from": name, "to": "host1", "ports": port} for name, port in PORTS.items()]})
HOSTS = 7


@dataclass(eq=False)
class Machine:
    name: str
    person: tuple[str, int] | None
    """Her name, and how many people with that name were evicted before her."""
    address: str
    host: object = None
    """None for a device."""


class Office:
    def __init__(self, seed):
        self.random = Random(seed)
        self.world = Company(hosts=HOSTS, seed=seed)
        self.admin, *self.unused = self.world.hosts
        self.machines = []
        self.evicted_people = {"alex": 0, "bo": 0}
        self.steps = []
        for name in ("nas", "debian"):
            self.add(name, "alex" if name == "nas" else None)
        self.holders = {name: self.called(name) for name in PORTS}
        self.apply()

    def run(self, *argv, input=None):
        self.steps.append(" ".join(argv))
        return self.admin.does(*argv, input=input)

    def called(self, name):
        if name.startswith("user:"):
            return name[5:], self.evicted_people[name[5:]]
        return next((each for each in self.machines if each.name == name), None)

    def free_name(self):
        free = [name for name in ("nas", "debian") if not self.called(name)]
        return self.random.choice(free or [f"pc{len(self.steps)}"])

    def add(self, name=None, owner=None):
        name = name or self.free_name()
        options = ("--owner", owner) if owner else ()
        person = self.called(f"user:{owner}") if owner else None
        if self.unused and self.random.random() < 0.7:
            host = self.unused.pop()
            host.reset(name)
            host.join(self.run("invite", *options)["token"])
            self.machines.append(Machine(name, person, str(host.view.address), host))
        else:
            added = self.run("device", "add", name, "--public-key", self.admin.new_key(), *options)
            self.machines.append(Machine(name, person, added["address"]))

    def add_any(self):
        self.add(owner=self.random.choice(["alex", "bo", None]))

    def rename(self):
        if members := [each for each in self.machines if each.host]:
            machine = self.random.choice(members)
            machine.name = self.free_name()
            self.steps.append(f"rename {machine.name}")
            machine.host.rename(machine.name)

    def evict(self):
        if self.machines:
            machine = self.machines.pop(self.random.randrange(len(self.machines)))
            self.run("evict", machine.name, "--yes")

    def reinstall(self):
        self.evict()
        self.add_any()

    def evict_owner(self):
        if people := sorted({each.person for each in self.machines if each.person}):
            person = self.random.choice(people)
            self.run("evict-owner", person[0], "--yes")
            self.machines = [each for each in self.machines if each.person != person]
            self.evicted_people[person[0]] += 1
            self.add(owner=person[0])

    def apply(self, *options):
        self.run("rules", "apply", "-", "--yes", *options, input=RULES)

    def rebind(self):
        name = self.random.choice(list(PORTS))
        if holder := self.called(name):
            self.apply("--rebind", name)
            self.holders[name] = holder

    def check(self):
        for machine in self.machines:
            named = {PORTS[name] for name, holder in self.holders.items() if holder in (machine, machine.person)}
            assert self.admin.open_ports(machine.address, PORTS.values()) == named, (machine.name, self.steps)


@pytest.mark.parametrize("seed", [1, 2, *(pytest.param(each, marks=pytest.mark.long) for each in range(3, 31))])
def test_nobody_gains_access_that_no_command_has_named(seed):
    office = Office(seed)
    actions = office.add_any, office.rename, office.evict, office.reinstall, office.evict_owner, office.rebind
    for _ in range(10):
        office.random.choice(actions)()
        office.apply()
        office.check()
