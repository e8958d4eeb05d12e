"""Which tunnels a host has while its table of access rules is refused or still loading, and what `status` shows."""

from ipaddress import IPv6Address
from random import Random

import pytest

from actors.acl.core import LOAD_SECONDS, Rules
from smeg import messages as m
from smeg.model.settings.enforced_rules import FallbackPolicy
from smeg.problems.nftables import NftError
from smeg.util.replacing import replace
from tests.helpers.mesh_facts import facts_changed
from tests.host.outcomes import NO_NFT
from tests.mesh.admins_world import MESH, AdminsWorld

INTERFACE = "smeg-home"
GUEST = IPv6Address("fd00::9")
REFUSED = NftError("Error: refused")


@pytest.fixture(scope="module")
def versions():
    """The key of a mesh's founder, and the mesh's facts without rules, and with their versions 1 and 2."""
    world = AdminsWorld(1, hosts=1, admins=1)
    (admin,) = world.hosts
    view = admin.dashboard.find(MESH)
    facts = [view.facts]
    for port in (22, 80):
        admin.apply(port)
        world.run(1.0)
        facts.append(view.facts)
    authority = view.snapshot.authority
    return admin.key, [replace(facts_changed(view.id, each.members), facts=each, authority=authority) for each in facts]


def filtering_by(wanted: m.FilterWanted) -> FallbackPolicy:
    if wanted.filter is None:
        return FallbackPolicy.CLOSED
    return FallbackPolicy.EARLIER_RULES if wanted.filter.has_owned_copy else FallbackPolicy.OPEN


class Node:
    """The Rules core of a node whose interface has just been opened. The test stands in for the Host actor."""

    def __init__(self, versions, awaits_firewall: bool) -> None:
        self.key, self._facts = versions
        self.mesh, self._now = self._facts[0].mesh, 0.0
        self._core = Rules(self.key, Random(1), lambda: self._now)
        self.has_tunnels = not awaits_firewall
        self.guests = None
        self.admins = frozenset()
        self.tell(m.MeshStarted(self.mesh, MESH, "fd00::1", INTERFACE))
        self.tell(m.InterfaceReady(self.mesh, INTERFACE, "kernel", 51820, awaits_firewall=awaits_firewall))

    def tell(self, message) -> None:
        self._deliver([*self._core.handle(message, self._now), *self._core.settle(self._now)])

    def _deliver(self, messages) -> None:
        for message in messages:
            if isinstance(message, m.FilterWanted):
                self.wanted = message
            elif isinstance(message, m.TunnelsAllowed):
                self.has_tunnels, self.guests, self.admins = message.has_tunnels, message.guests, message.admins
            elif isinstance(message, m.RulesEnforced):
                self.report = message

    def learn(self, version: int, guests=(), awaits_guest=False) -> None:
        message = self._facts[version]
        facts = replace(message.facts, awaits_guest=awaits_guest)
        vars(facts)["guests"] = frozenset(guests)
        self.tell(replace(message, facts=facts))

    def learn_admins(self, version: int, change) -> None:
        message = self._facts[version]
        self.tell(replace(message, authority=replace(message.authority, admins=change(message.authority.admins))))

    def load(self, error: NftError | None = None, fallback=None, wanted: m.FilterWanted | None = None) -> None:
        """`fallback` is what the kernel has afterwards. By default the wanted table, or none after an error."""
        wanted = wanted or self.wanted
        fallback = fallback or (FallbackPolicy.OPEN if error else filtering_by(wanted))
        echoed = wanted.guests, wanted.lists_addresses
        self.tell(m.FilterLoaded(self.mesh, wanted.number, wanted.version, error, fallback, *echoed))

    def wait(self, seconds: float) -> None:
        self._now += seconds
        while (deadline := self._core.next_deadline()) is not None and deadline <= self._now:
            self._deliver(self._core.settle(self._now))

    @property
    def codes(self) -> list[str]:
        return [problem.code for problem in self._core.problems_by_mesh()[self.mesh]]


@pytest.mark.parametrize("knows_rules", [False, True])
def test_tunnels_that_wait_for_a_table_are_reported_until_it_is_loaded(versions, knows_rules: bool) -> None:
    node = Node(versions, awaits_firewall=True)
    node.wait(LOAD_SECONDS - 1)
    if knows_rules:
        node.learn(1)
    assert node.codes == []
    node.wait(1)
    assert (node.codes, node.has_tunnels) == (["rules-closed"], False)
    node.load()
    node.wait(10 * LOAD_SECONDS)
    assert (node.codes, node.has_tunnels) == ([], True)


def test_the_tunnels_of_a_mesh_without_rules_do_not_wait_for_a_hanging_nft(versions) -> None:
    node = Node(versions, awaits_firewall=True)
    node.learn(0)
    assert node.has_tunnels
    node.wait(LOAD_SECONDS)
    assert (node.codes, node.has_tunnels) == ([], True)


@pytest.mark.parametrize(
    ("old", "new", "code"), [(0, 1, "rules-closed"), (1, 2, "rules-outdated"), (1, 0, "rules-outdated")]
)
def test_a_change_of_the_rules_that_hangs_is_reported(versions, old: int, new: int, code: str) -> None:
    node = Node(versions, awaits_firewall=True)
    node.learn(old)
    node.load()
    node.learn(new)
    node.wait(LOAD_SECONDS)
    assert (node.codes, node.has_tunnels) == ([code], bool(old))
    node.load()
    assert (node.codes, node.has_tunnels) == ([], True)


