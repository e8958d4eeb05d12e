"""Revocations and ends in simulated meshes: they bind without their holder, and without an admin."""

import pytest

from actors.membership.core import Membership
from actors.mesh.identity.own_certificate import OwnCertificate
from smeg.documents.restrictions import NO_RESTRICTION
from smeg.errors import LocalError
from tests.mesh.worlds import DAY, codes, days_left, days_pass, only_via, quick_mesh, refusal, started_world

pytestmark = pytest.mark.slow

SUBNETS = ["2001:db8:1::/48", "192.168.7.0/24"]
ROLES = ["client", pytest.param("peer", marks=pytest.mark.slow)]


class Team:
    """An admin, a server, and a guest that has joined with the options `invitation`."""

    def __init__(self, **invitation):
        self.world = started_world(1, 3)
        self.admin, self.server, self.guest = self.world.hosts
        self.admin.ask("new-mesh", name="demo")
        self.join(self.server)
        if invitation:
            self.join(self.guest, **invitation)

    def join(self, host, **invitation):
        host.ask("join-mesh", token=self.admin.ask("invite", mesh="demo", **invitation)["token"])
        self.world.run(5)

    def grant(self, node=None, by=None, **arguments):
        return (by or self.admin).ask("grant", mesh="demo", node=(node or self.guest).name, **arguments)

    def is_connected(self):
        pairs = (self.server, self.guest), (self.guest, self.server)
        return all(row(*pair).get("state") == "alive" and has_tunnel(*pair) for pair in pairs)


def row(host, about):
    return next((each for each in host.dashboard.members("demo")["members"] if each["name"] == about.name), {})


def has_tunnel(host, to):
    own = to.dashboard.find("demo")
    member = own.table.get(own.own) or own.past_end[own.own]
    plan = host.dashboard.find("demo").plan
    return plan is not None and member.certified.wireguard in plan.peers


def notes(host):
    return {note["code"] for note in host.dashboard.status(None, 0.0).get("notes", ())}


def restart(host):
    host.crash()
    host.start()


def ignore_limits(monkeypatch, host):
    """From its next start, the host applies no restriction, and adopts a narrower certificate only for a new key."""
    key, begin, offers = host.dashboard.node, Membership.begin, OwnCertificate._offers

    def begin_without_limits(core, now):
        if core._own == key:
            core.store.roster.restrictions.of = lambda certified: NO_RESTRICTION
        return begin(core, now)

    def wide_offers(own):
        is_wide = own._publisher.certified.grant.exit and own._committer.stored.planned is None
        return (each for each in offers(own) if own._directory.own != key or each.certified.grant.exit or not is_wide)

    monkeypatch.setattr(Membership, "begin", begin_without_limits)
    monkeypatch.setattr(OwnCertificate, "_offers", wide_offers)


@pytest.mark.parametrize("role", ROLES)
def test_access_ends_without_an_admin_and_an_extension_brings_the_member_back(role):
    team = Team(role=role, lasts=40)
    before = row(team.server, team.guest)
    team.admin.crash()
    team.world.run(before["ends"] - team.server.runtime.wall() - 12)
    assert "access-ending" not in notes(team.guest)
    team.world.run(11)
    assert team.is_connected()
    assert "access-ending" in notes(team.guest)
    team.world.run(2)
    assert not has_tunnel(team.server, team.guest)
    expired = {key: before[key] for key in ("node", "name", "ends")} | {"tags": []}
    assert team.server.dashboard.members("demo")["expired"] == [expired]
    restart(team.guest)
    team.admin.start()
    team.world.run(20)
    (problem,) = team.guest.dashboard.status(None, 0.0)["problems"]
    assert problem["code"] == "membership-expired"
    assert f"ask an admin ({team.admin.name})" in problem["hint"]

    assert team.grant(never_expires=True)["ends"] is None
    assert team.world.run(30, team.is_connected)
    assert row(team.server, team.guest)["address"] == before["address"]
    assert team.world.run(10, lambda: not codes(team.guest))
    assert not team.grant(never_expires=True)["changed"]


@pytest.mark.parametrize("role", ["client", "peer"])
@pytest.mark.parametrize("limited", [["guest"], ["server"], ["guest", "server"]], ids="+".join)
def test_a_member_that_has_missed_extensions_reconnects_without_an_admin(role, limited):
    team = Team(role=role)
    for name in limited:
        team.grant(getattr(team, name), lasts=DAY)
    team.world.run(5)
    team.world.network.partition([team.guest.station.curve])
    team.world.run(60)
    for name in limited:
        team.grant(getattr(team, name), lasts=9 * DAY)
    team.world.run(5)
    team.admin.crash()
    days_pass(team.world, 3)
    restart(team.server)
    team.world.run(60)
    team.world.network.heal()
    assert team.world.run(60, team.is_connected)


def test_a_member_that_was_shortened_while_it_was_off_learns_why_it_is_out():
    team = Team(role="client", lasts=DAY)
    team.guest.crash()
    team.grant(lasts=5)
    team.world.run(10)
    team.guest.start()
    assert team.world.run(60, lambda: codes(team.guest) == {"membership-expired"})
    assert "expired" in refusal(team.admin, "forget", node=team.guest.name).message
    team.admin.ask("evict", mesh="demo", node=team.guest.name)
    assert team.world.run(60, lambda: "evicted" in codes(team.guest))
    assert not team.server.dashboard.members("demo")["expired"]


