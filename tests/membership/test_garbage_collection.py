"""The documents of ephemeral members are dropped, and nothing is lost that the mesh still needs."""

from random import Random

import pytest

from smeg import messages as m
from smeg.crdt import history
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.roster import Verdict
from smeg.documents.certificates import Role
from smeg.documents.keys import possession_proof, x25519_public
from smeg.documents.records import MAX_RECORD_BYTES, OwnRecord
from smeg.documents.tallies import MAX_COUNTS, Count, Tally, read_tally, uses_by_invite
from smeg.util.replacing import replace
from smeg.wire.payloads import PayloadKind, pack, unpack
from tests.helpers.builders import DAY, VERIFIER, Node, grant, record_of
from tests.membership.fleet import HOUR, STEP, Fleet, Peer

YEAR = 365 * DAY
UNTIL_DROPPED = DAY + 20 * HOUR


def finished_jobs(fleet: Fleet, count: int, at: Peer | None = None) -> list[Node]:
    """Every second one leaves, and the others die."""
    jobs = [fleet.start_job(at or fleet.random.choice(fleet.peers)) for _ in range(count)]
    fleet.run(STEP)
    for number, job in enumerate(jobs):
        fleet.end_job(job, leaves=number % 2 == 0)
    return jobs


def refusal(fleet: Fleet, peer: Peer) -> str:
    """The code with which a peer refuses a new node. Empty if it admits the node."""
    node = fleet.mesh.joined("latecomer", fleet.token, peer.node, fleet.wall)
    certificate = node.credentials[-2].raw
    proof = possession_proof(node.wireguard, x25519_public(peer.node.curve), certificate)
    request = pack(PayloadKind.JOIN_REQUEST, [fleet.mesh.admin.raw, fleet.token.document.raw, certificate, proof])
    peer.tell(m.MayAdmit(node.mesh, peer.node.credential))
    answers = peer.core.handle(
        m.Received(node.mesh, m.Channel.JOIN, None, x25519_public(node.curve), request), fleet.now
    )
    kind, items = unpack(answers[-1].payload)
    return items[0].decode() if kind is PayloadKind.REFUSED else ""


@pytest.mark.slow
def test_finished_jobs_go_from_memory_and_disk_well_after_their_end_and_are_refused() -> None:
    fleet = Fleet(1, peers=2)
    peer = fleet.peers[0]
    before = len(peer.disk)
    jobs = finished_jobs(fleet, 4)
    fleet.run(DAY + 11 * HOUR)
    assert all(map(peer.knows, jobs))
    old_documents = peer.store.documents()
    fleet.run(9 * HOUR)
    assert not any(map(peer.knows, jobs))
    peer.restart()
    peer.receive(old_documents)
    fleet.run(STEP)
    assert not any(map(peer.knows, jobs))
    assert peer.store.refused["ended"] == len(jobs)
    assert len(peer.disk) == len(peer.store.documents()) == before + 1, "only the invitation is left"
    assert fleet.are_equal()


@pytest.mark.slow
@pytest.mark.parametrize("used", [3, 4])
def test_a_token_keeps_its_count_even_for_a_peer_that_never_saw_the_jobs(used: int) -> None:
    fleet = Fleet(1, peers=2, uses=4)
    finished_jobs(fleet, used)
    fleet.run(UNTIL_DROPPED)
    newcomer = Peer(
        fleet, node := fleet.mesh.founder("newcomer"), [*fleet.peers[0].store.documents(), *node.documents()]
    )
    assert newcomer.uses(fleet.token) == used
    assert refusal(fleet, newcomer) == ("token-used" if used == 4 else "")


@pytest.mark.slow
def test_the_chain_of_a_living_job_stays_until_that_job_has_gone_too() -> None:
    fleet = Fleet(1, peers=2)
    peer = fleet.peers[0]
    first = fleet.start_job(peer)
    second = fleet.start_job(peer, by=first)
    last = fleet.start_job(peer, by=second)
    fleet.end_job(first)
    fleet.end_job(second, leaves=True)
    fleet.run(UNTIL_DROPPED)
    assert not peer.knows(first)
    peer.restart()
    assert last.key in peer.store.roster.members
    fleet.end_job(last)
    fleet.run(UNTIL_DROPPED)
    assert len(peer.store.chain.credentials) == len(fleet.peers)
    assert peer.uses(fleet.token) == 3


