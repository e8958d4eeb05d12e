"""The mailboxes of all actors, taken together. `python -m tests.actors.mailboxes` is a part of `make lint`.

mypy checks each actor against its own mailbox. This checks that the mailboxes fit each other.
"""

import sys
from collections.abc import Iterator, Mapping
from importlib import import_module
from pathlib import Path
from types import get_original_bases
from typing import NamedTuple, get_args, get_origin

from actors.node.mailbox import Order
from actors.runtime.address import ActorKind, Address
from actors.runtime.base import Actor
from actors.runtime.mailbox import Direct, Topic, entries, topics
from actors.runtime.wiring import ALWAYS_SENT_STATES, STATES, ActorRegistry, Slot
from smeg import messages as m

ROOT = Path(__file__).parents[2]
CHANNELS = frozenset(m.Channel) - {m.Channel.TUNNEL}
"""The Gossip actor publishes `Received` on these. It handles the packets of tunnels itself."""


class Mailbox(NamedTuple):
    subscribed: frozenset[Topic]
    direct: frozenset[type]
    published: frozenset[Topic]


def _actor_classes() -> Iterator[type[Actor]]:
    for file in sorted(ROOT.glob("actors/*/*actor.py")):
        module = import_module(f"actors.{file.parent.name}.{file.stem}")
        defined = (each for each in vars(module).values() if getattr(each, "__module__", "") == module.__name__)
        yield from (each for each in defined if isinstance(each, type) and issubclass(each, Actor))


def _mailbox(actor: type[Actor]) -> Mailbox:
    inbox, outbox = get_args(get_original_bases(actor)[0])
    direct = frozenset(get_args(each)[0] for each in entries(inbox) if get_origin(each) is Direct)
    published = topics(outbox)
    if m.Received in published:
        published = published - {m.Received} | CHANNELS
    return Mailbox(actor.subscriptions, direct, published)


MAILBOXES = {actor.kind: _mailbox(actor) for actor in _actor_classes()}


def registry_of(version: int, slots: Mapping[Slot, Address]) -> ActorRegistry:
    """A registry in which each address gets what the real actor of its kind subscribes to."""
    return ActorRegistry(version, slots, {kind: mailbox.subscribed for kind, mailbox in MAILBOXES.items()})


def faults(mailboxes: Mapping[ActorKind, Mailbox]) -> Iterator[str]:
    published = {m.ProblemsChanged}.union(*(each.published for each in mailboxes.values()))
    subscribed = set().union(*(each.subscribed for each in mailboxes.values()))
    direct = set().union(*(each.direct for each in mailboxes.values()))

    for kind, mailbox in mailboxes.items():
        yield from (f"{kind} sends {_name(each)}, but nobody listens" for each in mailbox.published - subscribed)
        yield from (f"{kind} listens to {_name(each)}, but nobody sends it" for each in mailbox.subscribed - published)
    yield from (f"no inbox has the order {_name(each)}" for each in topics(Order) - direct - subscribed)
    yield from (f"nobody sends the state {_name(each)}" for each in STATES - published)
    yield from (f"{_name(each)} is not among the states" for each in ALWAYS_SENT_STATES - STATES)

    for channel in CHANNELS:
        listeners = [kind.value for kind, mailbox in mailboxes.items() if channel in mailbox.subscribed]
        if len(listeners) > 1:
            yield f"{_name(channel)} has several listeners: {', '.join(listeners)}"
    for each in subscribed | direct:
        if isinstance(each, type) and not getattr(each, "__final__", False):
            yield f"{_name(each)} is not `@final`, so mypy misses handlers without a subscription"


def _name(topic: Topic) -> str:
    return f"the channel {topic.name}" if isinstance(topic, m.Channel) else topic.__name__


if __name__ == "__main__":
    sys.exit("\n".join(sorted(faults(MAILBOXES))) or None)
