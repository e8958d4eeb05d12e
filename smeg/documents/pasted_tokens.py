"""Extracts a join token from pasted text, where it may be wrapped, indented, quoted in a mail or JSON, or in prose."""

import re
from base64 import urlsafe_b64decode
from itertools import accumulate
from math import ceil

from smeg.util.text_decoding import with_straight_quotes

TOKEN_PREFIX = "smeg1."
SEPARATOR = " "
_LENGTH_FIELD_END = len(TOKEN_PREFIX) + 4  # The length field lies in the first base64 group of four characters.
HEADER_BYTES = 8
"""Bytes before the content: its length and its checksum."""
_INVISIBLE = re.compile("\x1b\\[[0-9;?]*[A-Za-z~]|[\xad\u200b-\u200f\u2060\ufeff]")
"""Escape sequences that terminals put around pasted text, and characters without a width."""
_DASHES = str.maketrans(dict.fromkeys("\u2010\u2011\u2012\u2212", "-") | dict.fromkeys("\u2013\u2014", "--"))
"""Dashes that word processors write in place of one or two hyphens."""
_DELIMITERS = re.compile(r"(?:\\[nrt]|[\s\"'`<>()\[\]{},;|\\]|=(?=\s|$))+")
"""Whitespace, and characters around a token or its lines: quotes, brackets, a mail's `>`, the `=` of a soft break."""
_COMMENT = re.compile(r"(?<!\S)#.*")
_ANY_VERSION_PREFIX = re.compile(r"smeg[0-9]+\.")


def normalise_pasted(text: str) -> str:
    """`text` with ASCII quotes and hyphens, and without invisible characters."""
    return with_straight_quotes(_INVISIBLE.sub("", text)).translate(_DASHES)


def extract_token(text: str) -> str:
    """The token in a text, without anything around it. If there is no whole one, the part that looks most like a token.
    Several different tokens are joined by `SEPARATOR`. This never raises: `tokens.py` reports all errors."""
    words = _words(normalise_pasted(text))
    if tokens := _complete_tokens(words):
        return SEPARATOR.join(tokens)
    joined = "".join(words)
    prefix = _ANY_VERSION_PREFIX.search(joined)
    return joined[prefix.start() :] if prefix is not None else joined


def _words(text: str) -> list[str]:
    """Split a text at its delimiters, after removing comments and any second base64 encoding."""
    # `#` is also root's shell prompt, so comments are stripped only if a token remains.
    uncommented = without_comments(text)
    words = _DELIMITERS.split(uncommented if _ANY_VERSION_PREFIX.search(uncommented) else text)
    joined = "".join(words)
    decoded = "" if _ANY_VERSION_PREFIX.search(joined) else _decoded_token(joined)
    return _DELIMITERS.split(decoded) if decoded else words


def _complete_tokens(words: list[str]) -> list[str]:
    """The distinct tokens in these words. A token may span several words, but counts only if it ends where one does."""
    joined = "".join(words)
    word_ends = set(accumulate(map(len, words)))
    tokens = []
    for candidate in re.finditer(re.escape(TOKEN_PREFIX), joined):
        start = candidate.start()
        length = token_length(joined[start : start + _LENGTH_FIELD_END])
        if length is not None and start + length in word_ends:
            tokens.append(joined[start : start + length])
    return list(dict.fromkeys(tokens))


def without_comments(text: str) -> str:
    return _COMMENT.sub("", text)


def _decoded_token(encoded: str) -> str:
    """Decode a token that was base64-encoded again, as in a Kubernetes secret. Empty if the text is no such token."""
    try:
        decoded = urlsafe_b64decode(encoded + "==").decode()
    except ValueError:
        return ""
    return decoded if _ANY_VERSION_PREFIX.match(decoded) else ""


def token_length(token: str) -> int | None:
    """The length of a token in characters, according to its length field. None if that field is incomplete."""
    first_group = token[len(TOKEN_PREFIX) : _LENGTH_FIELD_END]
    if not token.startswith(TOKEN_PREFIX) or re.fullmatch(r"[A-Za-z0-9_-]{4}", first_group) is None:
        return None
    content_bytes = int.from_bytes(urlsafe_b64decode(first_group)[:2], "big")
    return len(TOKEN_PREFIX) + ceil((HEADER_BYTES + content_bytes) * 4 / 3)
