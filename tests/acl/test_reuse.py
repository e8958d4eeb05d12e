"""A question about a large mesh parses nothing again that an earlier one has parsed."""

from smeg.acl.effective_rules import signed_access
from smeg.acl.entities import known_entities
from smeg.acl.parser import read
from smeg.documents.signed_settings import seal_setting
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


def test_a_change_of_one_setting_merges_no_other_again() -> None:
    documents = [replace(TAGS, setting=f"tags:{n}", node=b"%d" % n, document=_numbered(n)) for n in range(100)]
    before = facts_of(MESH.id, STORE.members, admin_documents=documents).settings
    unchanged = dict(before.merged_states)
    after = replace(before, documents={**before.documents, TAGS.node: TAGS})
    assert merged_tags(MEMBER, after.merged_states).tags == {"web"}
    assert len(unchanged) == 100
    assert all(after.merged_states[name] is state for name, state in unchanged.items())


def _numbered(number: int):
    return replace(TAGS.document, raw=b"%d" % number, hash=b"%d" % number)


def test_the_entities_are_listed_once_for_each_state_of_the_mesh() -> None:
    untagged = facts_of(MESH.id, STORE.members)
    assert known_entities(untagged) is known_entities(untagged)

    tagged = replace(untagged, settings=facts_of(MESH.id, STORE.members, admin_documents=[TAGS]).settings)
    assert known_entities(tagged)[0].tags == {"web"}


def test_the_rules_are_resolved_once_for_each_state_of_the_mesh() -> None:
    facts = facts_of(MESH.id, STORE.members)
    assert signed_access(facts) is signed_access(facts)


def test_a_text_is_parsed_once() -> None:
    assert read("allow: []") is read("allow: []")
