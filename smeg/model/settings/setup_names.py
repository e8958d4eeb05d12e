"""Encodes the setting that remembers which member each name in a set-up file meant when the file was applied.

DNS records and services store only keys. Without these names, a namesake would get them when the same file is applied
again. The value is compressed JSON, which maps a name to the beginning of a node's id.
"""

import zlib
from collections.abc import Mapping

import msgspec

from smeg.errors import LocalError
from smeg.model.settings.merged_state import MergedState
from smeg.model.settings.name_merging import MAX_UNPACKED
from smeg.util.untrusted_json import parse_json

SETTING = "setup-names"


def read(state: MergedState) -> dict[str, str]:
    """The union of the concurrent versions, of which the winner takes precedence. Raises `LocalError` if one is
    malformed, because its names would pass to namesakes."""
    found: dict[str, str] = {}
    for version in reversed(state.concurrent):
        try:
            text = zlib.decompressobj().decompress(version.setting.value, MAX_UNPACKED)
            found |= msgspec.convert(parse_json(text), dict[str, str])
        except zlib.error, ValueError:
            message = "an admin has signed names of a set-up file that this node cannot read"
            raise LocalError("old-version", message, "upgrade this machine") from None
    return found


def pack(ids: Mapping[str, str]) -> bytes:
    return zlib.compress(msgspec.json.encode(ids, order="sorted"))
