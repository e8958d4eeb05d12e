"""Simulated nodes that join: which errors they get, and that a refused join leaves nothing behind."""

import re

import pytest

from actors.membership.core import Membership
from scenarios.simulated.simulation import Host
from smeg import messages as m
from smeg.documents.tokens import read_token
from smeg.errors import LocalError
from tests.daemons.refusals import refuse
from tests.daemons.simulated import core, cut, world
from tests.mesh.worlds import UntracedWorld


def test_a_token_that_was_used_up_is_refused() -> None:
    made = world(3, form=False)
    made.hosts[0].ask("new-mesh", name="demo")
    token = made.hosts[0].ask("invite", mesh="demo")["token"]
    made.hosts[1].ask("join-mesh", token=token)
    assert refuse(made.hosts[2], token) == "token-used"
    assert set(made.hosts[0].members("demo")) == {"host1", "host2"}


def test_an_expired_token_is_refused_here_and_by_the_mesh() -> None:
    made = world(3, form=False)
    made.hosts[0].ask("new-mesh", name="demo")
    token = made.hosts[0].ask("invite", mesh="demo", expires=5)["token"]
    made.run(10.0)
    assert refuse(made.hosts[1], token) == "token-expired"
    made.hosts[2].runtime.wall_error = -3600
    assert refuse(made.hosts[2], token) == "token-expired"


def test_joining_again_is_an_error_only_where_the_token_would_change_something() -> None:
    made = world(2)
    for host in made.hosts[:2]:
        again = host.ask("join-mesh", token=made.hosts[0].ask("invite", mesh="demo")["token"])
        assert (again["mesh"]["name"], again["already"]) == ("demo", True)
    for wider in ({"exit": True}, {"prefixes": ["2001:db8::/32"]}, {"role": "client"}):
        token = made.hosts[0].ask("invite", mesh="demo", **wider)["token"]
        assert refuse(made.hosts[1], token) == "already-joined"
    assert set(made.hosts[0].members("demo")) == {"host1", "host2"}


def test_a_peer_that_is_now_configured_as_a_client_can_repeat_its_join() -> None:
    made = world(2, form=False)
    admin, host = made.hosts
    admin.ask("new-mesh", name="demo")
    token = admin.ask("invite", mesh="demo")["token"]
    host.ask("join-mesh", token=token)
    made.run(5.0)
    host.crash()
    host.start(role="client")
    made.run(5.0)
    assert host.ask("join-mesh", token=token)["already"]
    assert refuse(host, admin.ask("invite", mesh="demo", role="client")["token"]) == "already-joined"


def test_two_joins_with_one_token_at_once_are_one_join() -> None:
    made = world(2, form=False)
    made.hosts[0].ask("new-mesh", name="demo")
    token = made.hosts[0].ask("invite", mesh="demo", uses=2)["token"]
    host = made.hosts[1]
    assert host.console is not None
    for request_id in (901, 902):
        host.console.tell(m.Request(request_id, "join-mesh", {"token": token}))
    assert made.run(10.0, lambda: {901, 902} <= host.replies.keys())
    problems = {reply.problem.code if reply.problem else None for reply in host.replies.values()}
    assert problems == {None, "mesh-not-ready"}
    assert len(host.dashboard.list_meshes()["meshes"]) == 1


@pytest.mark.parametrize("how", ["crashed", "cut off", "gone deaf"])
def test_a_contact_that_does_not_answer_is_named_and_nothing_is_left(how: str) -> None:
    made = world(2, form=False)
    first, joiner = made.hosts
    first.ask("new-mesh", name="demo")
    token = first.ask("invite", mesh="demo")["token"]
    if how == "crashed":
        first.crash()
    elif how == "cut off":
        cut(made, [first], [joiner])
    else:
        made.network.loss = 1.0
    started = made.runtime.time
    assert refuse(joiner, token) == "no-answer"
    assert made.runtime.time - started < 25.0
    with pytest.raises(LocalError, match=re.escape(first.address)):
        joiner.ask("join-mesh", token=token)


def test_another_contact_is_asked_when_the_first_is_dead() -> None:
    made = world(4)
    token = made.hosts[0].ask("invite", mesh="demo", uses=1)["token"]
    contacts = read_token(token).contacts
    assert len(contacts) > 1
    dead = next(host for host in made.hosts if contacts[0].endpoints[0].host == host.address)
    dead.crash()
    newcomer = Host(made, 99)
    made.hosts.append(newcomer)
    newcomer.start()
    made.run(0.5)
    newcomer.ask("join-mesh", token=token)
    assert made.run(5.0, lambda: len(newcomer.members("demo")) == 5)


def test_a_contact_that_refuses_at_once_is_not_asked_again_without_a_pause() -> None:
    """A contact that may not admit anybody answers at once. If it was asked again at once, there would be a storm of
    messages."""
    made = world(2, form=False)
    first, joiner = made.hosts
    first.ask("new-mesh", name="demo")
    token = first.ask("invite", mesh="demo")["token"]
    core(first, "membership@", Membership)._admission.credential = None
    before = made.network.messages
    assert refuse(joiner, token) == "no-answer"
    assert made.network.messages - before < 60


def test_a_request_that_comes_while_the_daemon_starts_is_answered_once_it_works() -> None:
    world = UntracedWorld(1, 1)
    (host,) = world.hosts
    host.start()
    host._node.tell(m.Request(77, "new-mesh", {"name": "early"}))
    assert world.run(5.0, lambda: 77 in host.replies)
    assert host.replies[77].problem is None
    assert list(host.members("early").values()) == ["alive"]
