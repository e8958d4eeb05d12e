"""`new-mesh` and `join-mesh` are answered only when the next request sees their result."""

import pytest

from actors.membership.core import Membership
from scenarios.simulated.simulation import Host
from smeg import messages as m
from tests.mesh.worlds import started_world


def members_at_answer(host: Host, monkeypatch: pytest.MonkeyPatch, command: str, **arguments: object) -> list[str]:
    """The names that `members` would show at the moment of the answer."""
    seen, on_message = [], host.on_message

    def note(message: object) -> None:
        on_message(message)
        if isinstance(message, m.Reply):
            seen.append(sorted(host.members("demo")))

    monkeypatch.setattr(host, "on_message", note)
    host.ask(command, **arguments)
    return seen[0]


def test_the_members_are_known_at_the_answer_although_membership_is_slow(monkeypatch: pytest.MonkeyPatch) -> None:
    world = started_world(1, 2)
    founder, joiner = world.hosts
    act, ready_at = Membership.act, world.runtime.time + 0.5
    monkeypatch.setattr(
        Membership, "act", lambda core, at: act(core, at) if at.now >= ready_at else at.wake_at(ready_at) or []
    )
    assert members_at_answer(founder, monkeypatch, "new-mesh", name="demo") == [founder.name]
    assert world.runtime.time < ready_at + 0.5, "no timeout has run out"
    token, ready_at = founder.ask("invite", mesh="demo")["token"], world.runtime.time + 1.0
    assert members_at_answer(joiner, monkeypatch, "join-mesh", token=token) == [founder.name, joiner.name]
