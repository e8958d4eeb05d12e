"""The manifest lists the documents that restrict access, so that a node without them fails closed."""

import pytest

from actors.membership.recovery import Recovery
from smeg.documents.signed_settings import seal_setting
from smeg.model.settings import reaches, tags
from smeg.model.settings.enforced_rules import SETTING
from smeg.model.settings.tag_merging import write_tags
from smeg.model.storage.manifest import Loss, Topic
from tests.helpers.builders import WALL, MadeMesh, NodeStore

MESH = MadeMesh("manifest")
FOUNDER, OTHER = MESH.founder(), MESH.founder("other")


def after_losing(*documents):
    """A store that has only the two members, and its recovery by the manifest of one that also had these documents."""
    damaged = NodeStore(MESH.id)
    damaged.take([*FOUNDER.documents(), *OTHER.documents()])
    intact = damaged.fork()
    intact.take(each.raw for each in documents)
    recovery = Recovery(intact.store, "home")
    recovery.request_manifest_save()
    (saved,) = recovery.update()
    return damaged, Recovery(damaged.store, "home", saved.manifest)


def test_lost_rules_deny_everything_until_they_are_back():
    (rules,) = seal_setting(MESH.id, SETTING, 1, b"rules", MESH.admin, MESH.admin_seed, WALL)
    store, recovery = after_losing(rules)
    assert recovery.loss == Loss((Topic.RULES,), denies_all=True)
    store.take([rules.raw])
    assert recovery.loss is None


def test_a_node_whose_eviction_is_lost_stays_out():
    store, recovery = after_losing(MESH.evict(OTHER))
    assert list(recovery.without_evicted(store.members)) == [FOUNDER.key]


@pytest.mark.parametrize(("tag", "denies_all"), [("guest", True), ("server", False)])
def test_lost_tags_deny_everything_in_a_mesh_with_guests_although_it_has_no_rules(tag, denies_all):
    setting, value = tags.member_setting_name(OTHER.key), write_tags([tag], admission_id=None)
    _, recovery = after_losing(*seal_setting(MESH.id, setting, 1, value, MESH.admin, MESH.admin_seed, WALL))
    assert recovery.loss == Loss((Topic.TAGS,), denies_all)


def test_a_reach_is_listed_under_the_topic_of_tags():
    setting = reaches.setting_name("user--priya")
    _, recovery = after_losing(*seal_setting(MESH.id, setting, 1, b"{}", MESH.admin, MESH.admin_seed, WALL))
    assert recovery.loss.topics == (Topic.TAGS,)
