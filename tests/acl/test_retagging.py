"""After a change of tags, entities are right, and reuse what has not changed."""

from __future__ import annotations

from smeg.acl.entities import KnownEntities, known_entities
from smeg.documents.signed_settings import seal_setting
from smeg.model.settings.tag_merging import write_tags
from smeg.model.settings.tags import member_setting_name
from smeg.util.replacing import replace
from tests.helpers.builders import VERIFIER, WALL, MadeMesh, NodeStore
from tests.helpers.mesh_facts import facts_of

MESH = MadeMesh("retagging")
FOUNDER = MESH.founder("one")
STORE = NodeStore(MESH.id)
STORE.take(FOUNDER.documents())
UNTAGGED = facts_of(MESH.id, STORE.members)


def with_tags(*tags: str):
    value = write_tags(tags, STORE.members[FOUNDER.key].certified.joined_with)
    (signed,) = seal_setting(MESH.id, member_setting_name(FOUNDER.key), 1, value, MESH.admin, MESH.admin_seed, WALL)
    settings = facts_of(MESH.id, STORE.members, admin_documents=[VERIFIER.read(signed.raw)]).settings
    return replace(UNTAGGED, settings=settings)


def test_an_entity_follows_each_change_of_its_tags() -> None:
    known = KnownEntities(MESH.id)
    for facts, tags in ((UNTAGGED, set()), (with_tags("a"), {"a"}), (with_tags("b"), {"b"}), (UNTAGGED, set())):
        known.update(facts)
        assert known.of_members[FOUNDER.key].tags == tags


def test_the_tags_of_a_member_are_looked_up_once_for_each_state_of_the_settings() -> None:
    settings, member = with_tags("web").settings, STORE.members[FOUNDER.key]
    assert settings.tags_of(member) is settings.tags_of(member)


def test_the_addresses_of_a_member_outlast_a_change_of_tags() -> None:
    assert known_entities(with_tags("web"))[0].real_prefix is known_entities(UNTAGGED)[0].real_prefix
