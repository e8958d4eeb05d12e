"""Extracts from a signed version of the access rules (ACL) what the merge needs: a content hash and the trial deadline.

A *trial* is a change that rolls back unless it is confirmed. `smeg.acl.signed_rules` writes and parses the value.
"""

import re
import zlib
from contextlib import suppress
from functools import lru_cache
from hashlib import blake2b

import orjson
from msgspec import Struct

from smeg.documents.signed_settings import Setting
from smeg.model.settings.enforced_rules import SETTING
from smeg.util.untrusted_json import parse_json

MAX_UNPACKED = 2 * 1024 * 1024
"""The limit for a decompressed value, in bytes: eight times the longest rules text."""
_MAX_DEADLINE = 253_370_764_800
"""The latest end of a trial: the year 9999, which can still be shown as a date."""
_VERSION_COMMENT = re.compile(r"\n# version: [0-9]+\n\Z")


class Summary(Struct, frozen=True):
    content: bytes
    """Equal for versions that differ only in their numbers and in the end of a trial."""
    until: int = 0
    """The end of the trial, in seconds since 1970; 0 if it is no trial."""


def end_of_trial(deadline: int) -> int:
    """Clamp a trial's deadline to a time that can be shown as a date; 0 for no trial. An absurd deadline must not
    invalidate the rules: such a version may be stored, and all members have to enforce the same rules."""
    return min(max(deadline, 1), _MAX_DEADLINE) if deadline else 0


def summary(setting: Setting) -> Summary:
    """Summarise a version. Settings other than the access rules have no trials, and their content is the value."""
    return _summary_of_rules(setting.value) if setting.name == SETTING else Summary(setting.value)


@lru_cache(maxsize=256)
def _summary_of_rules(value: bytes) -> Summary:
    with suppress(zlib.error, ValueError, TypeError):
        match parse_json(zlib.decompressobj().decompress(value, MAX_UNPACKED)):
            case {"text": str(text), "names": dict(names), "until": int(until)}:
                rules = orjson.dumps([_VERSION_COMMENT.sub("", text), names], option=orjson.OPT_SORT_KEYS)
                return Summary(blake2b(rules).digest(), end_of_trial(until))
    # The value is empty (no rules), or damaged (deny all).
    return Summary(value)
