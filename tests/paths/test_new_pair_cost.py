"""The work for a new pair of clients, in counts. `make bench` measures its CPU time."""

from collections import Counter
from itertools import combinations

import pytest

from actors.control.reports.events.journal import update_path_history
from actors.control.reports.paths.path_reports import MemberPaths
from actors.control.reports.shared.mesh_view import MeshView
from actors.runtime.base import Actor
from scenarios.simulated.wireguard import HandshakingInterface
from smeg import messages as m
from tests.paths.random_networks import started_stage
from tests.paths.talking import talk

pytestmark = pytest.mark.slow

WINDOW = 60.0


@pytest.mark.parametrize("seed", range(3))
def test_a_new_pair_gets_its_direct_path_and_its_key_with_few_messages_and_polls(seed: int, monkeypatch) -> None:
    stage, counts = started_stage({"open": 5, "home": 2}, seed), Counter()
    pair = "home-1", "home-2"

    def count(owner: type, name: str, label) -> None:
        method = getattr(owner, name)
        monkeypatch.setattr(owner, name, lambda *given: counts.update([label(*given)]) or method(*given))

    count(HandshakingInterface, "handshakes", lambda _: "polls")
    count(Actor, "receive", lambda _, message: isinstance(message, m.Received) and message.channel)
    stage.run(15.0)
    counts.clear()
    stage.run(WINDOW)
    idle = counts.copy()
    counts.clear()
    assert talk(stage, [pair], 0.0) == []
    stage.run(2.0)
    assert [stage.path(*pair), stage.path(*reversed(pair))] == ["direct", "direct"]
    stage.run(WINDOW - 2.0)
    assert counts[m.Channel.PATHS] <= 6 + 3 * 3, "only the first of four messages has copies"
    assert counts["polls"] - idle["polls"] <= 22, "a handshake wakes both ends"

    counts.clear()
    assert talk(stage, [pair], 2.0) == []
    rows = stage.hosts[pair[0]].dashboard.members(stage.ids["demo"])["members"]
    (row,) = (row for row in rows if row["name"] == pair[1])
    assert row["preshared_key"] == "agreed"
    assert counts[m.Channel.PATHS] <= 2 * (6 + 3), "two messages have copies, and each reply takes up to three hops"


def test_the_paths_that_are_not_looked_at_again_are_unchanged(monkeypatch) -> None:
    sizes = []

    def checked(view: MeshView, report: MemberPaths, wall: int, now: float):
        changed = update_path_history(view, report, wall, now)
        sizes.append(len(view.history.paths))
        assert view.history.paths == report.all()
        return changed

    monkeypatch.setattr("actors.control.reports.events.journal.update_path_history", checked)
    stage = started_stage({"open": 2, "home": 2, "phone": 1}, seed=0)
    pairs = list(combinations(stage.hosts, 2))
    talk(stage, pairs, 2.0)
    stage.internet.blocked.add(frozenset(("home-1", "home-2")))
    stage.hosts[stage.relay("phone-1")].lose_power()
    talk(stage, pairs, 8.0)
    stage.hosts["home-2"].lose_power()
    stage.run(30.0)
    assert max(sizes) == len(stage.hosts) - 1
