"""Commands that wait for the Exit actor get an answer, even if it fails."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

import pytest

from actors.address import ActorKind
from actors.base import Actor
from actors.exit import ExitActor
from actors.virtual import VirtualRuntime
from actors.wiring import Directory
from smeg import messages as m
from smeg.core import Message
from smeg.edges.wireguard.exit_guard import ExitGuard
from smeg.edges.wireguard.offer import HostOffer
from smeg.errors import LocalError
from smeg.model.exits import ExitSwitch
from smeg.model.route_policy import RoutePolicy
from smeg.model.shared_here import SharedHere


class Control(Actor):
    """Collects the replies."""

    role = ActorKind.CONTROL
    replies: tuple[m.Reply, ...] = ()

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        if isinstance(message, m.Reply):
            self.replies += (message,)
        return []


@pytest.mark.parametrize("failure", [OSError("no netlink"), LocalError("device-failed", "no netlink")])
def test_waiting_commands_are_answered_when_the_actor_fails(
    failure: Exception, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object) -> None:
        raise failure

    # This is the only step that touches the host, which the test must not change.
    monkeypatch.setattr(ExitActor, "_check", fail)
    runtime = VirtualRuntime(1)
    runtime.tolerant = True
    host = runtime.host("oslo")
    control = Control(host)
    actor = ExitActor(host, ExitGuard(tmp_path), HostOffer(False, False), RoutePolicy(), ExitSwitch(), SharedHere())
    directory = Directory(1, {(ActorKind.CONTROL, ""): host.start(control)})
    control.address.tell(directory)
    address = host.start(actor)
    for message in (directory, m.Request(7, "exit", {}), m.Request(8, "share", {})):
        address.tell(message)
    runtime.run(0.1)
    assert not address.alive
    assert [reply.ticket for reply in control.replies] == [7, 8]
    assert all(reply.problem is not None and "no netlink" in reply.problem.message for reply in control.replies)
