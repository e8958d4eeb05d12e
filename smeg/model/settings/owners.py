"""Encodes the owner of a member or device as tags, which admins sign.

| Tag | Meaning |
|---|---|
| `user--ada` | The id of an owner that an admin has named. |
| `user--ada--person2` | The id of the next person with that name, after `evict-owner` has *ended* the first. |
| `sso--HASH` | The id of an owner who has signed in at a sign-on service. |
| `sso-name--ada` | That person's name. She may have chosen it, so it gives no access. |
| `sso-tag--dev` | The tag `dev` comes from a group of hers, and not from an admin. |
| `sso-state--sign-in` | Her leases are not extended until she signs in again. |
"""

import re
from collections.abc import Collection, Container, Iterable
from itertools import count
from typing import NamedTuple

from smeg.errors import LocalError
from smeg.util.dns_labels import did_you_mean, is_label, label_or_text

NAMED = "user--"
SIGNED_IN = "sso--"
NAME = "sso-name--"
FROM_GROUP = "sso-tag--"
NEEDS_SIGN_IN = "sso-state--sign-in"
GUEST = "guest"
"""The tag of guests, who reach only what is named for them."""
WHO_IS_WHO = "`smeg-sso status` on the sign-on host shows the address of each id"
SELF = f"{NAMED}self"
"""Stands for `user:self` in signed rules. No machine has it, so as a plain tag it allows nothing."""
ENDED = "ended-owner:"
"""The prefix of the setting by which `evict-owner` retires an id, so that no namesake inherits its rules."""
_NUMBERED = re.compile(r"(.+)--person([1-9][0-9]{0,5})")


class Owner(NamedTuple):
    id: str
    name: str


def is_owner_id(tag: str) -> bool:
    return tag.startswith((NAMED, SIGNED_IN))


def is_reserved(tag: str) -> bool:
    return tag.startswith((NAMED, SIGNED_IN, NAME, FROM_GROUP, NEEDS_SIGN_IN))


def ordinary_tags(tags: Iterable[str]) -> list[str]:
    return [tag for tag in tags if not is_reserved(tag)]


def owner_of(tags: Collection[str]) -> Owner | None:
    """The first of `owners_of`, for where only one fits."""
    id_ = min(filter(is_owner_id, tags), default=None)
    if id_ is None:
        return None
    if not id_.startswith(SIGNED_IN):
        return Owner(id_, name_in(id_))
    names = (tag.removeprefix(NAME) for tag in tags if tag.startswith(NAME))
    return Owner(id_, min(names, default=id_))


def owners_of(tags: Collection[str]) -> list[Owner]:
    """A machine's owners: several if admins have set them concurrently. Each of them has access through the machine.

    The tags do not say which name belongs to which of two people who have signed in, so these go by their ids."""
    ids = sorted(filter(is_owner_id, tags))
    names = [tag.removeprefix(NAME) for tag in tags if tag.startswith(NAME)]
    signed_in = [id_ for id_ in ids if id_.startswith(SIGNED_IN)]
    known: dict[str, str] = {}
    if names and len(signed_in) == 1:
        known[signed_in[0]] = min(names)
    return [Owner(id_, known.get(id_, name_in(id_))) for id_ in ids]


def has_owner(tags: Collection[str], label: str) -> bool:
    """Whether a label is the id or the name of any owner in these tags."""
    return any(is_called(owner, label) for owner in (owner_of(tags), *owners_of(tags)))


def is_called(owner: Owner | None, label: str) -> bool:
    """Whether a label is this owner's id or name. Nobody can pose as another by taking an id as a name."""
    if owner is None:
        return False
    if id_ := id_in(label):
        return id_ == owner.id
    return label == owner.name


def name_in(id_: str) -> str:
    """The name of a person whom an admin has named. One who has signed in goes by her id."""
    numbered = _NUMBERED.fullmatch(id_)
    return (numbered[1] if numbered else id_).removeprefix(NAMED)


def unique_name(id_: str) -> str:
    """What users type to tell namesakes apart, such as `ada--person1`. The inverse of `id_in`."""
    if id_.startswith(NAMED) and not _NUMBERED.fullmatch(id_):
        id_ += "--person1"
    return id_.removeprefix(NAMED)


def id_in(label: str) -> str | None:
    """The id for an id or a unique name. None for a name that several people may have."""
    if is_owner_id(label):
        return label
    numbered = _NUMBERED.fullmatch(label)
    return _numbered_id(numbered[1], int(numbered[2])) if numbered else None


def _numbered_id(name: str, number: int) -> str:
    return NAMED + name if number == 1 else f"{NAMED}{name}--person{number}"


def next_id(name: str, ended: Container[str]) -> str:
    """The id of the person whom admins call `name` now."""
    ids = (_numbered_id(name, number) for number in count(1))
    return next(each for each in ids if each not in ended)


def owner_tag(name: str, ended: Container[str] = ()) -> str:
    """The id of the owner that an admin calls `name`, which may be an id. Raises `LocalError`."""
    label = label_or_text(name.removeprefix("user:"))
    id_ = id_in(label) or next_id(label, ended)
    if not is_label(label) or not is_label(id_) or id_ == SELF:
        suggestion = did_you_mean(name.removeprefix("user:").partition("@")[0]) or _local_part(name)
        hint = "give a short name of letters, digits and -, such as ada"
        raise LocalError("bad-argument", f"{name[:60]!r} cannot be the name of an owner{suggestion}", hint)
    return id_


def _local_part(address: str) -> str:
    name, at, _ = address.partition("@")
    return f" (did you mean {name}?)" if at and is_label(name) else ""


def without_owner(tags: Collection[str]) -> frozenset[str]:
    """The tags that stay when a machine changes hands. Those from the former owner's groups do not."""
    return frozenset(tag for tag in ordinary_tags(tags) if FROM_GROUP + tag not in tags)
