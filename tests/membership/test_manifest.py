"""The manifest lists the documents that restrict access, so that a node without them fails closed."""

from actors.membership.recovery import Recovery
from smeg.documents.signed_settings import seal_setting
from smeg.model.settings.enforced_rules import SETTING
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