def test_a_member_that_ignores_its_restriction_gains_nothing_in_a_year(monkeypatch):
    team = Team(exit=True, prefixes=SUBNETS)
    world, admin, server, guest = team.world, team.admin, team.server, team.guest
    ignore_limits(monkeypatch, guest)
    restart(guest)
    world.network.partition([server.station.curve])
    team.grant(revoke=True, exit=True, prefixes=SUBNETS)
    team.grant(lasts=400 * DAY)
    world.run(20)
    world.network.heal()
    world.run(30)
    assert row(guest, guest)["rights"]["exit"], "it still presents its first certificate"
    first_key = row(server, guest)["wireguard"]
    for step in range(6):
        days_pass(world, 65)
        if step == 3:
            guest.ask("rotate-key", mesh="demo")
        else:
            restart(world.hosts[step % 3])
        world.run(70)
        for host in (admin, server):
            assert row(host, guest)["rights"] == {"role": "peer", "prefixes": [], "exit": False}
    assert row(server, guest)["wireguard"] != first_key
    assert min(days_left(server)) > 100, "all certificates were renewed"
    assert not row(guest, guest)["rights"]["exit"], "renewals leave out what is revoked"

    admin.crash()
    days_pass(world, 10)
    for host in (guest, server):
        restart(host)
        world.run(30)
        assert row(guest, guest)
        assert not row(server, guest)
        assert not has_tunnel(server, guest)


def test_a_revocation_binds_while_its_holder_is_off_and_only_a_grant_lifts_it():
    team = Team(exit=True, prefixes=SUBNETS, lasts=DAY, uses=2)
    ends = row(team.server, team.guest)["ends"]
    team.guest.crash()
    answer = team.grant(revoke=True, exit=True, prefixes=SUBNETS[1:])
    assert answer["warnings"] == []
    assert not team.grant(revoke=True, exit=True)["changed"]
    team.world.run(2)
    assert row(team.server, team.guest)["rights"] == {"role": "peer", "prefixes": SUBNETS[:1], "exit": False}
    team.guest.start()
    team.world.run(5)
    team.grant(exit=True, prefixes=["192.168.7.0/25"])
    team.world.run(5)
    after = row(team.server, team.guest)
    assert after["rights"] == {"role": "peer", "prefixes": [SUBNETS[0], "192.168.7.0/25"], "exit": True}
    assert after["ends"] == ends


@pytest.mark.long
def test_members_that_adopt_no_certificates_cannot_block_revocations():
    world = quick_mesh(1, 11)
    admin, *others = world.hosts
    for host in others:
        admin.ask("grant", mesh="demo", node=host.name, exit=True)
        assert world.run(20, lambda host=host: row(admin, host)["rights"]["exit"])
    for host in others:
        host.crash()
        admin.ask("grant", mesh="demo", node=host.name, exit=True, revoke=True)
        assert not row(admin, host)["rights"]["exit"]


def test_of_concurrent_ends_the_earlier_wins_and_the_admins_are_told():
    team = Team(role="peer")
    team.admin.ask("admin-add", mesh="demo", node=team.server.name)
    team.world.run(5)
    team.world.network.partition([team.server.station.curve])
    earlier = team.grant(lasts=DAY)["ends"]
    team.grant(by=team.server, lasts=2 * DAY)
    team.world.network.heal()
    assert team.world.run(60, lambda: "limit-conflict" in notes(team.admin) & notes(team.server))
    assert {row(host, team.guest)["ends"] for host in team.world.hosts} == {earlier}
    later = team.grant(by=team.server, lasts=2 * DAY)["ends"]
    assert team.world.run(20, lambda: "limit-conflict" not in notes(team.admin))
    team.admin.ask("admin-remove", mesh="demo", node=team.server.name)
    team.world.run(5)
    assert {row(host, team.guest)["ends"] for host in team.world.hosts} == {later}


def test_an_invitation_ends_even_if_its_admin_could_tell_nobody():
    team = Team()
    team.world.network.partition([team.admin.station.curve])
    token = only_via(team.server, team.admin.ask("invite", mesh="demo", lasts=30, uses=2)["token"])
    team.guest.ask("join-mesh", token=token)
    assert team.world.run(20, team.is_connected)
    assert team.world.run(31, lambda: not has_tunnel(team.server, team.guest))
    team.guest.ask("leave-mesh", mesh="demo")
    team.world.run(2)
    with pytest.raises(LocalError, match="expired"):
        team.guest.ask("join-mesh", token=token)


def test_an_admin_cannot_have_an_end():
    team = Team(lasts=DAY)
    assert "extend its own" in refusal(team.admin, "grant", node=team.admin.name, lasts=DAY).message
    assert "--lasts never" in refusal(team.admin, "admin-add", node=team.guest.name).hint
    assert refusal(team.guest, "grant", node=team.guest.name, never_expires=True).code == "not-an-admin"
