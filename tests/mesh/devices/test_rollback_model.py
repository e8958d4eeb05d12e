"""After random device commands, partitions, restores and rollbacks of a peer, each device has its last change that the
peer's disk or a member that has answered had stored."""

from dataclasses import dataclass
from random import Random

import pytest

from smeg.documents.keys import wireguard_text
from smeg.util.replacing import replace
from tests.access.company import Company

pytestmark = pytest.mark.slow
NAMES = ("phone", "tablet", "mac", "pc")
ENABLED, DISABLED, REMOVED = "enabled", "disabled", "removed"


@dataclass(frozen=True)
class Change:
    key: bytes
    name: str
    state: str
    can_be_disabled: bool


def state_of(device):
    return DISABLED if device.details and device.details.disabled else ENABLED


class Run:
    """A change is known by its index in `changes`. `known` has those that a host has stored for certain."""

    def __init__(self, seed):
        self.random = Random(seed)
        self.world = Company(3)
        admin, self.peer, other = self.world.hosts
        self.members = [admin, other]
        for host in (self.peer, other):
            self.world.hire(host)
        self.changes = []
        self.known = {host: set() for host in self.world.hosts}
        self.stopped = set()
        self.snapshots = []
        self.restores = 0

    @property
    def devices(self):
        return self.peer.disk.load().meshes[0].devices

    def note(self, key, name, state, can_be_disabled=True):
        print("   ", len(self.changes), key.hex()[:8], name, state)
        self.known[self.peer].add(len(self.changes))
        self.changes.append(Change(key, name, state, can_be_disabled))

    def add(self):
        free = sorted(set(NAMES) - {each.name for each in self.devices})
        unused = sorted({each.key for each in self.changes} - {each.wireguard for each in self.devices})
        if free:
            name = self.random.choice(free)
            key = self.random.choice(unused) if unused and self.random.random() < 0.3 else self.random.randbytes(32)
            command = self.random.choices(("add-device", "add-static"), (4, 1))[0]
            self.peer.do(command, name=name, wireguard=wireguard_text(key))
            self.note(key, name, ENABLED, can_be_disabled=command == "add-device")

    def pick(self, devices):
        return self.random.sample(devices, min(1, len(devices)))

    def remove(self):
        for device in self.pick(self.devices):
            self.peer.do("delete-static", name=device.name)
            self.note(device.wireguard, device.name, REMOVED)

    def renew(self):
        for device in self.pick(self.devices):
            key = self.random.randbytes(32)
            self.peer.do("renew-device", name=device.name, wireguard=wireguard_text(key))
            self.note(device.wireguard, device.name, REMOVED)
            self.note(key, device.name, state_of(device))

    def disable(self):
        for device in self.pick([each for each in self.devices if each.details]):
            self.peer.do("disable-device", name=device.name)
            self.note(device.wireguard, device.name, DISABLED)

    def enable(self):
        for device in self.pick([each for each in self.devices if state_of(each) == DISABLED]):
            self.peer.do("enable-device", name=device.name)
            self.note(device.wireguard, device.name, ENABLED)

    def snapshot(self):
        self.snapshots.append((self.peer.disk.copy(), set(self.known[self.peer]), self.restores))

    def roll_back(self):
        """A state from before a restore counts as the replaced machine."""
        for disk, known, _ in self.pick([each for each in self.snapshots if each[2] == self.restores]):
            self.start_from(disk.copy(), known)

    def restore(self):
        for disk, known, _ in self.pick(self.snapshots):
            restored = disk.copy()
            restored.save_mesh(replace(disk.load().meshes[0], restored=self.peer.runtime.wall(), stale=True))
            self.restores += 1
            self.start_from(restored, known)

    def start_from(self, disk, known):
        self.peer.kill()
        if self.random.random() < 0.5:
            self.world.cut_off(self.peer)
        self.peer.disk, self.known[self.peer] = disk, set(known)
        self.peer.start()
        self.world.run(15)

    def restart(self):
        self.peer.restart()

    def partition(self):
        self.world.cut_off(self.random.choice(self.world.hosts))

    def reconnect(self):
        self.world.cut_off()
        self.world.run(20)

    def switch_member(self):
        member = self.random.choice(self.members)
        member.start() if member in self.stopped else member.kill()
        self.stopped ^= {member}

    def annexes_at(self, host):
        return {annex.hash for annex in host.view.facts.annexes.get(self.peer.key, {}).values()}

    def exchange(self):
        """Returns whether all members have answered."""
        running = [each for each in self.members if each not in self.stopped]
        in_step = [each for each in running if self.annexes_at(each) == self.annexes_at(self.peer)]
        for member in in_step:
            self.known[self.peer] |= self.known[member]
        for member in in_step:
            self.known[member] = set(self.known[self.peer])
        return in_step == self.members

    def allowed_states(self, key):
        """A change that was not stored for certain may have survived."""
        certain = self.known[self.peer]
        own = [index for index, change in enumerate(self.changes) if change.key == key]
        last = max(certain.intersection(own), default=-1)
        allowed = {REMOVED} if last < 0 else set()
        for index in (each for each in own if each >= last):
            change = self.changes[index]
            later = enumerate(self.changes[index:], index)
            of_namesakes = {at for at, each in later if each.name == change.name and each.key != key}
            if change.state != ENABLED or not of_namesakes & certain:
                allowed.add(change.state)
            if of_namesakes and change.state != REMOVED:  # It has lost its name.
                allowed.add(DISABLED if change.can_be_disabled else REMOVED)
        return allowed

    def check(self, devices):
        states = {each.wireguard: state_of(each) for each in devices}
        for key in {each.key for each in self.changes}:
            assert states.get(key, REMOVED) in self.allowed_states(key), key.hex()[:8]

    def check_in_force(self):
        self.world.cut_off()
        for member in self.stopped:
            member.start()
        self.stopped = set()
        self.world.run(150)
        assert self.exchange()
        self.check(self.devices)

        saved = {each.wireguard: (each.name, state_of(each)) for each in self.devices}
        for host in self.world.hosts:
            listed = (device for _, device in host.view.facts.devices.values())
            assert {each.wireguard: (each.name, state_of(each)) for each in listed} == saved
        assert {each.key for each in self.changes} & self.peer.view.plan.peers.keys() <= saved.keys()


WEIGHTS = {
    Run.add: 5, Run.remove: 3, Run.renew: 2, Run.disable: 2, Run.enable: 2, Run.snapshot: 2, Run.roll_back: 3,
    Run.restore: 1, Run.restart: 1, Run.partition: 1, Run.reconnect: 3, Run.switch_member: 1,
}  # fmt: skip


@pytest.mark.parametrize("seed", [*range(2), *(pytest.param(each, marks=pytest.mark.long) for each in range(2, 24))])
def test_every_change_that_a_member_has_stored_is_in_force_once_it_has_answered(seed):
    run = Run(seed)
    for step in (Run.add, Run.add, Run.snapshot, *run.random.choices(list(WEIGHTS), WEIGHTS.values(), k=40)):
        print(step.__name__)  # pytest shows this after a failure.
        step(run)
        run.world.run(3)
        run.exchange()
        run.check(run.devices)
    run.check_in_force()
