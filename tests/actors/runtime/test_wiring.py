"""A message reaches the actors whose inboxes list it."""

from typing import Annotated, Never

import pytest

from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.mailbox import Direct
from actors.runtime.wiring import MESH_ACTORS
from smeg import messages as m
from tests.actors.mailboxes import MAILBOXES, faults, registry_of

type Inbox = m.ZoneUpdate | Annotated[m.Received, m.Channel.JOIN] | Direct[m.Request]


def receivers(message: object) -> list[tuple[ActorKind, str]]:
    slots = [(kind, mesh) for kind in ActorKind for mesh in (("home", "work") if kind in MESH_ACTORS else ("",))]
    return list(registry_of(1, {slot: slot for slot in slots}).addresses(message))


def test_an_actor_and_its_subclasses_subscribe_to_its_inbox_without_the_direct_messages() -> None:
    class Listener(Actor[Inbox, Never]): ...

    class Simulated(Listener): ...

    assert Simulated.subscriptions == Listener.subscriptions == {*m.ZoneUpdate.__args__, m.Channel.JOIN}


def test_a_message_about_the_host_reaches_its_listeners_in_every_mesh() -> None:
    assert receivers(m.UnderlayChanged()) == [
        (ActorKind.WIREGUARD_DEVICE, "home"),
        (ActorKind.WIREGUARD_DEVICE, "work"),
    ]


def test_gossip_reaches_only_the_actor_of_its_channel_and_its_mesh() -> None:
    assert receivers(m.Received("work", m.Channel.PATHS, None, b"", b"")) == [(ActorKind.PATHS, "work")]


def test_a_request_reaches_only_the_supervisor() -> None:
    assert receivers(m.Request(1, "evict", {})) == [(ActorKind.NODE, "")]


def test_control_gets_a_message_before_the_actor_that_answers_a_command() -> None:
    """With threads, Mesh may answer before the sender has told the next listener."""
    found = receivers(m.LivenessChanged("home", None, frozenset()))
    assert found.index((ActorKind.CONTROL, "")) < found.index((ActorKind.MESH, "home"))


@pytest.mark.parametrize(
    ("kind", "part", "topic", "fault"),
    [
        (ActorKind.RELAY, "subscribed", m.PortOpened, "device sends PortOpened, but nobody listens"),
        (ActorKind.PATHS, "subscribed", m.Channel.PATHS, "gossip sends the channel PATHS, but nobody listens"),
        (ActorKind.RELAY, "subscribed", m.Channel.PATHS, "the channel PATHS has several listeners: paths, relay"),
        (ActorKind.MESH, "published", m.MayAdmit, "membership listens to MayAdmit, but nobody sends it"),
        (ActorKind.HOST, "direct", m.HostConfigured, "no inbox has the order HostConfigured"),
    ],
)
def test_mailboxes_that_do_not_fit_are_reported(kind: ActorKind, part: str, topic: object, fault: str) -> None:
    changed = MAILBOXES[kind]._replace(**{part: getattr(MAILBOXES[kind], part) ^ {topic}})
    assert list(faults(MAILBOXES | {kind: changed})) == [fault]
