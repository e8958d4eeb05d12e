"""The rights of a member can be changed while it is in the mesh, and nothing else changes with them."""

from ipaddress import IPv6Network

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.mesh.admin.certificate_renewal import LABEL, CertificateRenewer
from actors.mesh.admin.granting import changed_grant
from actors.mesh.context import MeshContext
from scenarios.simulated.simulation import Host
from smeg import messages as m
from smeg.documents.annexes import read_annex
from smeg.documents.certificates import Grant, Role
from smeg.errors import LocalError
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from tests.helpers.builders import QUICK, MadeMesh, NodeStore
from tests.mesh.worlds import context_of, only_via, quick_mesh, refusal, started_world

PREFIXES = st.builds(
    lambda number, length: IPv6Network((0x2001 << 112 | number << 96, 128)).supernet(new_prefix=length),
    st.integers(0, 7),
    st.sampled_from([16, 24, 32]),
)
GRANTS = st.builds(Grant, st.sampled_from(Role), st.lists(PREFIXES, max_size=4).map(tuple), st.booleans(), st.just(9))


def covered(prefix: IPv6Network, allowed: Grant) -> bool:
    return any(map(prefix.subnet_of, allowed.prefixes))


@QUICK
@given(GRANTS, PREFIXES, PREFIXES)
def test_a_granted_right_lasts_until_it_is_revoked(before: Grant, prefix: IPv6Network, other: IPv6Network) -> None:
    after = changed_grant(before, {"prefixes": [str(prefix)], "exit": True})
    assert covered(prefix, after)
    assert after.exit
    assert covered(other, before) <= covered(other, after)
    assert changed_grant(after, {"prefixes": [str(prefix)], "exit": True}) == after

    asked = {"prefixes": [str(prefix)], "exit": True, "revoke": True}
    if prefix in after.prefixes and not any(prefix != wider and prefix.subnet_of(wider) for wider in after.prefixes):
        left = changed_grant(after, asked)
        assert not covered(prefix, left)
        assert not left.exit
        assert set(left.prefixes) <= set(before.prefixes)
    else:
        with pytest.raises(LocalError, match="only a part"):
            changed_grant(after, asked)


def may(host: Host, node: str) -> tuple[str, list[str], bool]:
    """The rights of a member, as another host sees them."""
    member = next(each for each in host.dashboard.find("demo").table.values() if each.record.name == node)
    allowed = member.certified.grant
    return member.role.value, [str(prefix) for prefix in allowed.prefixes], allowed.exit


@pytest.mark.slow
def test_a_member_gets_and_loses_rights_with_its_address_unchanged() -> None:
    world = quick_mesh(13, 3)
    admin, peer, other = world.hosts
    address = next(row["address"] for row in peer.dashboard.members("demo")["members"] if row["self"])

    answer = admin.ask("grant", mesh="demo", node="host2", prefixes=["2001:db8::/32"], exit=True)
    assert answer["prefixes"] == ["2001:db8::/32"]
    assert world.run(10.0, lambda: may(other, "host2") == ("peer", ["2001:db8::/32"], True))
    admin.ask("grant", mesh="demo", node="host2", prefixes=["2001:db8::/32"], revoke=True)
    admin.ask("grant", mesh="demo", node="host2", role="client")
    assert world.run(10.0, lambda: may(other, "host2") == ("client", [], True))
    assert other.dashboard.find("demo").table[peer.key].record.wireguard == (), "the same record drops the endpoints"
    assert next(row["address"] for row in peer.dashboard.members("demo")["members"] if row["self"]) == address
    assert other.members("demo")["host2"] == "alive"
    with pytest.raises(LocalError, match="not an admin"):
        peer.ask("grant", mesh="demo", node="host2", role="peer")


def test_a_grant_that_is_refused_for_a_tag_changes_no_rights() -> None:
    world = quick_mesh(13, 2)
    admin, _ = world.hosts
    assert refusal(admin, "grant", node="host2", exit=True, tags=["no tag"]).code == "bad-argument"
    assert not world.run(5.0, lambda: may(admin, "host2")[2])


@pytest.mark.slow
def test_a_node_that_was_off_takes_its_new_rights_when_it_is_back_even_if_the_admin_was_off_in_between() -> None:
    world = quick_mesh(13, 3)
    admin, peer, other = world.hosts
    peer.kill()
    assert world.run(60.0, lambda: admin.members("demo")["host2"] != "alive")
    admin.ask("grant", mesh="demo", node="host2", exit=True)
    admin.kill()
    world.run(5.0)
    admin.start()
    world.run(30.0)
    peer.start()
    assert world.run(60.0, lambda: may(other, "host2")[2])


