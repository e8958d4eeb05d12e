"""An evicted node keeps its mesh for 30 days, and returns as it was if the eviction is undone."""

from base64 import b64encode
from random import Random
from unittest.mock import patch

import pytest

from actors.membership.core import Membership
from actors.membership.dormant import DormantMembership
from actors.runtime.address import ActorKind
from smeg import messages as m
from smeg.documents.admin_documents import seal_admin_removal
from smeg.documents.keys import node_key
from smeg.documents.presence_reports import DAY
from smeg.errors import LocalError, Problem
from smeg.model.storage.dormancy import HOUR
from tests.access.company import Machine
from tests.actors.failing import actor_of, fail
from tests.daemons.simulated import core, cut, digests, is_dormant, problems
from tests.helpers.variations import long_cases
from tests.mesh.admins_world import MESH
from tests.mesh.worlds import UntracedWorld, only_via

pytestmark = pytest.mark.slow


class Theft(UntracedWorld):
    """The founder, the thief's admin, and further peers and clients."""

    def __init__(self, seed=1, peers=1, clients=0):
        super().__init__(seed, 2 + peers + clients, heartbeat_interval=5.0, repair_interval=10.0)
        self.start()
        self.founder, self.thief, *self.others = self.hosts
        self.mesh = self.founder.ask("new-mesh", name=MESH)["mesh"]["id"]
        self.tokens = {}
        for number, host in enumerate(self.hosts[1:]):
            self.tokens[host] = self.founder.do("invite", role="peer" if number <= peers else "client")["token"]
            host.ask("join-mesh", token=self.tokens[host])
        self.founder.do("admin-add", node=self.thief.name)
        self.run(10)

    def make_host(self, number):
        return Machine(self, number)

    def within(self, seconds, condition):
        """Like `run`, for a condition that is too slow to check after each event."""
        for _ in range(seconds):
            self.run(1)
            if condition():
                return True
        return False

    def evict(self, host):
        self.thief.do("evict", node=host.name)
        assert self.run(5, lambda: is_dormant(host))

    def undo(self):
        self.founder.do("admin-remove", node=self.thief.name, undo=DAY)

    def removal_of_thief(self):
        """Signed by the root key."""
        store = core(self.founder, "membership@", Membership).store
        seed = self.founder.disk.load_mesh(self.mesh).root_seed
        (admin,) = (each for each in store.roster.admins.current() if each.key == self.thief.key)
        (root,) = (each.document for each in store.chain.issuers.values() if getattr(each, "key", 0) == node_key(seed))
        parts = seal_admin_removal(self.mesh, admin, root, seed, self.founder.runtime.wall() + HOUR, (), bytes(16))
        return tuple(each.raw for each in (root, *parts))


def reboot(host):
    host.crash()
    host.start()


def is_active(host):
    return [row["state"] for row in host.dashboard.list_meshes()["meshes"]] == ["active"]


def seen_by(host):
    """The state that must survive an eviction."""
    listed = host.dashboard.members(MESH)
    members = {row["name"]: (row["address"], row.get("ipv4"), row["alias"], row["state"]) for row in listed["members"]}
    return members, {row["name"]: row["address"] for row in listed["statics"]}


def calls_in(world, seconds, caller):
    """The public keys that a host calls in this time."""
    gossip = actor_of(caller, ActorKind.GOSSIP)
    called, handle = [], gossip.handle

    def record(message, now):
        if isinstance(message, m.Call):
            called.append(message.curve)
        return handle(message, now)

    gossip.handle = record
    world.run(seconds)
    del gossip.handle
    return called


@pytest.mark.parametrize("seed", [2, 3, *long_cases(1, *range(4, 16))])
def test_all_members_return_as_they_were_if_one_has_the_removal_of_the_thief(seed):
    random = Random(seed)
    world = Theft(seed, peers=2, clients=2)
    victims = [world.founder, *world.others]
    world.founder.do("set-ipv4", range="10.20.0.0/16")
    world.others[0].add_device("phone")
    world.others[-1].do("put-alias", alias="printer")
    world.run(10)
    before, removal = seen_by(world.founder), world.removal_of_thief()
    assert all(ipv4 for _, ipv4, *_ in before[0].values())

    # Some never hear of their own eviction, or of that of the others.
    cut(world, random.sample(victims, 1), world.hosts)
    for host in random.sample(victims, len(victims)):
        world.thief.do("evict", node=host.name)
        world.run(random.choice([0, 3]))
    world.network.heal()
    world.run(random.choice([0, 30]))
    world.thief.crash()
    for host in victims:
        reboot(host)
    world.run(200)
    assert any(map(is_dormant, victims))

    holder = victims[-seed % len(victims)]
    holder.crash()
    holder.disk.save_documents(world.mesh, removal)
    holder.start()
    if random.random() < 0.5:
        cut(world, [holder], victims)
        world.run(60)
        world.network.heal()
    assert world.within(70, lambda: all(map(is_active, victims)))

    before[0][world.thief.name] = (*before[0][world.thief.name][:-1], "pruned")
    assert world.within(90, lambda: all(seen_by(host) == before for host in victims) and len(digests(victims)) == 1)
    assert not any(is_dormant(host) or host.disk._ended or "evicted" in problems(host) for host in victims)


