"""Writes and reads a recovery code: a mesh's secret root key and a checksum, as 14 groups of base32.

The code is meant to be copied by hand, so reading it forgives all that leaves no doubt. No error quotes the code.
"""

import re
from base64 import b32decode
from hashlib import blake2b
from itertools import batched, islice, product

from smeg.documents.keys import KEY_BYTES, base32
from smeg.documents.pasted_tokens import normalise_pasted
from smeg.errors import LocalError
from smeg.util.text_decoding import character_name

CODE_CHARACTERS = 56
_GROUP_CHARACTERS = 4
_SEPARATORS = re.compile(r"[\s\"'`-]")
_FOREIGN_CHARACTER = re.compile(r"[^a-z0-8]")
_LOOK_ALIKES = {"0": "o", "1": "li", "8": "b"}
"""The digits that base32 lacks, and the letters that they may stand for."""
_MAX_READINGS = 4096


def write_code(seed: bytes) -> str:
    groups = batched(base32(seed + _checksum(seed)), _GROUP_CHARACTERS, strict=True)
    return "-".join(map("".join, groups))


def read_code(text: str) -> bytes:
    """The seed of the root key. Raises `LocalError` (`wrong-root`)."""
    typed = significant_characters(text)
    if foreign := _FOREIGN_CHARACTER.search(typed):
        group = foreign.start() // _GROUP_CHARACTERS + 1
        raise _mistyped(f"a recovery code never has {character_name(foreign[0])}, as this one has in group {group}")
    if len(typed) != CODE_CHARACTERS:
        raise _mistyped(f"a recovery code has {CODE_CHARACTERS} letters and digits, and this one has {len(typed)}")

    readings = product(*(_LOOK_ALIKES.get(character, character) for character in typed))
    for reading in islice(readings, _MAX_READINGS):
        data = b32decode("".join(reading), casefold=True)
        seed, checksum = data[:KEY_BYTES], data[KEY_BYTES:]
        if checksum == _checksum(seed):
            return seed
    raise _mistyped("this recovery code has a typing error: its checksum is wrong")


def significant_characters(text: str) -> str:
    """`text` in lower case, without white space, dashes, quotes and invisible characters."""
    return _SEPARATORS.sub("", normalise_pasted(text)).lower()


def _checksum(seed: bytes) -> bytes:
    return blake2b(seed, digest_size=3, person=b"smeg-recovery").digest()


def _mistyped(message: str) -> LocalError:
    return LocalError("wrong-root", message, "compare it with your copy, which has 14 groups of 4 characters")
