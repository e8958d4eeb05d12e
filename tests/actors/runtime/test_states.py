"""An actor's states are sent when they have changed. Its problems are such a state, and end with their cause."""

from collections.abc import Callable

import pytest

from actors.runtime.address import ActorKind
from actors.runtime.virtual import VirtualRuntime
from actors.runtime.wiring import MESH_ACTORS
from smeg import messages as m
from smeg.errors import Problem
from smeg.model.membership.members import Members
from tests.actors.failing import actor_of, codes, fail, is_working, two_meshes
from tests.actors.mailboxes import registry_of
from tests.actors.virtual_probe import Probe, started
from tests.helpers.mesh_facts import facts_changed
from tests.helpers.variations import long_cases

BROKEN = Problem("broken", "it is broken")


def repeater() -> tuple[Probe, Callable[..., list[object]]]:
    """An actor that emits every message that it gets, and a function that returns what Control gets of these."""
    runtime = VirtualRuntime(1)
    host = runtime.host("a")
    sender, address = started(host, does=lambda message, now: [message])
    control, control_address = started(host)
    address.tell(registry_of(2, {(ActorKind.CONTROL, ""): control_address}))
    runtime.run(0.0)

    def passed_on(*messages: object) -> list[object]:
        control.got.clear()
        for message in messages:
            address.tell(message)
            runtime.run(0.0)
        return control.got

    return sender, passed_on


def test_a_state_is_sent_when_it_differs_from_the_last_one_of_its_mesh() -> None:
    _, passed_on = repeater()
    first, second, other = m.RoleReason("a", "first"), m.RoleReason("a", "second"), m.RoleReason("b", "first")
    assert passed_on(first, first, other, first, second, first) == [first, other, second, first]


def test_after_a_mesh_has_stopped_its_former_state_is_sent_again() -> None:
    _, passed_on = repeater()
    state, other, stopped = m.RoleReason("a", "why"), m.RoleReason("b", "why"), m.MeshStopped("a")
    assert passed_on(state, other, stopped, state, other) == [state, other, stopped, state]


def test_tables_of_members_are_not_compared() -> None:
    class Incomparable(Members):
        def __eq__(self, other: object) -> bool:
            raise AssertionError("that takes the longer, the larger the mesh is")

        __hash__ = None

    _, passed_on = repeater()
    assert len(passed_on(facts_changed("a", Incomparable()), facts_changed("a", Incomparable()))) == 2


def test_a_reply_does_not_overtake_the_problem_that_its_command_has_caused() -> None:
    sender, passed_on = repeater()
    vars(sender)["problems"] = lambda: [BROKEN]
    assert passed_on(m.Reply(1)) == [m.ProblemsChanged("", sender.kind.value, (BROKEN,)), m.Reply(1)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "mesh"),
    [
        (ActorKind.GOSSIP, ""),
        (ActorKind.ROUTING, ""),
        (MESH_ACTORS[0], "one"),
        *long_cases(*((kind, "one") for kind in MESH_ACTORS[1:])),
    ],
)
def test_no_problem_is_left_over_after_a_restart(kind: ActorKind, mesh: str) -> None:
    world = two_meshes(hosts=2)
    host = world.hosts[1]
    actor = actor_of(host, kind, mesh)
    vars(actor)["problems_by_mesh"] = lambda: dict.fromkeys(type(actor).problems_by_mesh(actor), (BROKEN,))
    actor.address.tell(m.HostnameResolved())
    assert world.run(1.0, lambda: codes(host) == {"broken"})
    fail(actor)
    assert world.run(1.0, lambda: "actor-down" in codes(host))
    assert world.run(20.0, lambda: is_working(host, "one") and not codes(host))


@pytest.mark.slow
def test_a_new_control_actor_learns_the_problems_and_none_is_left_over_after_a_mesh_has_ended() -> None:
    world = two_meshes(hosts=2)
    host = world.hosts[1]
    actor, mesh = actor_of(host, ActorKind.MESH, "two"), host.dashboard.find("two").id
    vars(actor)["problems"] = lambda: [BROKEN]
    actor.address.tell(m.HostnameResolved())
    assert world.run(1.0, lambda: codes(host) == {"broken"})
    host.dashboard.update(m.ProblemsChanged(mesh, "mesh", ()))
    fail(actor_of(host, ActorKind.CONTROL))
    assert world.run(20.0, lambda: codes(host) == {"broken"})
    host.ask("leave-mesh", mesh="two")
    world.run(1.0)
    # The mesh is shown again, as when this node joins it once more.
    host.dashboard.update(m.MeshAnnounced(mesh, "two", "joining"))
    assert codes(host) == set()
