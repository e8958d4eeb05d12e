"""Expired tokens leave nothing behind when their last user is gone, and never work again."""

from copy import deepcopy

import pytest

from scenarios.simulated.simulation import Host
from smeg.documents.certificates import InviteCertificate
from smeg.documents.removes import ExpiredTokens, InviteRevocation, SettingPart
from smeg.documents.tokens import read_token
from smeg.errors import LocalError
from tests.mesh.token_steps import days_later, invite, newcomer, run_job, store
from tests.mesh.worlds import DAY, codes, days_pass, formed_mesh, only_via

pytestmark = pytest.mark.slow


def stored(host: Host, token: str) -> list[type]:
    """The types of the documents about a token on the disk of a host."""
    invitation = read_token(token).invite
    documents = [host.world.verifier.read(raw) for each in host.disk._documents.values() for raw in each.values()]
    tagged = (each for each in documents if isinstance(each, SettingPart | InviteRevocation) and each.token is not None)
    about = [each for each in tagged if invitation.document.hash.startswith(each.token.invite)]
    return [type(each) for each in (*about, *(each for each in documents if each == invitation))]


def agree(*hosts: Host) -> bool:
    return len({store(host).replica.digest.of() for host in hosts}) == 1


def test_tokens_go_with_their_last_user_and_the_others_stay() -> None:
    world = formed_mesh(2, repair_interval=20.0)
    admin, member = world.hosts
    used, shared, _, cancelled = gone = [invite(admin, uses=uses) for uses in (1, 5, 1, 2)]
    valid, of_server = invite(admin, expires=30 * DAY), invite(admin, ephemeral=False, tags=["server"])
    for token, leaves in ((used, True), (shared, True), (shared, False), (cancelled, True)):
        run_job(world, token, leaves)
    (row,) = (row for row in admin.ask("list-tokens", mesh="demo")["tokens"] if row["uses"] == 2)
    admin.ask("cancel-token", mesh="demo", token=row["id"])
    server = newcomer(world)
    server.ask("join-mesh", token=of_server)
    world.run(60.0)
    assert set(stored(member, cancelled)) == {InviteCertificate, SettingPart, InviteRevocation}
    days_later(world)
    assert [stored(host, token) for host in (admin, member, server) for token in gone] == [[]] * 12
    newcomer(world).ask("join-mesh", token=valid)
    world.run(5.0)
    tags = [row["tags"] for row in member.dashboard.members("demo")["members"] if row.get("tags")]
    assert sorted(tags) == [["ci"], ["server"]]
    assert agree(admin, member, server)
    assert member.ask("history", mesh="demo")["missing"] == 0
    days_pass(world, -3)
    with pytest.raises(LocalError) as caught:
        newcomer(world).ask("join-mesh", token=only_via(member, cancelled))
    assert caught.value.problem.code == "token-expired"


@pytest.mark.long
def test_a_retired_token_stays_ended_when_clocks_go_back_and_a_stale_peer_returns() -> None:
    world = formed_mesh(3, repair_interval=20.0)
    admin, peer, stale = world.hosts
    token = invite(admin, tags=[])
    stale.crash()
    run_job(world, token)
    days_later(world)
    assert stored(peer, token) == []
    days_pass(world, -3)
    with pytest.raises(LocalError) as caught:
        newcomer(world).ask("join-mesh", token=only_via(peer, token))
    assert caught.value.problem.code == "token-expired"
    late = newcomer(world)
    world.network.partition([stale.station.curve, late.station.curve])
    stale.start()
    world.run(5.0)
    late.ask("join-mesh", token=only_via(stale, token))
    world.network.heal()
    assert world.run(200.0, lambda: "membership-orphaned" in codes(late))
    assert world.run(200.0, lambda: agree(admin, peer, stale))
    assert late.name not in stale.members("demo")
    newcomer(world).ask("join-mesh", token=only_via(admin, invite(admin, expires=600)))


@pytest.mark.long
def test_a_restored_admin_revives_no_token_and_ends_none_that_it_does_not_know() -> None:
    world = formed_mesh(2, repair_interval=20.0)
    admin, member = world.hosts
    old = invite(admin, uses=2)
    run_job(world, old)
    backup = deepcopy(admin.disk._documents), dict(admin.disk._manifests)
    unknown, of_server = invite(admin, expires=10 * DAY), invite(admin, ephemeral=False, expires=60)
    server = newcomer(world)
    server.ask("join-mesh", token=of_server)
    days_later(world)
    admin.crash()
    admin.disk._documents, admin.disk._manifests = backup
    admin.start()
    world.run(5.0)
    later = invite(admin)
    days_later(world)
    assert [stored(host, token) for host in (admin, member) for token in (old, later)] == [[]] * 4
    assert agree(admin, member, server)
    assert server.name in member.members("demo")
    newcomer(world).ask("join-mesh", token=unknown)


@pytest.mark.long
def test_an_admin_on_the_smaller_side_of_a_partition_retires_nothing() -> None:
    world = formed_mesh(5, repair_interval=20.0)
    admin, beside, *_ = world.hosts
    job = newcomer(world)
    job.ask("join-mesh", token=invite(admin))
    world.run(5.0)
    world.network.partition([admin.station.curve, beside.station.curve])
    world.run(100.0)
    days_later(world)
    assert job.key not in store(admin).replica.records
    assert not any(isinstance(each, ExpiredTokens) for each in store(admin).replica.admin_documents.values())
    world.network.heal()
    assert world.run(300.0, lambda: job.key in store(admin).roster.members)