@pytest.mark.slow
def test_evicted_and_orphaned_jobs_stay_out_when_they_return_with_new_records() -> None:
    fleet = Fleet(1, peers=2)
    peer = fleet.peers[0]
    evicted, innocent = fleet.start_job(peer), fleet.start_job(peer)
    orphan = fleet.start_job(peer, by=evicted, token=fleet.invite("other", 5))
    peer.receive([fleet.mesh.evict(evicted, [innocent], closed=True).raw])
    for job in fleet.jobs:
        fleet.end_job(job)
    fleet.run(UNTIL_DROPPED)
    assert [peer.knows(job) for job in (evicted, innocent, orphan)] == [True, False, False]
    for job in fleet.jobs:
        fleet.resume_job(job, peer)
    fleet.run(STEP)
    for each in fleet.peers:
        verdicts = [each.store.roster.verdict(job.key, fleet.wall) for job in (evicted, innocent, orphan)]
        assert verdicts == [Verdict.REMOVED, Verdict.MEMBER, Verdict.ORPHANED]
        assert each.uses(fleet.token) == 2


@pytest.mark.slow
def test_an_unsupported_member_does_not_hold_back_garbage_collection() -> None:
    fleet = Fleet(1, peers=2)
    peer, old = fleet.peers[0], fleet.mesh.founder("old")
    peer.receive([*old.certificates, old.record(1, OwnRecord("old", protocol=6)).raw])
    (job,) = finished_jobs(fleet, 1)
    fleet.run(UNTIL_DROPPED)
    assert not peer.knows(job)
    assert peer.uses(fleet.token) == 1


@pytest.mark.long
def test_the_uses_on_both_sides_of_a_partition_of_days_add_up() -> None:
    fleet = Fleet(1, peers=4)
    for peer in fleet.peers[2:]:
        peer.side = 1
    finished_jobs(fleet, 2, fleet.peers[0])
    finished_jobs(fleet, 3, fleet.peers[3])
    fleet.run(UNTIL_DROPPED)
    assert [peer.uses(fleet.token) for peer in fleet.peers] == [2, 2, 3, 3]
    for peer in fleet.peers:
        peer.side = 0
    fleet.run(2 * HOUR)
    assert [peer.uses(fleet.token) for peer in fleet.peers] == [5] * 4
    assert fleet.are_equal()


@pytest.mark.long
def test_a_peer_that_was_cut_off_for_days_adds_the_uses_that_only_it_knows() -> None:
    fleet = Fleet(1, peers=3)
    away, other, _ = fleet.peers
    finished_jobs(fleet, 1, away)
    away.side = 1
    finished_jobs(fleet, 2, away)
    away.restart()
    fleet.run(UNTIL_DROPPED)
    away.side = 0
    fleet.run(2 * HOUR)
    assert other.uses(fleet.token) == 3


@pytest.mark.parametrize("errors", [(10 * YEAR, 0, 0), (-10 * YEAR, 0, 0), (0, 5 * HOUR, -5 * HOUR)])
@pytest.mark.long
def test_wrong_clocks_drop_the_same_documents_as_right_ones(errors: tuple[int, ...]) -> None:
    fleet = Fleet(1, peers=3)
    living = fleet.start_job(fleet.peers[0])
    (dead,) = finished_jobs(fleet, 1)
    for peer, error in zip(fleet.peers, errors, strict=True):
        peer.clock_error = error
    fleet.run(DAY)
    assert all(peer.knows(dead) for peer in fleet.peers)
    fleet.run(DAY + 3 * HOUR)
    assert all(peer.knows(living) and not peer.knows(dead) for peer in fleet.peers)
    assert fleet.are_equal()


@pytest.mark.long
def test_even_if_all_clocks_jump_a_living_job_stays_and_all_is_well_when_they_are_set() -> None:
    fleet = Fleet(1, peers=2)
    living = fleet.start_job(fleet.peers[0])
    finished_jobs(fleet, 2)
    fleet.run(DAY)
    for error in (100 * DAY, 0):
        for peer in fleet.peers:
            peer.clock_error = error
        fleet.run(2 * HOUR)
        assert all(living.key in peer.store.roster.members for peer in fleet.peers)
    new = fleet.start_job(fleet.peers[0])
    fleet.run(DAY)
    fleet.peers[0].restart()
    assert all(peer.knows(new) and peer.uses(fleet.token) == 4 for peer in fleet.peers)


