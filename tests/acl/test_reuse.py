"""A question about a large mesh parses nothing again that an earlier one has parsed."""

from __future__ import annotations

from smeg.acl.entities import known_entities
from smeg.acl.parser import read
from smeg.documents.signed_settings import seal_setting
from smeg.model.settings.merged_state import merge_settings
from smeg.model.settings.tag_merging import write_tags
from smeg.model.settings.tags import member_setting_name, merged_tags
from smeg.util.replacing import replace
from tests.helpers.builders import VERIFIER, WALL, MadeMesh, NodeStore
from tests.helpers.mesh_facts import facts_of

MESH = MadeMesh("reuse")
FOUNDER = MESH.founder("one")
STORE = NodeStore(MESH.id)
STORE.take(FOUNDER.documents())
MEMBER = STORE.members[FOUNDER.key]
VALUE = write_tags(["web"], MEMBER.certified.joined_with)
(SIGNED,) = seal_setting(MESH.id, member_setting_name(FOUNDER.key), 1, VALUE, MESH.admin, MESH.admin_seed, WALL)
TAGS = VERIFIER.read(SIGNED.raw)


def test_the_tags_of_a_member_are_parsed_once() -> None:
    first, second = (merged_tags(MEMBER, merge_settings([TAGS])) for _ in range(2))
    assert first.tags == {"web"}
    assert first is second


def test_the_settings_of_three_times_the_design_size_are_merged_once() -> None:
    documents = [replace(TAGS, setting=f"tags:{number}", document=_numbered(number)) for number in range(9000)]
    first, second = (merge_settings(documents) for _ in range(2))
    assert len(first) == len(documents)
    assert all(first[name] is second[name] for name in first)


def _numbered(number: int):
    return replace(TAGS.document, raw=b"%d" % number, hash=b"%d" % number)


def test_the_entities_are_listed_once_for_each_state_of_the_mesh() -> None:
    untagged = facts_of(MESH.id, STORE.members)
    assert known_entities(untagged) is known_entities(untagged)

    tagged = replace(untagged, settings=facts_of(MESH.id, STORE.members, admin_documents=[TAGS]).settings)
    assert known_entities(tagged)[0].tags == {"web"}


def test_a_text_is_parsed_once() -> None:
    assert read("allow: []") is read("allow: []")
