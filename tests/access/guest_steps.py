"""The steps of a sequence with guests: their machines, their reach, changes of the ACL, and a bridge."""

from math import inf

import pytest

from tests.access import steps
from tests.access.company import Bridge, rules_text
from tests.access.model import GUEST, PORTS, SAME_PERSON, Device, Token, changed, merge, reach_text
from tests.access.sequence import NothingToPickError
from tests.access.steps import VISITORS

RULES = [None, None, {**PORTS, "all": 4}, {**PORTS, "": 4, GUEST: 5}, {"all": 4, "user:priya": 5}, PORTS]
ITEMS = [("host1", 6), ("host1", 7), ("host1", None), ("tag:dev", 7), ("all", 8)]
"""The destinations and ports of a reach. `host1` is the founder."""
LASTS = {"6m": 360, "1d": 86_400, "never": inf}
"""The values of `--lasts`, in seconds."""


def _pick_item(run):
    other_mesh = [(run.bridge.lab_prefix, None)] * 3 if run.bridge else []
    return run.pick([*ITEMS, *other_mesh])


class _Admission:
    """Random options of `invite` or `device add` for a visitor, and their meaning."""

    def __init__(self, run, admin):
        self._model, self._admin = run.model, admin
        name = run.pick(VISITORS)
        self._owner = f"user:{name}"
        inherited = run.model.inherited_expiry(self._owner)
        ways = ["--reach", "--reach", "--tag"]
        way = run.pick(ways if inherited is None else [*ways, *["her next machine"] * 3])
        self._lasts = run.pick([None, None, None, *LASTS])
        self._items = [_pick_item(run) for _ in range(run.pick([1, 2]))] if way == "--reach" else []

        self._options = ["--owner", name + SAME_PERSON, *(f"--reach={reach_text(item)}" for item in self._items)]
        self._options += ["--tag", "guest"] if way == "--tag" else []
        self._options += ["--lasts", self._lasts] if self._lasts else []
        self.tags = frozenset([GUEST, self._owner])
        self.ends = admin.runtime.wall() + LASTS[self._lasts] if self._lasts else inherited or inf
        self.is_client = way == "--reach" or inherited is not None

    def _refusal(self):
        if self.ends <= self._model.now:
            return "lasts-needed"
        is_new = not self._model.owned_by(self._owner)
        is_temporary = self.ends != inf
        return "reach-needed" if is_new and is_temporary and not self._items and self._model.rules is None else None

    def run(self, *command):
        """Returns the answer. None if the command had to be refused."""
        if code := self._refusal():
            assert self._admin.refuses(*command, *self._options)["code"] == code
            return None
        answer = self._admin.does(*command, *self._options)
        self._model.add_reach(self._owner, self._items)
        return answer


def _new_token(run, admin):
    """The row of `list-tokens` that the model lacks."""
    known = {each.id for each in run.model.tokens}
    (row,) = (row for row in admin.shows("list-tokens")["tokens"] if row["id"] not in known)
    return row


def invite_guest(run, admin=None):
    admin = admin or run.pick(run.admins())
    admission = _Admission(run, admin)
    if not (answer := admission.run("invite", "--member")):
        return None
    row = _new_token(run, admin)
    token = Token(id=row["id"], issuer=admin.id, tags=admission.tags, ends=row["ends"] or inf)
    token.is_for_clients = row["role"] == "client"
    assert (token.ends, token.is_for_clients) == (pytest.approx(admission.ends, abs=5), admission.is_client)
    run.model.tokens.append(token)
    run.token_texts[token] = answer["token"]
    return token


def host_guest(run):
    host = run.pick(each for each in run.outsiders() if each.id not in run.model.admins)
    if token := invite_guest(run):
        steps.use_token(run, host, token)


def add_guests_device(run):
    admin = run.pick(each for each in run.admins() if each in run.peers())
    name = f"phone{len(run.model.devices)}"
    admission = _Admission(run, admin)
    if not (answer := admission.run("device", "add", name, "--public-key", admin.new_key())):
        return
    (row,) = (row for row in admin.shows("members")["statics"] if row["address"] == answer["address"])
    device = Device(
        id=row["address"], name=name, peer=run.node(admin), tags=admission.tags, ends=row.get("ends") or inf
    )
    assert device.ends == pytest.approx(admission.ends, abs=5)
    run.model.add_device(device)


def forget_the_reach_option(run):
    """Without rules, a temporary machine of a new person would reach everything."""
    if run.model.rules is not None:
        raise NothingToPickError
    assert run.pick(run.admins()).refuses("invite", "--owner", "stranger", "--lasts", "1d")["code"] == "reach-needed"


def switch_guest_tag(run):
    """A peer takes its devices along."""
    one = run.pick(each for each in run.targets() if run.model.is_valid(each) and each.id not in run.model.admins)
    _switch_guest_tag(run, one)