def test_an_admin_behind_nat_brings_back_the_peers_at_once():
    world = Theft(peers=0, clients=1)
    (admin,) = world.others
    world.founder.do("admin-add", node=admin.name)
    world.run(5)
    world.evict(world.founder)
    world.thief.crash()
    world.run(300)
    # The thief is senior, so only the root key can remove him.
    admin.do("root-use", root=b64encode(world.founder.disk.load_mesh(world.mesh).root_seed.reveal()).decode())
    admin.send("admin-remove", mesh=MESH, node=world.thief.name, undo=DAY)
    assert world.run(5, lambda: is_active(world.founder))


def test_a_client_that_the_eviction_of_its_peer_has_orphaned_returns():
    world = Theft(clients=1)
    peer, client = world.others
    client.do("leave-mesh")
    cut(world, [world.thief], world.hosts)
    client.ask("join-mesh", token=only_via(peer, world.founder.do("invite", role="client")["token"]))
    world.thief.do("evict", node=peer.name)
    world.network.heal()
    assert world.within(60, lambda: is_dormant(peer) and "membership-orphaned" in problems(client))
    world.undo()
    assert world.within(60, lambda: is_active(peer) and not problems(client))


def test_a_node_that_was_forgotten_after_the_undo_returns():
    world = Theft(peers=0, clients=1)
    (victim,) = world.others
    world.evict(victim)
    victim.crash()
    world.undo()
    world.run(120)
    world.founder.do("forget", node=victim.name)
    victim.start()
    assert world.run(30, lambda: victim.name in world.founder.members(MESH))


def test_a_node_that_is_evicted_for_good_learns_nothing_and_is_rarely_awake():
    world = Theft()
    (victim,) = world.others
    world.evict(victim)
    world.run(60)
    known = set(victim.disk.load_mesh(world.mesh).documents)
    world.founder.do("put-alias", alias="secret")
    world.founder.do("admin-remove", node=world.thief.name)
    assert 0 < len(calls_in(world, 300, victim)) <= 2 * 300 / 15
    assert set(victim.disk.load_mesh(world.mesh).documents) == known
    assert [actor.kind for actor in victim.runtime.actors if actor.mesh] == [ActorKind.MEMBERSHIP]
    victim.runtime.wall_error = 4 * DAY
    assert 0 < len(calls_in(world, 300, victim)) <= 2 * (1 + 300 / 90)


def test_a_member_without_an_online_peer_calls_evicted_peers_for_30_days_whatever_the_thiefs_clock_shows():
    world = Theft()
    (victim,) = world.others
    world.thief.runtime.wall_error = 100 * DAY
    world.evict(victim)
    assert calls_in(world, 60, world.founder) == []
    world.thief.crash()
    reboot(world.founder)
    world.run(60)
    assert set(calls_in(world, 60, world.founder)) == {victim.station.curve}
    world.founder.runtime.wall_error = 30 * DAY
    assert calls_in(world, 400, world.founder) == []
    assert victim.station.curve not in actor_of(world.founder, ActorKind.GOSSIP).transport.dialled()


def test_the_keys_are_deleted_after_30_days_but_not_for_a_wrong_clock_at_boot():
    world = Theft()
    (victim,) = world.others
    world.evict(victim)
    for host in (world.founder, world.thief):
        host.crash()
    victim.runtime.wall_error = 400 * DAY
    reboot(victim)
    world.run(600)
    victim.runtime.wall_error = 0
    world.run(HOUR)
    assert is_dormant(victim)
    (problem,) = victim.dashboard.status(None, 0.0)["problems"]
    assert problem["hint"].startswith("until 20")

    victim.runtime.wall_error = 30 * DAY
    assert world.run(HOUR, lambda: not victim.disk._meshes)
    world.run(1)
    (problem,) = victim.dashboard.status(None, 0.0)["problems"]
    assert (problem["code"], "until" in problem["hint"]) == ("evicted", False)
    assert not any(actor.mesh for actor in victim.runtime.actors)


