"""Encodes the owner of a member or device as tags, which admins sign.

| Tag | Meaning |
|---|---|
| `user--ada` | The id of an owner that an admin has named. |
| `sso--HASH` | The id of an owner who has signed in at a sign-on service. |
| `sso-name--ada` | That person's name. She may have chosen it, so it gives no access. |
| `sso-tag--dev` | The tag `dev` comes from a group of hers, and not from an admin. |
| `sso-state--sign-in` | Her leases are not extended until she signs in again. |
"""

from collections.abc import Collection, Iterable
from typing import NamedTuple

from smeg.errors import LocalError
from smeg.util.dns_labels import is_label, label_or_text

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
        return Owner(id_, id_.removeprefix(NAMED))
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
    return [Owner(id_, known.get(id_, id_.removeprefix(NAMED))) for id_ in ids]


def has_owner(tags: Collection[str], label: str) -> bool:
    """Whether a label is the id or the name of any owner in these tags."""
    return any(is_called(owner, label) for owner in (owner_of(tags), *owners_of(tags)))


def is_called(owner: Owner | None, label: str) -> bool:
    """Whether a label is this owner's id or name. Nobody can pose as another by taking an id as a name."""
    if owner is None:
        return False
    if is_owner_id(label):
        return label == owner.id
    return label == owner.name


def owner_tag(name: str) -> str:
    """The id of the owner that an admin calls `name`, which may be an id. Raises `LocalError`."""
    label = label_or_text(name.removeprefix("user:"))
    if is_owner_id(label) and is_label(label) and label != SELF:
        return label
    if not is_label(label) or not is_label(NAMED + label) or NAMED + label == SELF:
        hint = "give a short name of letters, digits and -, such as ada"
        raise LocalError("bad-argument", f"{name[:60]!r} cannot be the name of an owner", hint)
    return NAMED + label


def without_owner(tags: Collection[str]) -> frozenset[str]:
    """The tags that stay when a machine changes hands. Those from the former owner's groups do not."""
    return frozenset(tag for tag in ordinary_tags(tags) if FROM_GROUP + tag not in tags)
