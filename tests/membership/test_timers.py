"""The timers of anti-entropy and of settings."""

from random import Random

import pytest

from actors.membership.repair_rounds import RepairRounds
from actors.membership.setting_timers import SettingTimers
from smeg.crdt.clocks import Clocks
from smeg.documents.certificates import Role
from smeg.documents.signed_settings import seal_setting
from smeg.model.settings.enforced_rules import SETTING
from smeg.util.schedule import Schedule
from tests.helpers.builders import DAY, WALL, MadeMesh, NodeStore, grant, remove_of

MESH = MadeMesh("timers")
PEER, CLIENT = MESH.founder(), MESH.founder("client", given=grant(Role.CLIENT))


def test_a_client_skips_most_rounds_after_its_first():
    store = NodeStore(MESH.id)
    store.take([*PEER.documents(), *CLIENT.documents()])
    first = second = 0
    for seed in range(30):
        rounds = RepairRounds(CLIENT.key, store.store, Random(seed), 10.0)
        rounds.start(0.0)
        first += bool(rounds.begin_round(store.members, frozenset(), WALL, rounds.due_at))
        second += bool(rounds.begin_round(store.members, frozenset(), WALL, rounds.due_at))
    assert first == 30
    assert 0 < second < 15


@pytest.mark.parametrize(("members", "is_checked"), [(2, True), (3, False)])
def test_two_clocks_that_disagree_decide_nothing_while_a_third_can_be_asked(members, is_checked):
    clocks = Clocks()
    clocks.compare(PEER.key, [(WALL + DAY).to_bytes(8)], WALL, 0.0)
    signed = (seal_setting(MESH.id, SETTING, number, b"rules", MESH.admin, MESH.admin_seed, WALL) for number in (1, 2))
    documents = {remove_of(part).node: remove_of(part) for (part,) in signed}
    assert SettingTimers(clocks, lambda: WALL).poll(documents, members, Schedule(0.0)).is_checked == is_checked
