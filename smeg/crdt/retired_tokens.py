"""Decides which expired join tokens are *retired*, so that their documents can be garbage-collected.

An admin signs an `ExpiredTokens`: "of my tokens that expired before this time, only the listed ones still have users"
(`actors/mesh/admin/retiring_tokens.py`). Its other tokens with such a deadline are retired:

- Peers admit nobody with a retired token, and a node that presents one is not a member (`removals.py`).
- Each node drops and then refuses the token's invitation, tags and revocation (`document_store.py`).

No local clock is involved, so all replicas drop the same documents, and setting a clock back revives no token.
"""

from collections.abc import Iterable

from smeg.documents.records import PREFIX_BYTES
from smeg.documents.removes import AdminDocument, ExpiredTokens
from smeg.documents.token_summary import TokenSummary


class RetiredTokens:
    """The set of retired tokens, according to the `ExpiredTokens` among `documents`. It is false without any."""

    def __init__(self, documents: Iterable[AdminDocument] = ()) -> None:
        lists = (each for each in documents if isinstance(each, ExpiredTokens))
        self._lists = {(each.by[:PREFIX_BYTES], each.period): each for each in lists}

    def list_for(self, token: TokenSummary) -> ExpiredTokens | None:
        """The `ExpiredTokens` for a token's issuer and `period` (the fixed time slot of its deadline), if any."""
        return self._lists.get((token.issuer, token.period))

    def __contains__(self, token: TokenSummary | None) -> bool:
        if token is None:
            return False
        listed = self.list_for(token)
        if listed is None:
            return False
        return token.deadline < listed.before and token.invite not in listed.in_use

    def __bool__(self) -> bool:
        return bool(self._lists)
