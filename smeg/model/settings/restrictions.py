"""Names and merges the settings that hold *restrictions*: caps on permissions and expiry
(`smeg/documents/restrictions.py`).

| Name of the setting | Holder |
|---|---|
| `limit:INVITATION:NODE` | one membership. INVITATION is empty for the node that created the mesh. |
| `limit:INVITATION:` | all members that joined with the invitation, and have no restriction of their own |
| `limit:device:KEY:ADDED` | one addition of a device |

A change replaces the changes that its admin had seen. Concurrent changes all apply, so the stricter one wins.
"""

import re
from base64 import b32decode
from functools import reduce
from operator import and_
from typing import NamedTuple

from smeg.documents.addresses import key_text
from smeg.documents.keys import base32
from smeg.documents.records import CertifiedNode
from smeg.documents.restrictions import NO_RESTRICTION, Restriction, read_restriction
from smeg.model.devices.device_list import Device
from smeg.model.settings.merged_state import MergedState
from smeg.model.settings.tags import device_admission_id

PREFIX = "limit:"
DEVICE_PREFIX = PREFIX + "device:"
_KEY = "([a-z2-7]{51}[aq])"  # 32 bytes in base32. The last digit has only one bit.
_NAME = re.compile(f"{PREFIX}{_KEY}?:{_KEY}?")
_DEVICE_NAME = re.compile(f"{DEVICE_PREFIX}{_KEY}:[0-9]+")


class Holder(NamedTuple):
    """A membership or, without a `node`, an invitation. `invite` is the invitation's hash."""

    invite: bytes
    node: bytes = b""

    @classmethod
    def of(cls, certified: CertifiedNode) -> Holder:
        return cls(certified.joined_with or b"", certified.node)

    @property
    def setting(self) -> str:
        return f"{PREFIX}{base32(self.invite)}:{base32(self.node)}"


def holder_in(setting: str) -> Holder | None:
    """The inverse of `Holder.setting`. None for any other name."""
    match = _NAME.fullmatch(setting)
    if match is None or not any(match.groups()):
        return None
    return Holder(invite=_decode(match[1]), node=_decode(match[2]))


def device_setting_name(device: Device) -> str:
    return f"{DEVICE_PREFIX}{key_text(device.wireguard)}:{device_admission_id(device).decode()}"


def device_key_in(setting: str) -> bytes | None:
    match = _DEVICE_NAME.fullmatch(setting)
    return _decode(match[1]) if match else None


def _decode(key: str | None) -> bytes:
    return b32decode(f"{key}====", casefold=True) if key else b""


def merged_restriction(state: MergedState) -> Restriction:
    return reduce(and_, _concurrent_restrictions(state) or [NO_RESTRICTION])


def has_conflict(state: MergedState) -> bool:
    """Whether admins have signed different restrictions concurrently."""
    has_several_signers = len({each.by for each in state.settings}) > 1  # This is much cheaper than the merge.
    return has_several_signers and len(set(_concurrent_restrictions(state))) > 1


def _concurrent_restrictions(state: MergedState) -> list[Restriction]:
    return [read_restriction(each.setting.value) for each in state.concurrent]
