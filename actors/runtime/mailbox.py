"""Defines the notation of an actor's `mailbox.py`, and derives the actor's subscriptions from it.

A mailbox declares two unions of message types:

- `Inbox` is what the actor receives. It subscribes to each type in it, except those in `Direct[...]`. For gossip, it
  names the channels: `Annotated[m.Received, m.Channel.PATHS]`.
- `Outbox` is what the actor publishes. The base class adds `ProblemsChanged` for every actor.

All messages are `@final`, so mypy reports a `case` for a message outside the `Inbox` as unreachable. It does not do so
for one type among several in `isinstance`, so use `match` for those.
"""

from collections.abc import Iterator
from typing import Annotated, Never, TypeAliasType, Union, get_args, get_origin

from smeg import messages as m

type Direct[M] = M
"""A message that is addressed to this actor: by the runtime, the supervisor or one of the actor's own threads."""
type Topic = type | m.Channel
"""The subject of a subscription: a type of message, or a channel of gossip."""


def topic_of(message: object) -> Topic:
    return message.channel if isinstance(message, m.Received) else type(message)


def entries(union: object) -> Iterator[object]:
    """The members of an `Inbox` or an `Outbox`, also those of the unions in it."""
    if isinstance(union, TypeAliasType):
        yield from entries(union.__value__)
    elif get_origin(union) is Union:
        for member in get_args(union):
            yield from entries(member)
    elif union is not Never:
        yield union


def topics(union: object) -> frozenset[Topic]:
    """The topics of an `Inbox` or an `Outbox`. A `Direct` message has none."""
    found: set[Topic] = set()
    for entry in entries(union):
        if get_origin(entry) is Annotated:
            _, *channels = get_args(entry)
            found.update(channels)
        elif isinstance(entry, type):
            found.add(entry)
    return frozenset(found)
