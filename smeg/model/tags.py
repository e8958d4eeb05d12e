"""The tags of members, such as `server`, by which rules name them.

Only admins give tags. They sign them as settings of the mesh, for a member or for everybody who joins with an
invitation. So a change counts at once, whether the member is up or not. A member that was evicted and is invited again
has only the tags of its new invitation.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import orjson

from smeg.dns_labels import LABEL_RULE, did_you_mean, is_label, label_or_text
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey, base32
from smeg.documents.records import Member
from smeg.documents.signed_settings import Setting
from smeg.errors import LocalError

_PREFIX = "tags:"
MAX_TAGS = 32
"""tags of one member."""
NONE: frozenset[str] = frozenset()


def of_member(node: NodeKey) -> str:
    """The name of the setting with the tags of a member."""
    return _PREFIX + node_id(node)


def of_invitation(invite: bytes) -> str:
    """The name of the setting with the tags of the members that join with an invitation. `invite` is its hash."""
    return _PREFIX + "invitation:" + base32(invite)


def value(tags: Iterable[str], entrance: bytes | None = None) -> bytes:
    """The value of a setting. `entrance` is the hash of the invitation with which the member came in, if any."""
    return orjson.dumps({"tags": sorted(tags), "entrance": base32(entrance or b"")})


def checked(tags: Iterable[object]) -> frozenset[str]:
    """Tags that somebody has typed, as DNS labels. Raises `LocalError` if any of these cannot be a tag."""
    found = frozenset(label_or_text(str(tag)) for tag in tags)
    for tag in found:
        if not is_label(tag):
            # Only rules write `tag:` before a tag.
            name = tag.removeprefix("tag:")
            suggestion = f" (did you mean {name}?)" if is_label(name) else did_you_mean(name)
            raise LocalError(
                "bad-argument", f"the tag {tag[:60]!r} is not {LABEL_RULE}{suggestion}", "choose another word"
            )
    return _limited(found)


def changed(before: Iterable[str], named: frozenset[str], revoke: bool) -> frozenset[str]:
    """A member's tags after `named` ones are given or taken away. Raises `LocalError`.

    Release 3 signed tags beyond ASCII as they were typed, and no rule matches those. They go when they are named.
    """
    others = frozenset(tag for tag in before if label_or_text(tag) not in named)
    return others if revoke else _limited(others | named)


def _limited(tags: frozenset[str]) -> frozenset[str]:
    if len(tags) > MAX_TAGS:
        raise LocalError("bad-argument", f"a member can have {MAX_TAGS} tags, not {len(tags)}", "leave some out")
    return tags


def tags_of(member: Member, settings: Mapping[str, Setting]) -> frozenset[str]:
    """A member's own tags count instead of those of its invitation."""
    entrance = member.certified.joined_with
    own = settings.get(of_member(member.key))
    if own is not None and (found := _read(own.value, entrance)) is not None:
        return found
    invited = settings.get(of_invitation(entrance)) if entrance is not None else None
    if invited is None:
        return NONE
    return _read(invited.value, None) or NONE


def tags_of_members(
    members: Mapping[NodeKey, Member], settings: Mapping[str, Setting]
) -> dict[NodeKey, frozenset[str]]:
    """The members that have tags."""
    if not any(name.startswith(_PREFIX) for name in settings):
        return {}
    found = ((key, tags_of(member, settings)) for key, member in members.items())
    return {key: tags for key, tags in found if tags}


def _read(content: bytes, entrance: bytes | None) -> frozenset[str] | None:
    """The tags in a setting. None if they are for an earlier membership."""
    try:
        match orjson.loads(content):
            case {"tags": list(tags), "entrance": str(of)} if of == base32(entrance or b""):
                return frozenset(tag for tag in tags if isinstance(tag, str))
    except ValueError:
        pass
    return None
