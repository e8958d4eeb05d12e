"""Exits that use other exits, and the loops that this could make.

An exit that is set to use another one publishes its `ExitChain` in an annex. The chain follows from settings alone, and
not from who is alive. So all exits come to the same lasting result, even if two commands were given at the same moment
or on two sides of a partition. Two rules keep loops out:

1. No exit uses one in whose chain it is.
2. An exit that may use any exit does not use one whose chain is open, because that one might choose it in turn.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

import orjson
from msgspec import Struct

from smeg.documents.annex_readers import reads_json
from smeg.documents.annexes import Annex

LABEL = "exit-chain"
"""The label of the annex."""
MAX_CHAIN = 16
"""Exits in a chain. An exit with a chain of this length may hide a loop, so no other exit uses it."""
_NODE_ID = re.compile(r"[a-z2-7]{52}")


class ExitChain(Struct, frozen=True):
    """The way of the traffic that an exit gets. The empty chain is that of an exit whose traffic leaves directly."""

    named: tuple[str, ...] = ()
    """The ids of the exit that it is set to use, of the one that this is set to use, and so on."""
    is_open: bool = False
    """Whether the last of these may use any exit. Without any `named`, that is the exit itself."""

    def may_be_used_by(self, user: str, uses_any: bool) -> bool:
        """Whether another exit, with the id `user`, can use the one with this chain without a loop."""
        return user not in self.named and len(self.named) < MAX_CHAIN and not (uses_any and self.is_open)


def chain_through(own: str, named: str, beyond: ExitChain) -> ExitChain:
    """The chain of the exit `own`, which is set to use the exit `named`, whose chain is `beyond`. A chain that leads
    back ends before `own`, so that it does not grow while it goes round."""
    ids = (named, *beyond.named)
    if own in ids:
        return ExitChain(ids[: ids.index(own)])
    return ExitChain(ids[:MAX_CHAIN], beyond.is_open)


def body(chain: ExitChain) -> bytes:
    """The body of the annex. The empty chain has none."""
    return orjson.dumps({"named": chain.named, "open": chain.is_open}) if chain != ExitChain() else b""


class _ChainFields(Struct):
    named: list[str]
    open: bool


@reads_json(LABEL, _ChainFields, otherwise=ExitChain())
def _read(fields: _ChainFields) -> ExitChain:
    return ExitChain(tuple(filter(_NODE_ID.fullmatch, fields.named[:MAX_CHAIN])), fields.open)


def chain_of(annexes: Mapping[str, Annex]) -> ExitChain:
    """The chain in the annexes of a member. It is empty if it cannot be read."""
    return _read(annexes[LABEL].body if LABEL in annexes else b"")
