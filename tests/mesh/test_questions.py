"""An admin's questions in the simulator: who gets an answer, what survives loss, and how long it takes."""

import pytest

from actors.mesh.authority import Authority
from actors.runtime.address import ActorKind
from scenarios.simulated.population import populate
from scenarios.simulated.simulated_host import SimulatedHost
from smeg import messages as m
from smeg.client.questions import MAX_OPEN_QUESTIONS
from smeg.documents.addresses import node_id
from smeg.errors import Problem
from smeg.messages.remote_replies import response_to
from smeg.model.routes.route_policy import RoutePolicy
from tests.mesh.worlds import UntracedWorld

pytestmark = pytest.mark.slow

QUESTION = {"mesh": "demo", "name": "member-report", "arguments": {"mesh": "demo"}}
REPORT = {"problems": [], "notes": [], "exits": [], "path": None}


class Member(SimulatedHost):
    """Its console takes the Control actor's part. It gives its `answers` (None is lost), then `REPORT`."""

    def __init__(self, world, number):
        super().__init__(world, number, f"host{number}", lambda *_: None, None)
        self.answers, self.asked = [], 0

    def on_message(self, message):
        if not isinstance(message, m.AdminRequest):
            return super().on_message(message)
        self.asked += 1
        if (answer := self.answers.pop(0) if self.answers else REPORT) is not None:
            (console,) = self.actors(ActorKind.CONTROL)
            console.emit([response_to(message.mesh, message.sender, message.id, answer, sealed=True)])
        return None

    def question(self, member):
        replies = []
        self.request(replies.append, "ask-peer", node=node_id(member.key), **QUESTION)
        assert self.world.run(21, lambda: bool(replies))
        return replies[0].problem or replies[0].result["result"]


class Fleet(UntracedWorld):
    """The first hosts are peers, and the others clients. The last one is an admin, like the founder."""

    def __init__(self, size=6, peers=3, **settings):
        super().__init__(1, size, routes=RoutePolicy(), **settings)
        self.founder, *_, self.laptop, self.desk = self.hosts
        self.mesh = populate(self, self.hosts, clients=self.hosts[peers:])
        for number, host in enumerate(self.hosts):
            host.start(role="peer" if number < peers else "client")
        self.run(10)
        self.founder.request(lambda _: None, "admin-add", mesh="demo", node=self.desk.name)
        self.run(10)

    def make_host(self, number):
        return Member(self, number)

    def ask_all(self, members):
        """Like `status --all`. Returns the list to which the replies are added."""
        replies, waiting = [], list(members)

        def ask_next(*reply):
            replies.extend(reply)
            if waiting:
                self.desk.request(ask_next, "ask-peer", node=node_id(waiting.pop().key), **QUESTION)

        for _ in range(MAX_OPEN_QUESTIONS):
            ask_next()
        return replies

    def detection_time(self, victim):
        began = self.runtime.time
        victim.lose_power()
        assert self.run(120, lambda: victim.key in self.founder.mesh_views[self.mesh].silent)
        return self.runtime.time - began


def test_a_client_asks_a_client_once_although_its_peers_send_copies():
    fleet = Fleet()
    assert fleet.desk.question(fleet.laptop) == REPORT
    fleet.run(5)
    assert fleet.laptop.asked == 1


def test_a_question_is_repeated_until_it_is_answered_or_times_out():
    fleet = Fleet()
    fleet.laptop.answers = [None] * 3
    assert fleet.desk.question(fleet.laptop) == REPORT
    fleet.laptop.answers = [None] * 20
    assert fleet.desk.question(fleet.laptop).code == "peer-unanswered"


@pytest.mark.parametrize(
    ("answer", "code"),
    [
        (Problem("refused", "planted", "planted"), "peer-refused"),
        (Problem("planted", "planted", "planted"), "peer-unanswered"),
        ({**REPORT, "path": {"kind": "planted"}}, "peer-unanswered"),
        ({**REPORT, "notes": ["planted"] * 10_000}, "peer-unanswered"),
    ],
)
def test_a_failure_has_none_of_the_members_words(answer, code):
    fleet = Fleet()
    fleet.laptop.answers = [answer]
    problem = fleet.desk.question(fleet.laptop)
    assert problem.code == code
    assert "planted" not in repr(problem)


def test_offline_members_and_those_with_1_9_are_not_asked():
    fleet = Fleet()
    fleet.laptop.kill_daemon()
    fleet.run(60)
    assert fleet.desk.question(fleet.laptop).code == "peer-offline"
    fleet.laptop.arguments = {"protocol": 12, "role": "client"}
    fleet.laptop.start_daemon()
    fleet.run(30)
    assert fleet.desk.question(fleet.laptop).code == "peer-too-old"


def test_a_removed_admin_and_a_plain_member_get_no_answer_even_with_a_changed_daemon(monkeypatch):
    fleet = Fleet()
    plain = fleet.hosts[1]
    assert fleet.desk.question(fleet.laptop) == REPORT
    fleet.founder.request(lambda _: None, "admin-remove", mesh="demo", node=fleet.desk.name)
    fleet.run(10)
    assert [host.question(fleet.laptop).code for host in (fleet.desk, plain)] == ["not-an-admin"] * 2

    monkeypatch.setattr(Authority, "admin", lambda authority: (None, authority._identity))
    for host in (fleet.desk, plain):
        assert "does not know this machine as an admin" in host.question(fleet.laptop).message
    assert fleet.laptop.asked == 1


def test_asking_30_members_takes_under_5_seconds():
    fleet = Fleet(30)
    replies = fleet.ask_all(fleet.hosts[:-1])
    assert fleet.run(5, lambda: len(replies) == 29)
    assert not any(reply.problem for reply in replies)


def test_no_question_starves_while_later_ones_are_answered():
    fleet = Fleet()
    members = fleet.hosts[:-1] * 60
    replies = fleet.ask_all(members)
    assert fleet.run(36, lambda: len(replies) == len(members))
    assert not any(reply.problem for reply in replies)


@pytest.mark.long
def test_asking_at_the_full_rate_delays_no_failure_detection():
    """The rate is the same in a mesh of any size."""
    times = []
    for rounds in (0, 100):
        fleet = Fleet(30, peers=5)
        members = fleet.desk.mesh_views[fleet.mesh].members
        victim = next(host for host in fleet.hosts[1:] if host.key not in members[fleet.desk.key].record.via)
        others = [host for host in fleet.hosts[:-1] if victim.key not in (host.key, *members[host.key].record.via)]
        replies = fleet.ask_all(others * rounds)
        fleet.run(5)
        times.append(fleet.detection_time(victim))
        assert len(replies) >= 50 or not rounds, "ten a second"
        assert not any(reply.problem for reply in replies)
        assert fleet.founder.mesh_views[fleet.mesh].silent == {victim.key}
    idle, asking = times
    assert asking <= idle + 1


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_asking_3000_members_takes_under_6_minutes():
    # Simulating the usual heartbeats of so many would take most of the time. Beyond 300 s, clients would hang up.
    fleet = Fleet(3000, peers=30, heartbeat_interval=280.0, repair_interval=3600.0, fast_detection=False)
    replies = fleet.ask_all(fleet.hosts[:-1])
    assert fleet.run(360, lambda: len(replies) == 2999)
    assert not any(reply.problem for reply in replies)