def _switch_guest_tag(run, one):
    admin, command = run.pick(run.admins()), "revoke" if GUEST in one.tags else "grant"
    change = command, "--tag", "guest", admin.runtime.wall()
    run.model.cancel_undoing(one, *change)
    merge(one, changed(one, *change))
    admin.does(command, one.id, "--tag", "guest")


def _pick_visitor(run):
    return run.pick(name for name in VISITORS if run.model.has_access(f"user:{name}"))


def _change_reach(run, admin, name):
    """Returns the items that it has added, and those that it has removed."""
    present = sorted(run.model.reaches.get(f"user:{name}", ()), key=str)
    if present and run.pick(["grant", "revoke"]) == "revoke":
        destination, port = item = run.pick(present)
        command = "revoke", "--owner", name + SAME_PERSON, "--reach", reach_text(item)
        if port and (destination, None) in present:
            admin.refuses(*command)  # She would still reach that port.
            return set(), set()
        admin.does(*command)
        return set(), {item} if port else {each for each in present if each[0] == destination}
    item = _pick_item(run)
    admin.does("grant", "--owner", name + SAME_PERSON, "--reach", reach_text(item))
    return {item}, set()


def _merge_reach(run, name, *changes):
    """Of concurrent changes, a removal wins."""
    added, removed = (set().union(*each) for each in zip(*changes, strict=True))
    owner = f"user:{name}"
    run.model.reaches[owner] = (run.model.reaches.get(owner, set()) | added) - removed


def change_reach(run):
    name = _pick_visitor(run)
    _merge_reach(run, name, _change_reach(run, run.pick(run.admins()), name))


def change_rules(run):
    rules = run.pick(each for each in RULES if each != run.model.rules)
    if rules is None:
        run.founder.do("rules-remove", offline=True)
    else:
        run.founder.do("rules-apply", text=rules_text(rules, SAME_PERSON), replace=True, offline=True)
    run.model.rules = rules


def change_reach_in_partition(run):
    """Two admins that cannot reach each other change one person's reach, or one of them evicts her."""
    deputy, name = run.pick(run.deputies()), _pick_visitor(run)
    owns_admin = any(each.id in run.model.admins for each in run.model.owned_by(f"user:{name}"))
    is_evicted = not owns_admin and run.pick(["change", "change", "evict-owner"]) == "evict-owner"
    first, second = run.pick([(run.founder, deputy), (deputy, run.founder)])
    run.world.cut_off(deputy, *(host for host in run.others if run.random.random() < 0.4))
    changes = [_change_reach(run, first, name)]
    if is_evicted:
        second.does("evict-owner", name + SAME_PERSON)
    else:
        changes.append(_change_reach(run, second, name))
    _heal(run)
    _merge_reach(run, name, *changes)
    if is_evicted:
        run.model.evict_owner(name)


def invite_in_partition(run):
    """An admin that has missed a change of the ACL invites a guest."""
    deputy = run.pick(run.deputies())
    run.world.cut_off(deputy)
    known = run.model.rules
    change_rules(run)
    run.world.run(90)  # The command waits for the members that seem to be online.
    latest, run.model.rules = run.model.rules, known
    run.model.now = deputy.runtime.wall()
    invite_guest(run, deputy)
    run.model.rules = latest
    _heal(run)


def _heal(run):
    run.world.cut_off()
    run.world.run(45)


def add_bridge(run):
    if run.bridge:
        raise NothingToPickError
    bridge = run.bridge = Bridge(run.world, len(run.world.hosts) + 1)
    run.world.hosts.append(bridge)
    bridge.start()
    run.world.run(1)
    answer = run.founder.do("invite")
    token = Token(id=answer["id"], issuer=run.founder.id)
    bridge.join(answer["token"])
    run.model.join(token, run.node(run.founder), id=bridge.id, name=bridge.name, address=bridge.view.address)
    bridge.ask("new-mesh", name="lab")


def switch_guest_tag_of_bridge(run):
    _switch_guest_tag(run, run.node(run.pick(filter(None, [run.bridge]))))


OPENING = (steps.hire, steps.hire, steps.add_admin, change_rules, host_guest, add_guests_device)
WEIGHTS = {
    invite_guest: 2, host_guest: 6, add_guests_device: 5, forget_the_reach_option: 1, switch_guest_tag: 3,
    change_reach: 5, change_rules: 5, change_reach_in_partition: 6, invite_in_partition: 3,
    add_bridge: 5, switch_guest_tag_of_bridge: 2,
    steps.hire: 1, steps.join: 2, steps.add_admin: 3, steps.add_device: 1, steps.grant: 2, steps.rotate_key: 1,
    steps.renew_device: 1, steps.wait: 1, steps.switch_off: 1, steps.switch_on: 3, steps.leave: 1,
    steps.cancel_token: 1, steps.remove_device: 1, steps.evict: 1, steps.evict_owner: 4, steps.remove_admin: 1,
}  # fmt: skip
