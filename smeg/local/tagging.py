"""Signs the tags of members, by which the rules of a mesh name them."""

from __future__ import annotations

from collections.abc import Iterable

from smeg.documents.records import Member
from smeg.local.authority import Authority
from smeg.local.directory import MemberDirectory
from smeg.model.tags import checked, of_invitation, of_member, tags_of, value


class Tagging:
    def __init__(self, directory: MemberDirectory, authority: Authority) -> None:
        self._directory = directory
        self._authority = authority

    def invite(self, invite: bytes, tags: Iterable[object]) -> tuple[bytes, ...]:
        """The documents that give tags to everybody who joins with an invitation. `invite` is its hash. Raises
        `LocalError`."""
        found = checked(tags)
        return self._authority.set(of_invitation(invite), value(found), None) if found else ()

    def change(self, member: Member, tags: Iterable[object], revoke: bool) -> tuple[tuple[bytes, ...], list[str]]:
        """The documents that give tags to a member, or take them away, and all tags that it has then. Raises
        `LocalError`."""
        settings = self._directory.settings()
        before, named = tags_of(member, settings), checked(tags)
        after = checked(before - named if revoke else before | named)
        if after == before:
            return (), sorted(after)
        name = of_member(member.key)
        return self._authority.set(name, value(after, member.certified.joined_with), settings.get(name)), sorted(after)
