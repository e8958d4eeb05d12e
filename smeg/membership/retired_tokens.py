"""The expired tokens that admins have retired, so that nothing else has to be kept about them.

An admin signs in an `ExpiredTokens`: of my tokens that expired before this time, only the listed ones still have users
(`smeg/local/admin/retiring_tokens.py`). All its other tokens with such a deadline are *retired*:

- Peers admit nobody with a retired token, and a node that turns up with one is orphaned (`removals.py`).
- Each node drops the token's invitation, its tags and its `InviteEnd`, and refuses them afterwards
  (`document_store.py`).

No clock has a say in this, so all replicas drop the same documents, and a clock that goes back revives no token.
"""

from __future__ import annotations

from collections.abc import Iterable

from smeg.documents.records import PREFIX_BYTES
from smeg.documents.removes import AdminDocument, ExpiredTokens
from smeg.documents.token_facts import TokenSummary


class RetiredTokens:
    def __init__(self, documents: Iterable[AdminDocument] = ()) -> None:
        self._lists = {
            (each.by[:PREFIX_BYTES], each.period): each for each in documents if isinstance(each, ExpiredTokens)
        }

    def list_for(self, token: TokenSummary) -> ExpiredTokens | None:
        """The document that decides about a token."""
        return self._lists.get((token.issuer, token.period))

    def __contains__(self, token: TokenSummary | None) -> bool:
        if token is None or (listed := self.list_for(token)) is None:
            return False
        return token.deadline < listed.before and token.invite not in listed.in_use

    def __bool__(self) -> bool:
        return bool(self._lists)