@pytest.mark.slow
@pytest.mark.parametrize("signer", ["ahead", "client", "evicted"])
def test_a_tally_counts_only_if_its_time_has_come_and_a_trusted_peer_has_signed_it(signer: str) -> None:
    fleet = Fleet(1, peers=2)
    peer = fleet.peers[0]
    node = fleet.mesh.founder("signer", given=grant(Role.CLIENT if signer == "client" else Role.PEER))
    (job,) = finished_jobs(fleet, 1)
    fleet.run(DAY + HOUR)
    tally = peer.store.gc.count(fleet.wall + (HOUR if signer == "ahead" else -1)).pack()
    evictions = [fleet.mesh.evict(node).raw] if signer == "evicted" else []
    peer.receive([*node.certificates, node.record(1, OwnRecord("signer", tally=tally)).raw, *evictions])
    assert node.key in peer.store.gc.published
    assert peer.knows(job)


def test_a_false_count_puts_nobody_into_quarantine() -> None:
    fleet = Fleet(1, peers=2, uses=5)
    honest, liar = fleet.peers
    job = fleet.start_job(honest)
    counts = honest.store.gc.count(fleet.wall + 1).counts
    liar.sign_if_changed(
        tally=Tally(fleet.wall, {key: count._replace(uses=99) for key, count in counts.items()}).pack()
    )
    fleet.run(HOUR)
    assert job.key in honest.store.roster.members


@pytest.mark.long
def test_tokens_for_which_a_tally_has_no_room_keep_their_documents_until_they_expire() -> None:
    fleet = Fleet(1, peers=2)
    peer = fleet.peers[0]
    tokens = [fleet.invite(f"token {number}", 1, lasts=2 * DAY) for number in range(MAX_COUNTS + 3)]
    for token in tokens:
        fleet.end_job(fleet.start_job(peer, token=token), leaves=True)
    fleet.run(UNTIL_DROPPED)
    assert sum(map(peer.knows, fleet.jobs)) == 3
    assert all(peer.uses(token) == 1 for token in tokens)
    fleet.run(DAY)
    assert not any(map(peer.knows, fleet.jobs))


def test_ephemeral_members_are_in_the_history_but_not_in_its_signed_lists() -> None:
    fleet = Fleet(1, peers=2)
    store = fleet.peers[0].store
    entries = history.entries(store)
    finished_jobs(fleet, 1, fleet.peers[0])
    assert len(history.entries(store)) == len(entries) + 2
    assert history.listed_ids(history.entries(store)) == history.listed_ids(entries)


@pytest.mark.parametrize("junk", ["", "!", "AAAA", 7, None, [1]])
def test_a_record_with_a_malformed_end_or_tally_is_valid(junk: object) -> None:
    node = Fleet(1, peers=1).peers[0].node
    record = record_of(node.record(1, OwnRecord("node", extra={"ends": [junk], "tally": junk})))
    assert (record.lease_end, read_tally(record.tally)) == (0, None)


def test_a_full_tally_fits_into_a_record_and_is_left_out_of_a_full_one() -> None:
    node = Fleet(1, peers=1).peers[0].node
    tally = Tally(1, {number.to_bytes(7): Count(number, 1) for number in range(MAX_COUNTS)})
    own = OwnRecord("node", tally=tally.pack())
    assert len(node.record(1, own).raw) < MAX_RECORD_BYTES * 0.6
    assert read_tally(record_of(node.record(1, own)).tally) == tally
    assert not record_of(node.record(1, replace(own, extra={"padding": "x" * 3000}))).tally


def random_days(seed: int, days: int) -> Fleet:
    """Jobs come and go, while peers have wrong clocks, restart, and are cut off for some hours."""
    fleet = Fleet(seed, peers=4)
    random = Random(seed)
    for peer in fleet.peers:
        peer.clock_error = random.randint(-5 * HOUR, 5 * HOUR)
    fleet.peers[0].clock_error = random.choice([0, -3 * YEAR, 3 * DAY, -3 * DAY])
    for _ in range(days * 8):
        for peer in fleet.peers:
            peer.side = 0
        fleet.run(STEP)
        peer = random.choice(fleet.peers)
        peer.side = random.random() < 0.3
        if random.random() < 0.2:
            peer.restart()
        for job, _ in list(fleet.living.values()):
            if random.random() < 0.6:
                fleet.end_job(job, leaves=random.random() < 0.5)
        for _ in range(random.randint(0, 3)):
            by, at = random.choice([*fleet.living.values(), *((None, each) for each in fleet.peers)])
            fleet.start_job(at, by)
        fleet.run(3 * HOUR - STEP)
    for peer in fleet.peers:
        peer.side = 0
    fleet.run(HOUR)
    return fleet


