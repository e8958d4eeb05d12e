"""After random commands, each member's tunnels and ACL are as `model.py` says. `SMEG_SEQUENCES=100` runs more."""

import os
from math import inf
from random import Random

import pytest
from hypothesis import HealthCheck, Phase, note, settings
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule, run_state_machine_as_test

from smeg.errors import LocalError
from tests.access.company import Company
from tests.access.model import Access, Model

pytestmark = pytest.mark.slow
STEPS = 30
NAMES, OWNERS = ("ubuntu", "laptop"), ("ada", "bob")
WEIGHTS = {
    "invite": 2, "join": 3, "hire": 4, "leave": 2, "restore": 4, "rename": 1, "rotate_key": 1, "grant": 5,
    "add_device": 2, "remove_device": 1, "forget": 3, "evict": 2, "evict_owner": 1, "add_admin": 2, "remove_admin": 1,
    "undo_theft": 2, "switch_off": 1, "switch_on": 2, "wait": 2,
}  # fmt: skip


class NothingToPickError(Exception):
    pass


class Commands(RuleBasedStateMachine):
    """Each step picks what it acts on before it changes anything. One weighted rule draws the steps, because
    Hypothesis turns a random part of several rules off, and these faults need many different commands."""

    def __init__(self, seed):
        super().__init__()
        self.random, self.world, self.model, self.picked, self.steps = Random(seed), Company(), Model(), [], 0
        self.root, *self.others = self.world.hosts
        self.access = {self.root: Access(is_admin=True)} | {host: Access(state="gone") for host in self.others}
        self.offline, self.backups, self.texts, self.addresses, self.ids, self.last_token = set(), {}, {}, {}, {}, {}
        self.hire()
        self.hire()

    @rule()
    def step(self):
        self.steps += 1
        while True:
            (name,) = self.random.choices(list(WEIGHTS), WEIGHTS.values())
            self.picked = []
            try:
                getattr(self, name)()
                return
            except NothingToPickError:
                name = None
            finally:
                if name:
                    note(f"{name} {[getattr(each, 'name', each) for each in self.picked]}")

    def pick(self, choices):
        if not (choices := list(choices)):
            raise NothingToPickError
        self.picked = [*self.picked, self.random.choice(choices)]
        return self.picked[-1]

    def active(self, hosts=None):
        hosts = hosts or self.others
        return [host for host in hosts if self.model.is_valid(self.access[host]) and host not in self.offline]

    def admin(self, hosts=None):
        return self.pick(host for host in self.active(hosts or self.world.hosts) if self.access[host].is_admin)

    def outsider(self):
        return self.pick(host for host in self.others if self.access[host].state in ("left", "gone"))

    def target(self):
        """A name or an id for a command, and the machine that it means. An ambiguous name means None."""
        one = self.pick(self.model.may_return())
        if self.pick(["by id", "by name"]) == "by id":
            return self.ids[one], one
        return one.name, self.model.find(one.name, self.model.may_return())

    def invite(self):
        admin = self.admin()
        token = Access(owner=self.pick([*OWNERS, None]), is_dev=self.pick([False, True]), issuer=self.access[admin])
        lasts = {"lasts": 180} if self.pick([False, False, True]) else {}
        answer = admin.do("invite", owner=token.owner, tags=["dev"] * token.is_dev, **lasts)
        token.ends, self.texts[token] = answer.get("ends", inf), answer["token"]
        self.model.tokens.append(token)
        return token

    def hire(self):
        self.use_token(self.outsider(), self.invite())

    def join(self):
        host = self.outsider()
        unused = [each for each in self.model.tokens if each not in self.last_token.values()]
        self.use_token(host, self.pick(filter(None, [*unused[-2:], self.last_token.get(host)])))

    def use_token(self, host, token):
        self.offline.discard(host)
        host.reset(self.pick(NAMES))
        if not self.model.is_valid(token):
            with pytest.raises(LocalError, match=r"refused|expired"):
                host.join(self.texts[token])
            return
        host.join(self.texts[token])
        one = self.access[host] = self.model.join(host.configured_name, token, self.access[host])
        self.addresses[one], self.ids[one], self.last_token[host] = host.view.address, host.id, token

    def leave(self):
        host = self.pick(self.active())
        self.backups[host], self.access[host].state = host.leave(), "left"

    def restore(self):
        host = self.pick(host for host in self.backups if self.access[host].state in ("left", "gone"))
        one = self.access[host]
        host.configured_name, one.state = one.name, "in" if one.state == "left" else "gone"
        host.restore(self.backups.pop(host))

    def rename(self):
        host = self.pick(self.active())
        host.configured_name = self.access[host].name = self.pick(NAMES)
        host.restart()

    def rotate_key(self):
        peers = {each.peer for each in self.model.may_return()}
        host = self.pick(host for host in self.active() if self.access[host] not in peers)
        one = self.access[host]
        host.do("rotate-key", overlap=1)
        assert self.world.run(30, lambda: host.view.address != self.addresses[one])
        self.addresses[one], one.issuer = host.view.address, None
        self.world.run(10)

    def grant(self):
        self.change(self.admin(), *self.target())

    def change(self, admin, text, one):
        command, option, value = self.pick([
            ("grant", "--tag", "dev"), ("revoke", "--tag", "dev"), *(("grant", "--owner", each) for each in OWNERS),
            ("grant", "--lasts", "1m"), ("grant", "--lasts", "3m"), ("grant", "--lasts", "never"),
        ])  # fmt: skip
        if one is None or (one.is_admin and value.endswith("m")):
            admin.refuses(command, text, option, value)
            return
        if option == "--tag":
            one.is_dev = command == "grant"
        elif option == "--owner":
            one.owner = value
        else:
            one.ends = inf if value == "never" else admin.runtime.wall() + 60 * int(value[0])
        admin.does(command, text, option, value)

    def add_device(self):
        host = self.pick(self.active(self.world.hosts))
        taken = {each.name for each in self.model.may_return() if each.peer is self.access[host]}
        one = Access(self.pick(sorted({"phone", "laptop"} - taken)), self.pick(OWNERS), peer=self.access[host])
        self.addresses[one] = self.ids[one] = host.add_device(one.name)
        self.root.does("grant", self.ids[one], "--owner", one.owner)
        self.model.machines.append(one)

    def remove_device(self):
        devices = [each for each in self.model.may_return() if each.peer]
        own, name = [each for each in devices if each.peer is self.access[self.root]], self.pick(devices).name
        self.remove(self.model.find(name, own) or self.model.find(name, devices), "device", "remove", name)

    def evict(self):
        text, one = self.target()
        self.remove(one, "evict", text)

    def remove(self, one, *command):
        if one is None:
            self.root.refuses(*command)
        else:
            self.root.does(*command)
            self.model.evict(one)

    def evict_owner(self):
        owner = self.pick(OWNERS)
        assert self.root.cli("evict-owner", owner).exit_code in (0, 1)  # She may have nothing.
        self.model.evict_owner(owner)

    def forget(self):
        offline = (self.access[host] for host in self.others if host in self.offline)
        one = self.pick(each for each in offline if self.model.is_valid(each) and not each.is_admin)
        self.root.does("forget", self.ids[one])
        one.state = "forgotten"

    def add_admin(self):
        host = self.pick(host for host in self.active() if self.access[host].ends == inf)
        self.root.does("admin", "add", host.id)
        self.access[host].is_admin = True

    def remove_admin(self):
        one = self.pick(each for each in self.model.may_return() if each.is_admin)
        self.root.does("admin", "remove", self.ids[one])
        self.model.remove_admin(one)

    def undo_theft(self):
        """Afterwards the machine is as before the theft. Or it is out and listed, and the admin decides anew."""
        stolen = self.admin(self.others)
        one = self.pick(each for each in self.model.machines if each.state == "in" and not each.is_admin)
        self.change(stolen, self.ids[one], one)
        self.world.run(3)
        since = self.root.runtime.wall() - 2
        for number in range(1, self.pick([2, 3])):
            stolen.cli("grant", self.ids[one], "--lasts", f"{number}d", "--tag", f"loot{number}")
        self.world.run(2)
        answer = self.root.does("admin", "remove", stolen.id, "--undo", f"{self.root.runtime.wall() - since}s")
        self.model.remove_admin(self.access[stolen])
        if self.ids[one] in (each["id"] for each in answer.get("kept_out", ())):
            assert self.root.ports_for(self.addresses[one]) is None
            one.ends, one.is_dev, one.owner = 0, True, OWNERS[0]
            self.root.does("grant", self.ids[one], "--tag", "dev", "--owner", one.owner)

    def switch_off(self):
        self.offline.add(host := self.pick(self.active()))
        host.crash()
        self.world.run(40)

    def switch_on(self):
        self.offline.remove(host := self.pick(host for host in self.others if host in self.offline))
        host.start()
        self.world.run(15)
        if self.access[host].state == "forgotten":
            self.access[host].state = "in"

    def wait(self):
        self.world.run(70)

    @invariant()
    def members_agree_with_the_model(self):
        """This also waits until no expiry is so near that it could fall into the next command."""
        for _ in range(60):
            self.world.run(3)
            now = self.model.now = self.root.runtime.wall()
            is_calm = not any(-3 < each.ends - now < 15 for each in (*self.model.machines, *self.model.tokens))
            if not (differences := list(self.differences())) and is_calm:
                break
        assert not differences, "\n".join(differences)

    def differences(self):
        unreachable = {self.access[host] for host in self.offline}
        for host in self.active(self.world.hosts):
            if not host.view or host.view.state != "active" or host.view.digest != self.root.view.digest:
                yield f"{host.name} has not caught up"
            for one in self.model.machines:
                expected, seen = self.model.ports(one), host.ports_for(self.addresses[one])
                is_exempt = one is self.access[host] or (seen is None and {one, one.peer} & unreachable)
                if seen != expected and not is_exempt:
                    yield f"{one} reaches the ports {seen} of {host.name}, and not {expected}"


@pytest.mark.parametrize("number", range(int(os.environ.get("SMEG_SEQUENCES", "4"))))
def test_members_allow_exactly_what_the_commands_have_left(number):
    options = settings(
        max_examples=1, stateful_step_count=STEPS, phases=[Phase.generate], suppress_health_check=list(HealthCheck)
    )
    runs = []
    run_state_machine_as_test(lambda: runs.append(Commands(number)) or runs[-1], settings=options)
    assert runs[-1].steps == STEPS
