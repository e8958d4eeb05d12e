"""The Rules actor: a new interface stays closed until its rules are known, and the table follows the devices."""

from ipaddress import IPv6Network

import pytest

from actors.acl.actor import RulesActor
from actors.acl.core import MAX_ADMIN_REPORT_DELAY
from actors.membership.snapshots import CLOCK_CHECK_SECONDS
from actors.runtime.virtual import VirtualRuntime
from smeg import messages as m
from smeg.acl.in_memory import DryRunRulesTable
from smeg.acl.nft_table import open_filter
from smeg.documents.addresses import overlay_address
from smeg.documents.keys import wireguard_text
from smeg.model.membership.members import Members
from smeg.model.settings.enforced_rules import FallbackPolicy
from smeg.util.replacing import replace
from tests.helpers.builders import VERIFIER, MadeMesh, NodeStore
from tests.helpers.mesh_facts import facts_changed
from tests.mesh.admins_world import MESH, AdminsWorld

HOME = MadeMesh("home")
PHONE_KEY = b"p" * 32


def test_a_new_interface_is_closed_until_the_node_knows_whether_the_mesh_has_rules() -> None:
    actor = RulesActor(VirtualRuntime(1).host("host"), HOME.founder("own").key)

    def filters_after(message: m.InterfaceReady | m.MeshStarted | m.FactsChanged) -> list[object]:
        sent = [*actor.handle(message, 0.0), *actor.settle(0.0)]
        return [each.filter for each in sent if isinstance(each, m.FilterWanted)]

    assert filters_after(m.InterfaceReady(HOME.id, "smeg-home", "kernel", 51820)) == [None]
    assert filters_after(m.MeshStarted(HOME.id, "home", "fd00::1", "smeg-home")) == [], (
        "the documents are still loading"
    )
    assert filters_after(facts_changed(HOME.id, Members())) == [open_filter("smeg-home", "")]


def test_the_interface_of_a_former_key_is_allowed_once_a_table_with_it_has_loaded() -> None:
    actor = RulesActor(VirtualRuntime(1).host("host"), HOME.founder("own").key)

    def after(*messages: object) -> list[object]:
        return [sent for each in messages for sent in (*actor.handle(each, 0.0), *actor.settle(0.0))]

    def last_table(sent: list[object]) -> m.FilterWanted:
        return [each for each in sent if isinstance(each, m.FilterWanted)][-1]

    def allowed_by(table: m.FilterWanted) -> list[str]:
        sent = after(m.FilterLoaded(HOME.id, table.number, table.version, None, FallbackPolicy.OPEN))
        return [each.former_interface for each in sent if isinstance(each, m.TunnelsAllowed)]

    ready = m.InterfaceReady(HOME.id, "smeg-home", "kernel", 51820)
    started = m.MeshStarted(HOME.id, "home", "fd00::1", "smeg-home")
    before = last_table(after(ready, started, facts_changed(HOME.id, Members())))
    during = last_table(after(replace(ready, former_interface="smeg-home-abc")))
    assert allowed_by(before) == [""]
    assert allowed_by(during) == ["smeg-home-abc"]


@pytest.mark.parametrize("is_admin", [True, False])
def test_only_an_admin_reports_at_once_in_a_large_mesh(is_admin: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("actors.acl.core.REPORTS_PER_SECOND", 0.001)
    own, store = HOME.founder("own"), NodeStore(HOME.id)
    store.take(own.documents())
    admins = (VERIFIER.read(HOME.admin.raw),) if is_admin else ()
    facts = replace(facts_changed(HOME.id, store.members), authority=m.AuthorityChanged(HOME.id, {}, admins))

    actor = RulesActor(VirtualRuntime(1).host("host"), own.key, DryRunRulesTable)
    actor.handle(m.InterfaceReady(HOME.id, "smeg-home", "kernel", 51820), 0.0)
    actor.handle(m.MeshStarted(HOME.id, "home", "fd00::1", "smeg-home"), 0.0)
    actor.handle(facts, 0.0)
    sent = [*actor.settle(0.0), *actor.settle(MAX_ADMIN_REPORT_DELAY)]
    assert any(isinstance(each, m.RulesEnforced) for each in sent) == is_admin


@pytest.mark.slow
def test_the_table_of_a_peer_protects_a_device_while_the_device_is_valid() -> None:
    world = AdminsWorld(1, hosts=2, admins=1)
    admin, peer = world.hosts
    admin.apply(22)
    phone = IPv6Network(overlay_address(admin.dashboard.find(MESH).id, PHONE_KEY))

    def is_protected() -> bool:
        return any(phone in target.networks for target in peer.table._targets or ())

    world.run(2.0)
    peer.do("add-device", name="phone", wireguard=wireguard_text(PHONE_KEY), expires=600)
    assert world.run(5.0, is_protected)
    world.run(5.0)
    peer.runtime.wall_error += 1000
    assert world.run(CLOCK_CHECK_SECONDS + 0.1, lambda: not is_protected())
    peer.runtime.wall_error -= 1000
    assert world.run(CLOCK_CHECK_SECONDS + 0.1, is_protected)
    peer.do("delete-static", name="phone")
    assert world.run(5.0, lambda: not is_protected())