@pytest.mark.parametrize("seed", range(1, 11))
@pytest.mark.long
def test_replicas_become_equal_and_quiet_and_count_every_use(seed: int) -> None:
    fleet = random_days(seed, days=5)
    assert fleet.are_equal()
    for peer in fleet.peers:
        assert peer.uses(fleet.token) == len(fleet.jobs)
        assert fleet.living.keys() <= peer.store.roster.members.keys()
        assert (
            not peer.knows(fleet.jobs[0]) or peer.store.replica.records[fleet.jobs[0].key].lease_end > fleet.wall - DAY
        )
        assert sorted(peer.disk.values()) == sorted(peer.store.documents())
    for job, _ in list(fleet.living.values()):
        fleet.end_job(job)
    fleet.run(UNTIL_DROPPED + 6 * HOUR)
    assert not any(peer.knows(job) for peer in fleet.peers for job in fleet.jobs)
    fleet.sent_documents, digest = 0, fleet.peers[0].store.replica.digest.of()
    fleet.run(13 * HOUR)
    assert (fleet.sent_documents, fleet.peers[0].store.replica.digest.of()) == (0, digest)


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 16))])
def test_the_order_in_which_old_and_new_documents_arrive_does_not_matter(seed: int) -> None:
    fleet, random = Fleet(seed, peers=2), Random(seed)
    peer, snapshots = fleet.peers[0], []
    for _ in range(5):
        by = fleet.start_job(peer, random.choice([None, *(job for job, _ in fleet.living.values())]))
        if random.random() < 0.3:
            peer.receive([fleet.mesh.evict(fleet.start_job(peer, by, fleet.invite(by.label, 1))).raw])
        for job, _ in list(fleet.living.values())[:-1]:
            fleet.end_job(job, leaves=random.random() < 0.5)
        fleet.run(12 * HOUR)
        snapshots.append(peer.store.documents())
    assert peer.store.gc.horizon.before
    for _ in range(5):
        store = DocumentStore(fleet.mesh.id, VERIFIER)
        # The second pass stands for a repair, which brings what could not be verified at first.
        for number, documents in enumerate(random.sample(snapshots, len(snapshots)) * 2):
            store.accept_documents(random.sample(documents, len(documents)), fleet.wall, 100.0 * number)
            if store.gc.choose_horizon(fleet.wall):
                store.collect_garbage(peer.node.key, fleet.wall)
        assert store.replica == peer.store.replica
        assert uses_by_invite(store.chain.credentials.values(), store.gc.tallies).total() == len(fleet.jobs)


@pytest.mark.long
def test_after_ten_days_of_500_jobs_a_newcomer_reads_about_as_much_as_on_the_third() -> None:
    """Each job runs for up to an hour, and a third of them are admitted by other jobs."""
    fleet, random = Fleet(1, peers=3), Random(1)
    steps, sizes = DAY // STEP, {}
    for step in range(10 * steps):
        for job, _ in list(fleet.living.values()):
            if random.random() < 1 / 3:
                fleet.end_job(job, leaves=random.random() < 0.5)
        while len(fleet.jobs) < 500 * (step + 1) // steps:
            by_job = fleet.living and random.random() < 1 / 3
            by, at = random.choice(list(fleet.living.values())) if by_job else (None, random.choice(fleet.peers))
            fleet.start_job(at, by)
        fleet.run(STEP)
        if (step + 1) % steps == 0:
            sizes[(step + 1) // steps] = fleet.peers[0].first_state_bytes()
    print("bytes for a newcomer, by day:", sizes)
    assert sizes[10] < 1.1 * sizes[3]
    assert [peer.uses(fleet.token) for peer in fleet.peers] == [5000] * 3
    assert fleet.are_equal()
