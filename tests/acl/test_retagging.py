"""After a change of tags, entities are right, and reuse what has not changed."""

from hypothesis import given
from hypothesis import strategies as st

from smeg.acl.entities import known_entities, member_entities
from smeg.documents.signed_settings import seal_setting
from smeg.model.settings.merged_state import merge_settings
from smeg.model.settings.tag_merging import write_tags
from smeg.model.settings.tags import invitation_setting_name, member_setting_name, merged_tags
from smeg.util.replacing import replace
from tests.helpers.builders import VERIFIER, WALL, MadeMesh, NodeStore
from tests.helpers.mesh_facts import facts_of

MESH = MadeMesh("retagging")
FOUNDER = MESH.founder("one")
INVITE = MESH.invite("team", uses=2)
INVITED = [MESH.joined(name, INVITE, FOUNDER) for name in ("two", "three")]
STORE = NodeStore(MESH.id)
STORE.take([document for node in (FOUNDER, *INVITED) for document in node.documents()])
INVITE_HASH = STORE.members[INVITED[0].key].certified.joined_with
UNTAGGED = facts_of(MESH.id, STORE.members)


def signed_tags(node, tags, version=1):
    """`node` is None for the tags of the invitation."""
    name = invitation_setting_name(INVITE_HASH) if node is None else member_setting_name(node.key)
    value = write_tags(tags, None if node is None else STORE.members[node.key].certified.joined_with)
    (signed,) = seal_setting(MESH.id, name, version, value, MESH.admin, MESH.admin_seed, WALL + version)
    return VERIFIER.read(signed.raw)


DOCUMENTS = [
    signed_tags(node, tags, version)
    for node in (None, FOUNDER, *INVITED)
    for version, tags in enumerate((["a"], ["guest"], []), 1)
]


def successor(facts, documents, members=STORE.members):
    settings = replace(facts.settings, documents={each.node: each for each in documents})
    return replace(facts, settings=settings, members=members)


STATES = st.tuples(st.lists(st.sampled_from(DOCUMENTS), max_size=4), st.sets(st.sampled_from([1, 2]), max_size=1))


@given(st.lists(STATES, min_size=8, max_size=8))
def test_entities_and_guests_do_not_depend_on_earlier_states(states) -> None:
    facts = facts_of(MESH.id, STORE.members)
    for documents, absent in states:
        members = STORE.members.change({INVITED[number - 1].key: None for number in absent})
        facts = successor(facts, documents, members)
        fresh = facts_of(MESH.id, members, admin_documents=documents)
        states = merge_settings(fresh.settings.documents.values())
        expected = [merged_tags(member, states).tags for member in members.values()]
        assert [entity.tags for entity in known_entities(facts)[:-1]] == expected
        assert known_entities(facts) == known_entities(fresh)
        assert facts.guests == fresh.guests
        assert list(facts.settings.states_with_prefix("tags:")) == sorted(states)


def test_only_the_retagged_member_gets_a_new_entity() -> None:
    before = member_entities(UNTAGGED)
    after = member_entities(successor(UNTAGGED, [signed_tags(FOUNDER, ["web"])]))
    assert [key for key in before if after[key] is not before[key]] == [FOUNDER.key]
