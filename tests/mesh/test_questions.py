"""An admin's questions in the simulator: who gets an answer, what survives loss, and how long it takes."""

import pytest

from actors.mesh.authority import Authority
from actors.runtime.address import ActorKind
from scenarios.simulated.host_probes import AssumedTunnels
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
HEARTBEAT_SECONDS = 1
"""The time of a detection varies by this much, with the moment of the last heartbeat."""
REPORT = {"problems": [], "notes": [], "exits": [], "path": None}


def without_pings(host):
    return AssumedTunnels(host.assumed_interfaces, lambda *_: False)


class Member(SimulatedHost):
    """Its console takes the Control actor's part. It gives its `answers` (None is lost), then `REPORT`."""

    def __init__(self, world, number):
        super().__init__(world, number, f"host{number}", lambda *_: None, None, without_pings)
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
        for host in self.hosts[:peers]:
            host.add_processor(1.0)  # Otherwise work takes no time, and no question could make a heartbeat wait.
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
        """Seconds from a power cut until all running members know of it."""
        began = self.runtime.time
        victim.lose_power()
        unaware = [host for host in self.hosts if host.console is not None]
        for _ in range(200):
            self.run(0.1)
            unaware = [host for host in unaware if victim.key not in host.mesh_views[self.mesh].silent]
            if not unaware:
                return self.runtime.time - began
        raise AssertionError(f"{len(unaware)} members never learn of the failure")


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


def test_offline_members_and_unsupported_ones_are_not_asked():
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
@pytest.mark.timeout(3600)
@pytest.mark.parametrize(("size", "rounds"), [(30, 100), (3000, 1)])
def test_3000_questions_take_under_6_minutes_and_delay_no_failure_detection(size, rounds):
    fleet = Fleet(size, peers=10)
    first, second = victims = fleet.hosts[10:12]
    idle = fleet.detection_time(first)

    members = [host for host in fleet.hosts[:-1] if host not in victims] * rounds
    began = fleet.runtime.time
    replies = fleet.ask_all(members)
    fleet.run(10)
    asking = fleet.detection_time(second)
    assert 100 <= len(replies) < len(members), "the questions ran at their full rate meanwhile"
    assert asking <= idle + HEARTBEAT_SECONDS

    assert fleet.run(began + 360 - fleet.runtime.time, lambda: len(replies) == len(members))
    assert not any(reply.problem for reply in replies)
    assert fleet.founder.mesh_views[fleet.mesh].silent == {first.key, second.key}
