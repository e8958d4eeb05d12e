"""Defines the notation of an actor's `mailbox.py`, which declares two unions of message types.

- `Inbox` is what the actor receives. It subscribes to each type in it, except those in `Direct[...]`. For gossip, it
  names the channels: `Annotated[m.Received, m.Channel.PATHS]`.
- `Outbox` is what the actor publishes. The base class adds `ProblemsChanged` for every actor.

All messages are `@final`, so mypy reports a `case` for a message outside the `Inbox` as unreachable. It does not do so
for one type among several in `isinstance`, so use `match` for those.
"""

type Direct[M] = M
"""A message that is addressed to this actor: by the runtime, the supervisor or one of the actor's own threads."""
