"""Rumour mongering: documents that are new here go to the neighbours at once, and documents that were known go to
nobody.

So each rumour ends by itself. `repair` finds the documents that a node has missed.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field

from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey
from smeg.documents.records import Record
from smeg.documents.removes import Remove
from smeg.membership.intake import IntakeResult
from smeg.membership.ledger import Ledger
from smeg.wire import Word, chunks

RUMOUR_WINDOW = 0.05
"""seconds between two messages with news. The first one goes at once."""


@dataclass(slots=True)
class News:
    """Documents that have to be passed on, and the members that have sent them."""

    certificates: dict[bytes, None] = field(default_factory=dict)
    """Raw certificates, issuers before what they issued."""
    statements: dict[tuple[NodeKey, type[Record | Remove | Annex], str], bytes] = field(default_factory=dict)
    """Raw statements. A newer one replaces an older one of the same kind about the same node and, for annexes, under
    the same label."""
    senders: set[NodeKey] = field(default_factory=set)

    def payloads(self) -> Iterator[bytes]:
        return chunks(Word.DOCUMENTS, [*self.certificates, *self.statements.values()])

    def is_known_to(self, node: NodeKey) -> bool:
        """Whether this node has sent all of the news."""
        return self.senders == {node}


class Rumours:
    """`ledger` has the certificates that others need to verify the news."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._news = News()
        self._sent_at = -RUMOUR_WINDOW
        self.due_at: float | None = None
        """When the news goes to the neighbours; None while there is nothing new."""

    def add(self, taken: IntakeResult, sender: NodeKey | None, now: float) -> None:
        """Note the documents that count now. `sender` is the member that sent them; None for documents from this node,
        or from a stranger."""
        chain = self._ledger.chain
        for node, statements in taken.changed.items():
            if node in taken.first_seen:
                credential = self._ledger.replica.records[node].credential
                self._news.certificates.update(dict.fromkeys(chain.lineage(credential)))
            for statement in statements:
                *issuers, raw = chain.with_issuers(statement)
                self._news.certificates.update(dict.fromkeys(issuers))
                self._news.statements[node, type(statement), ""] = raw
        for annex in taken.annexes:
            self._news.statements[annex.node, Annex, annex.label] = annex.raw
        if taken.changed or taken.annexes:
            if sender is not None:
                self._news.senders.add(sender)
            if self.due_at is None:
                self.due_at = max(now, self._sent_at + RUMOUR_WINDOW)

    def take(self, now: float) -> News | None:
        """The news, if it is due now."""
        if self.due_at is None or now < self.due_at:
            return None
        news, self._news, self.due_at, self._sent_at = self._news, News(), None, now
        return news
