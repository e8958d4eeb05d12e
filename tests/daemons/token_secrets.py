"""The parts of a token that must not appear in any output."""

from smeg.documents.pasted_tokens import TOKEN_PREFIX
from smeg.documents.tokens import read_token
from tests.helpers.loopback import spellings

PIECE = 16
"""So many characters of a token never appear elsewhere by chance."""


def of_token(token: str) -> set[bytes]:
    """The secret seed of the token in every encoding, and pieces of the token's text that cover all of it."""
    body = token.removeprefix(TOKEN_PREFIX)
    pieces = {body[at : at + PIECE].encode() for at in range(0, len(body) - PIECE, PIECE // 2)}
    return pieces | spellings(read_token(token).seed.reveal())
