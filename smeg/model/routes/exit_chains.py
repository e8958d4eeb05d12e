"""Prevents routing loops among exit nodes that send their traffic through other exit nodes.

Such an exit publishes its `ExitChain` in the annex `LABEL`. The chain depends only on configuration, not on liveness,
so all exits converge, even after concurrent commands or a partition. Two rules prevent loops:

1. An exit never uses an exit whose chain contains it.
2. An exit that may use any exit never uses one whose chain is *open* (ends in "any"), which might choose it in turn.
"""

import re
from collections.abc import Mapping

import orjson
from msgspec import Struct

from smeg.documents.annex_readers import reads_json
from smeg.documents.annexes import Annex

LABEL = "exit-chain"
MAX_CHAIN = 16
"""Exits in a chain. An exit with a chain of this length may hide a loop, so no other exit uses it."""
_NODE_ID = re.compile(r"[a-z2-7]{52}")


class ExitChain(Struct, frozen=True):
    """The path of the traffic that an exit receives. It is empty if the traffic leaves directly."""

    named: tuple[str, ...] = ()
    """The node ids of the upstream exits in order. Each exit is configured to use the next one."""
    is_open: bool = False
    """Whether the last exit of the chain may use any exit. If `named` is empty, that is the publisher itself."""

    def may_be_used_by(self, user: str, uses_any: bool) -> bool:
        """Whether another exit, with the id `user`, can use the one with this chain without a loop."""
        may_contain_user = user in self.named or len(self.named) >= MAX_CHAIN
        may_choose_each_other = uses_any and self.is_open
        return not may_contain_user and not may_choose_each_other


def chain_through(own: str, upstream: str, upstream_chain: ExitChain) -> ExitChain:
    """The chain of the exit `own`, which is configured to use the exit `upstream`. A cyclic chain is cut before `own`,
    so that it does not count to infinity."""
    ids = (upstream, *upstream_chain.named)
    if own in ids:
        return ExitChain(ids[: ids.index(own)])
    return ExitChain(ids[:MAX_CHAIN], upstream_chain.is_open)


def body(chain: ExitChain) -> bytes:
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
