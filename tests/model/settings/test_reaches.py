"""Concurrent changes of a reach merge item by item, and a removal wins."""

from random import Random

import pytest

from smeg.documents.removes import AdminDocument
from smeg.documents.signed_settings import MAX_VALUE_BYTES, seal_setting
from smeg.documents.version_vectors import CausalContext
from smeg.model.settings import reaches
from smeg.model.settings.merged_state import MergedState, merged_state_of
from smeg.model.settings.reaches import MAX_ITEMS, ReachItem
from smeg.model.settings.setting_versions import vector_of
from smeg.model.settings.tag_merging import write_tags
from tests.helpers.builders import VERIFIER, WALL, MadeMesh

MESH = MadeMesh("reaches")
SIGNERS = MESH, MESH.deputy("second", 2), MESH.deputy("third", 3)
SETTING = reaches.setting_name("user--priya")
ITEMS = [
    ReachItem("nas", ("key",)),
    ReachItem("nas", ("key",), "ssh"),
    ReachItem("nas", ("rebuilt",), "http"),
    ReachItem("internet"),
    ReachItem("fd12::/64", port="53/udp"),
    ReachItem("mesh:lab", ("fd34::/48",)),
]


class Admin:
    """Records each grant and removal, with those that it had seen, as the specification of the merge."""

    def __init__(self, signer: MadeMesh) -> None:
        self.signer = signer
        self.documents: dict[bytes, AdminDocument] = {}
        self.writes: dict[object, tuple[ReachItem, bool]] = {}
        self.overwritten: set[object] = set()

    @property
    def state(self) -> MergedState:
        return merged_state_of(SETTING, self.documents.values())

    @property
    def reach(self) -> frozenset[ReachItem]:
        return reaches.reach_of(self.state)

    @property
    def specified(self) -> set[ReachItem]:
        latest = {write for id_, write in self.writes.items() if id_ not in self.overwritten}
        return {item for item, is_grant in latest if is_grant and (item, False) not in latest}

    def sign(self, value: bytes) -> None:
        state, by = self.state, self.signer
        context = CausalContext(vector_of(state.versions))
        for each in seal_setting(
            MESH.id, SETTING, state.highest_number + 1, value, by.admin, by.admin_seed, WALL, context
        ):
            self.documents[each.hash] = VERIFIER.read(each.raw)

    def toggle(self, item: ReachItem) -> None:
        self.overwritten |= {id_ for id_, (written, _) in self.writes.items() if written == item}
        self.writes[object()] = item, item not in self.reach
        self.sign(reaches.next_value(self.state, self.reach ^ {item}))

    def learn_from(self, other: Admin) -> None:
        self.documents |= other.documents
        self.writes |= other.writes
        self.overwritten |= other.overwritten


@pytest.mark.slow_variations
@pytest.mark.parametrize("seed", range(20))
def test_an_item_is_in_force_if_all_of_its_latest_changes_grant_it(seed: int) -> None:
    random = Random(seed)
    admins = [Admin(each) for each in SIGNERS]
    items = random.sample(ITEMS, 3)
    for _ in range(40):
        admin = random.choice(admins)
        if random.random() < 0.6:
            admin.toggle(random.choice(items))
        else:
            admin.learn_from(random.choice(admins))
        assert admin.reach == admin.specified

    for admin in admins:
        for other in random.sample(admins, len(admins)):
            admin.learn_from(other)
    assert {admin.reach for admin in admins} == {frozenset(admins[0].specified)}


@pytest.mark.parametrize("before", ["nothing", "ended", "full"])
def test_ending_a_reach_wins_over_a_concurrent_grant_but_not_over_a_later_one(before: str) -> None:
    ending, granting = Admin(SIGNERS[0]), Admin(SIGNERS[1])
    if before == "ended":
        ending.sign(reaches.ending_value(ending.state))
    elif before == "full":
        ending.sign(reaches.next_value(ending.state, [ReachItem(f"z{each}", ("key",)) for each in range(MAX_ITEMS)]))
    granting.learn_from(ending)

    ending.sign(reaches.ending_value(ending.state))
    granting.toggle(ITEMS[0])
    granting.learn_from(ending)
    assert not granting.reach
    granting.toggle(ITEMS[1])
    assert granting.reach == {ITEMS[1]}


def test_the_largest_reach_fits_after_all_of_it_was_replaced() -> None:
    admin = Admin(MESH)
    for port in ("10000-20000/udp", "30000-40000/udp", "50000-60000/udp"):
        items = {ReachItem(f"{number:063}.{'p' * 63}", ("k" * 44,), port) for number in range(MAX_ITEMS)}
        admin.sign(reaches.next_value(admin.state, items))
    assert admin.reach == items
    assert len(reaches.next_value(admin.state, items)) < MAX_VALUE_BYTES


@pytest.mark.parametrize("entry", ["", "all", "all *", "all * ?", "all * - more", "nas * =", "nas * = key"])
def test_an_entry_that_cannot_be_read_gives_nothing(entry: str) -> None:
    admin = Admin(MESH)
    admin.sign(write_tags([entry, "internet * -", "~open"], admission_id=None))
    assert admin.reach == {ReachItem("internet")}
