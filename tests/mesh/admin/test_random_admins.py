"""Admins apply, try, confirm and tag through random partitions, with wrong clocks and a removed admin among them.

Afterwards all members enforce the same rules, those are a person's last ones, and every lost change is reported. The
model keeps the whole history, which no member has.
"""

from dataclasses import dataclass
from random import Random

import pytest

from smeg.documents.version_vectors import ChangeId
from smeg.errors import LocalError
from smeg.model.settings import tags
from tests.helpers.variations import long_cases
from tests.mesh.admins_world import EVERYTHING, AdminsWorld, Member, port_in
from tests.mesh.worlds import DAY

STEPS = 30
TRIAL_SECONDS = 20
TAGS = ("a", "b", "c")
RULES = "rules"


@dataclass(eq=False)
class Deed:
    """A command that has signed something."""

    admin: Member
    time: float
    signer_vector: set[Deed]
    port: int = EVERYTHING
    is_trial: bool = False
    tag: str = ""
    revokes: bool = False


def last_ones(deeds: list[Deed]) -> list[Deed]:
    return [deed for deed in deeds if not any(deed in other.signer_vector for other in deeds)]


class Play:
    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.world = AdminsWorld(seed, hosts=6, admins=3)
        self.admins, self.tagged = self.world.hosts[:3], self.world.hosts[-1]
        self.tag_setting = tags.member_setting_name(self.tagged.key)
        self.deeds: dict[str, dict[ChangeId, Deed]] = {RULES: {}, self.tag_setting: {}}
        self.removal: set[Deed] | None = None
        """The deeds of the third admin that its removal keeps."""
        self.wrong = self.random.sample(self.world.hosts, self.random.randrange(3))
        for host, sign in zip(self.wrong, self.random.sample([1, -1], 2), strict=False):
            host.runtime.wall_error = sign * self.random.choice([3600, DAY])

    def known(self, admin: Member, name: str) -> set[Deed]:
        found: set[Deed] = set()
        for each in admin.versions(name):
            original = each.causal_context.original if each.causal_context is not None else None
            deed = self.deeds[name].get(original.id if original is not None else (each.by, each.version))
            found |= {deed, *deed.signer_vector} if deed is not None else set()
        return found

    def note(self, admin: Member, name: str, before: set[ChangeId], deed: Deed) -> None:
        """Note the deed, if it has signed something."""
        view = admin.dashboard.find("demo")
        for each in admin.versions(name):
            key = view.snapshot.authority.issuers[each.by].key
            is_own = key == admin.key if admin is not self.admins[0] else key not in view.table
            if is_own and not each.causal_context.is_copy and (each.by, each.version) not in before:
                self.deeds[name][each.by, each.version] = deed

    def command(self, admin: Member, what: str) -> None:
        name = self.tag_setting if what in ("grant", "revoke") else RULES
        before = {(each.by, each.version) for each in admin.versions(name)}
        deed = Deed(admin, self.world.runtime.time, self.known(admin, name))
        match what:
            case "apply" | "try":
                deed.port, deed.is_trial = len(self.deeds[RULES]) + 1, what == "try"
                admin.apply(deed.port, trial=TRIAL_SECONDS if deed.is_trial else 0)
            case "confirm":
                deed.port = port_in(admin.rules()["text"])
                trials = [each for each in deed.signer_vector if each.is_trial and each.port == deed.port]
                deed.signer_vector = {known for each in trials for known in (each, *each.signer_vector)}
                admin.do("rules-confirm")
            case "undo":
                admin.do("rules-undo")
            case _:
                deed.tag, deed.revokes = self.random.choice(TAGS), what == "revoke"
                had = deed.tag in admin.tags_of(self.tagged)
                admin.tag(self.tagged, deed.tag, deed.revokes)
                deed.tag = deed.tag if had == deed.revokes else ""
        self.note(admin, name, before, deed)

    def remove_admin(self) -> None:
        founder, _, third = self.admins
        undoes_all = self.random.random() < 0.5
        self.removal = set() if undoes_all else {each for name in self.deeds for each in self.known(founder, name)}
        founder.do("admin-remove", node=third.name, undo=30 * DAY if undoes_all else 0)

    def step(self) -> None:
        random, world = self.random, self.world
        commands = ["apply", "try", "confirm", "undo", "grant", "revoke"]
        what = random.choices([*commands, "cut", "heal", "restart", "remove"], [4, 3, 3, 1, 4, 3, 4, 1, 1, 0.6])[0]
        if what == "cut":
            world.cut_off(*random.sample(world.hosts, random.randint(1, 3)))
        elif what == "heal":
            world.cut_off()
        elif what == "restart":
            random.choice(world.hosts).restart()
            world.run(5.0)
        elif what == "remove" and self.removal is None:
            self.remove_admin()
        elif what in commands:
            try:
                self.command(random.choice(self.admins), what)
            except LocalError as error:
                if error.problem.code not in ("no-trial", "rules-on-trial", "not-an-admin"):
                    raise
        world.run(random.choice([1.5, 1.5, 4.0, 10.0]))

    def counted(self, name: str) -> list[Deed]:
        """The deeds that are neither trials nor undone."""
        deeds = [each for each in self.deeds[name].values() if not each.is_trial]
        return [each for each in deeds if self.removal is None or each.admin != self.admins[2] or each in self.removal]

    def check_rules(self) -> None:
        hosts, last = self.world.hosts, last_ones(self.counted(RULES))
        (port,) = self.world.open_ports()
        assert {port_in(host.rules()["text"]) for host in hosts} == {port}
        assert {host.port_in_highest_version() for host in hosts} == {port}
        assert port in ({deed.port for deed in last} or {EVERYTHING})
        # A wrong clock may cost an admin its own change, but never that of another admin.
        latest = max((deed.time for deed in last if deed.admin not in self.wrong), default=0.0)
        assert not last or any(deed.port == port and deed.time >= latest for deed in last)
        lost = {deed.port for deed in last} - {port}
        for admin in self.admins[: 3 if self.removal is None else 2]:
            assert {port_in(each["text"]) for each in admin.rules()["lost"]} == lost
            assert ("rules-conflict" in admin.told()) == bool(lost)
        assert {row["state"] for row in hosts[0].rules()["members"]} == {"enforced"}

    def check_tags(self) -> None:
        # An undone deed stays if another admin has built on it.
        deeds = {each for deed in self.counted(self.tag_setting) for each in (deed, *deed.signer_vector)}
        by_tag = {tag: last_ones([deed for deed in deeds if deed.tag == tag]) for tag in TAGS}
        expected = {tag for tag, last in by_tag.items() if last and not any(deed.revokes for deed in last)}
        for host in self.world.hosts:
            assert host.tags_of(self.tagged) == expected


@pytest.mark.slow
@pytest.mark.usefixtures("without_waits")
@pytest.mark.parametrize("seed", [2, *long_cases(1, *range(3, 60))])
def test_the_last_thing_that_an_admin_did_stays_done(seed: int) -> None:
    play = Play(seed)
    for _ in range(STEPS):
        play.step()
    play.world.run(TRIAL_SECONDS)
    play.world.heal()
    play.check_rules()
    play.check_tags()