def test_a_pending_certificate_survives_a_restart_before_the_members_are_known() -> None:
    mesh = MadeMesh("granting")
    admin = mesh.founder("admin")
    peer = mesh.joined("peer", mesh.invite("peer"), admin)
    store = NodeStore(mesh.id)
    store.take([*admin.documents(), *peer.documents()])

    def started() -> tuple[MeshContext, CertificateRenewer]:
        context = context_of(mesh, admin, admin_seed=mesh.admin_seed)
        return context, CertificateRenewer(context)

    def offered(renewing: CertificateRenewer, now: float) -> bytes:
        renewing.act(Schedule(now))
        return context.publisher.annexes.body(LABEL)

    member = store.members[peer.key]
    first, as_exit = member.certified.grant, replace(member.certified.grant, exit=True)
    assert first != as_exit
    members = m.MembersChanged(mesh.id, store.members)
    context, renewing = started()
    context.directory.update(members)
    renewing.update(members, 0.0)
    renewing.offer(renewing.sign_offer(member, as_exit, is_required=True))
    first_body = offered(renewing, 0.0)
    assert first_body

    context, renewing = started()
    renewing.resume([read_annex(admin.annex(LABEL, body=first_body))])
    assert offered(renewing, 0.0) == b""
    context.directory.update(members)
    renewing.update(members, 1.0)
    assert offered(renewing, 2.0) == first_body
    assert renewing.newest_grant(member) == as_exit
    # The peer may have taken the first certificate already. So it needs the second one, although that only restores its
    # first rights.
    renewing.offer(renewing.sign_offer(member, first, is_required=True))
    newer = offered(renewing, 3.0)
    assert newer
    assert offered(renewing, 1000.0) == newer

    # After a crash, both annexes may be on disk, in any order.
    both = [read_annex(admin.annex(LABEL, counter, body)) for counter, body in ((1, first_body), (2, newer))]
    for annexes in (both, both[::-1]):
        context, renewing = started()
        renewing.resume(annexes)
        context.directory.update(members)
        renewing.update(members, 0.0)
        assert offered(renewing, 1.0) == newer


@pytest.mark.slow
def test_an_eviction_spares_the_members_that_a_changed_member_had_admitted() -> None:
    world = started_world(5, 4)
    # The changed member has the highest key, so it is looked at last.
    first, gone, admitted, changed = sorted(world.hosts, key=lambda host: host.key)
    first.ask("new-mesh", name="demo")
    token = first.ask("invite", mesh="demo", uses=2)["token"]
    for host in (changed, gone):
        host.ask("join-mesh", token=token)
    first.ask("admin-add", mesh="demo", node=changed.name)
    assert world.run(30.0, lambda: len(changed.ask("admin-list", mesh="demo")["admins"]) == 2)
    admitted.ask("join-mesh", token=changed.ask("invite", mesh="demo")["token"])
    assert world.run(30.0, lambda: admitted.name in first.members("demo"))
    first.ask("grant", mesh="demo", node=changed.name, exit=True)
    world.run(10.0)
    # The evicted member had used the same token as the changed one, whose first certificate admitted another member.
    first.ask("evict", mesh="demo", node=gone.name)
    world.run(10.0)
    left = {first.name, admitted.name, changed.name}
    assert all(set(host.members("demo")) == left for host in (first, admitted, changed))


def test_a_new_certificate_does_not_save_a_member_from_the_eviction_of_its_admitter() -> None:
    world = started_world(5, 3)
    admin, admitter, admitted = world.hosts
    admin.ask("new-mesh", name="demo")
    token = admin.ask("invite", mesh="demo", uses=2)["token"]
    admitter.ask("join-mesh", token=token)
    admitted.ask("join-mesh", token=only_via(admitter, token))
    assert world.run(10.0, lambda: admitted.name in admin.members("demo"))
    admin.ask("grant", mesh="demo", node=admitted.name, exit=True)
    assert world.run(10.0, lambda: may(admin, admitted.name)[2])
    answer = admin.ask("evict", mesh="demo", node=admitter.name)
    assert [(row["name"], row["stays"]) for row in answer["guests"]] == [(admitted.name, False)]
    assert world.run(10.0, lambda: set(admin.members("demo")) == {admin.name})