def test_a_failed_join_keeps_the_dormant_mesh_and_a_successful_one_replaces_it():
    world = Theft(peers=2)
    undone, rejoined = world.others
    addresses = [host.view.address for host in world.others]
    for host in world.others:
        world.evict(host)
        with pytest.raises(LocalError, match="an admin evicted this node from demo; the mesh refused: "):
            host.ask("join-mesh", token=world.tokens[host])
    undone.disk.is_full = True
    with pytest.raises(LocalError, match="no space"):
        undone.ask("join-mesh", token=world.founder.do("invite")["token"])
    undone.disk.is_full = False

    rejoined.ask("join-mesh", token=world.founder.do("invite")["token"])
    assert not is_dormant(rejoined)
    world.undo()
    assert world.run(30, lambda: is_active(undone))
    assert [host.view.address in addresses for host in world.others] == [True, False]


def test_a_dormant_mesh_is_silent_while_another_daemon_has_the_keys():
    world = Theft()
    (victim,) = world.others
    world.evict(victim)
    world.run(1)
    node = actor_of(victim, ActorKind.NODE)
    with patch.object(node._duplicates, "act", lambda schedule: []):
        node._meshes.pause(Problem("twin", "", ""), victim.runtime.now())
        node.address.tell(m.Tick())
        world.run(1)
        world.undo()
        assert calls_in(world, 40, victim) == []
    node.address.tell(m.Tick())
    assert world.run(10, lambda: is_active(victim))


def test_leaving_deletes_a_dormant_mesh_unless_a_running_one_has_its_name():
    world = Theft()
    (victim,) = world.others
    world.evict(victim)
    own = victim.ask("new-mesh", name=MESH)["mesh"]
    assert victim.does("leave-mesh", MESH)["mesh"] == own
    assert is_dormant(victim)
    assert victim.does("leave-mesh")["mesh"]["id"] == world.mesh
    assert not victim.disk._meshes


def test_an_ephemeral_member_keeps_nothing():
    world = Theft()
    (victim,) = world.others
    victim.do("leave-mesh")
    assert not victim.disk._meshes
    victim.ask("join-mesh", token=world.founder.do("invite", ephemeral=True)["token"])
    world.run(3)
    world.thief.do("evict", node=victim.name)
    assert world.run(5, lambda: not victim.disk._meshes)


def test_a_dormant_mesh_outlasts_failed_actors_and_wakes_only_when_the_undo_is_on_disk():
    world = Theft()
    (victim,) = world.others
    world.evict(victim)
    world.runtime.tolerant = True
    for kind, mesh in ((ActorKind.MEMBERSHIP, world.mesh), (ActorKind.STORE, ""), (ActorKind.GOSSIP, "")):
        world.run(3)
        fail(next(actor for actor in victim.runtime.actors if (actor.kind, actor.mesh) == (kind, mesh)))
    world.run(3)
    victim.disk.is_full = True
    world.undo()
    assert not world.run(60, lambda: bool(victim.dashboard.meshes))
    victim.disk.is_full = False
    assert world.run(15, lambda: is_active(victim))


def test_a_lost_eviction_does_not_count_as_undone():
    world = Theft()
    (victim,) = world.others
    world.evict(victim)
    world.run(1)
    evictions = core(victim, "membership@", DormantMembership).store.replica.evictions(victim.key)
    for host in world.hosts:
        host.crash()
    victim.disk.replace_documents(world.mesh, tuple(each.hash for each in evictions), ())
    victim.start()
    world.run(1)
    assert not world.run(30, lambda: bool(victim.dashboard.meshes))


def test_a_restored_dormant_mesh_is_shown_and_returns():
    world = Theft()
    (victim,) = world.others
    world.evict(victim)
    victim.restore(victim.disk.copy())
    assert problems(victim) == ["evicted"]
    world.undo()
    assert world.run(30, lambda: is_active(victim) and not problems(victim))


def test_a_dormant_copy_of_a_node_that_has_joined_again_stops_calling():
    world = Theft()
    (victim,) = world.others
    world.evict(victim)
    copy = victim.disk.copy()
    victim.ask("join-mesh", token=world.founder.do("invite")["token"])
    world.run(3)
    victim.restore(copy)
    world.undo()
    assert calls_in(world, 60, victim) == []
    assert not victim.dashboard.meshes