@pytest.mark.parametrize(("is_new", "codes"), [(True, ["rules-closed"]), (False, [])])
def test_a_refusal_of_the_table_that_denies_all_leaves_the_tunnels_as_they_are(versions, is_new: bool, codes) -> None:
    node = Node(versions, awaits_firewall=is_new)
    node.load(REFUSED)
    assert (node.codes, node.has_tunnels) == (codes, not is_new)
    node.load()
    assert (node.codes, node.has_tunnels) == ([], True)


@pytest.mark.parametrize("is_new", [True, False])
@pytest.mark.parametrize(("version", "guests"), [(1, ()), (0, [GUEST])])
@pytest.mark.parametrize("fallback", sorted({*FallbackPolicy} - {FallbackPolicy.ADMINS_ONLY}, key=str))
def test_after_a_refusal_only_admins_have_tunnels_unless_another_table_filters(
    versions, is_new: bool, version: int, guests, fallback
) -> None:
    node = Node(versions, awaits_firewall=is_new)
    node.learn(version, guests)
    node.load(REFUSED, fallback)
    is_filtered = fallback in (FallbackPolicy.CLOSED, FallbackPolicy.EARLIER_RULES)
    assert (node.has_tunnels, node.admins) == ((True, set()) if is_filtered else (False, {node.key}))
    assert node.codes == ["rules-outdated" if fallback is FallbackPolicy.EARLIER_RULES else "rules-closed"]
    node.load()
    assert (node.codes, node.has_tunnels) == ([], True)


@pytest.mark.parametrize("awaits_guest", [False, True])
def test_a_refusal_costs_a_mesh_without_rules_and_guests_no_tunnel(versions, awaits_guest: bool) -> None:
    node = Node(versions, awaits_firewall=False)
    node.learn(0, awaits_guest=awaits_guest)
    node.load(REFUSED)
    assert (node.codes, node.has_tunnels) == ([], True)


@pytest.mark.parametrize(
    "change",
    [lambda admins: (), lambda admins: tuple(replace(each, grant=replace(each.grant, expires=0)) for each in admins)],
    ids=["removed", "expired"],
)
def test_a_former_admin_loses_its_tunnel_while_the_failure_lasts(versions, change) -> None:
    node = Node(versions, awaits_firewall=False)
    node.learn(1)
    node.load(REFUSED)
    node.learn_admins(1, change)
    assert (node.has_tunnels, node.admins) == (False, set())


@pytest.mark.parametrize("is_adopted", [True, False])
@pytest.mark.parametrize("left", [FallbackPolicy.OPEN, FallbackPolicy.EARLIER_RULES])
def test_the_table_of_the_previous_daemon_counts_only_if_it_filters(versions, is_adopted: bool, left) -> None:
    node = Node(versions, awaits_firewall=not is_adopted)
    node.load(fallback=left)
    assert node.has_tunnels == (is_adopted or left is FallbackPolicy.EARLIER_RULES)
    node.learn(1)
    node.wait(LOAD_SECONDS)
    assert node.has_tunnels == (left is FallbackPolicy.EARLIER_RULES)


def test_a_late_table_from_before_the_rules_opens_no_tunnel(versions) -> None:
    node = Node(versions, awaits_firewall=False)
    node.learn(0)
    open_table = node.wanted
    node.learn(1)
    node.wait(LOAD_SECONDS)
    node.load(wanted=open_table)
    assert (node.codes, node.has_tunnels) == (["rules-closed"], False)


@pytest.mark.parametrize("is_new", [True, False])
def test_a_host_without_nft_has_no_problem_while_its_rules_are_unknown(versions, is_new: bool) -> None:
    node = Node(versions, awaits_firewall=is_new)
    node.load(NO_NFT)
    node.wait(LOAD_SECONDS)
    assert (node.codes, node.has_tunnels) == ([], not is_new)


@pytest.mark.parametrize(("version", "guests"), [(1, ()), (0, [GUEST])])
def test_a_host_without_nft_gives_up_its_tunnels_while_its_mesh_has_rules_or_guests(versions, version, guests) -> None:
    node = Node(versions, awaits_firewall=True)
    for _ in range(2):
        node.learn(0)
        node.load(NO_NFT)
        assert (node.codes, node.has_tunnels) == ([], True)
        node.learn(version, guests)
        node.load(NO_NFT)
        assert (node.codes, node.has_tunnels) == (["rules-closed"], False)
    node.load()
    assert (node.codes, node.has_tunnels) == ([], True)


def test_only_a_guest_waits_for_the_table_that_limits_her(versions) -> None:
    node = Node(versions, awaits_firewall=True)
    node.learn(0)
    open_table = node.wanted
    node.learn(0, [GUEST])
    node.load(wanted=open_table)
    node.load(REFUSED, FallbackPolicy.EARLIER_RULES)
    node.wait(10 * LOAD_SECONDS)
    assert (node.has_tunnels, node.guests) == (True, set())
    node.load()
    assert node.guests == {GUEST}


@pytest.mark.parametrize("version", [0, 1])
def test_a_member_reports_that_it_lists_addresses_only_once_that_table_is_loaded(versions, version: int) -> None:
    node = Node(versions, awaits_firewall=True)
    node.learn(version)
    earlier_table = node.wanted
    node.learn(version, awaits_guest=True)
    node.load(wanted=earlier_table)
    node.wait(1)
    assert not node.report.lists_addresses
    node.load()
    node.wait(1)
    assert node.report.lists_addresses


def test_new_tunnels_wait_for_the_table_that_leaves_out_an_invited_guest(versions) -> None:
    node = Node(versions, awaits_firewall=True)
    node.learn(0, awaits_guest=True)
    node.load(REFUSED)
    assert not node.has_tunnels
    node.load(NO_NFT)
    assert (node.codes, node.has_tunnels) == ([], True)
