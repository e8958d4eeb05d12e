"""A mesh is shown as active only when its actors have reported, and queries wait for these reports."""

import socket
from collections.abc import Iterator
from contextlib import closing
from itertools import permutations
from pathlib import Path
from queue import SimpleQueue
from threading import Event
from types import SimpleNamespace
from typing import Any

import pytest
import zmq

from actors.control.actor import LOADING_TIMEOUT, VERIFY_TIMEOUT_SECONDS, ControlActor
from actors.control.edges.slow_queries import MAX_QUEUED, SlowQueries
from actors.control.reports.access.previews import RulesPreview
from actors.runtime.address import ActorKind, CurrentMessage
from actors.runtime.virtual import VirtualRuntime
from actors.runtime.wiring import ActorRegistry
from smeg import messages as m
from smeg.commands.protocol import Command, decode_reply, encode_request
from smeg.config.configuration import defaults
from smeg.edges.system.sockets import discard_waiting
from smeg.errors import LocalError, Problem
from smeg.model.membership.members import Members
from smeg.model.membership.startup import Keys
from smeg.paths.desired_state import desired_state
from smeg.paths.view import View
from smeg.util.replacing import replace
from tests.actors.mailboxes import registry_of
from tests.helpers.builders import MadeMesh, NodeStore

HOME = MadeMesh("home")
OWN = HOME.founder("own")
STORE = NodeStore(HOME.id)
STORE.take(OWN.documents())
PLAN = desired_state(View(HOME.id, OWN.key, STORE.members, frozenset(), (), 51820, 1420, 25), lambda members: [])
assert PLAN is not None
KNOWN = m.MeshAnnounced(HOME.id, "home", "starting")
STARTED = m.MeshStarted(HOME.id, "home", "fd00::1", "smeg-home")
MEMBERS = m.MembersChanged(HOME.id, STORE.members)
APPLIED = m.InterfaceApplied(HOME.id, PLAN)
TIMEOUT_MS = 60_000


class Control:
    """The Control actor without a thread, and a client of its socket."""

    def __init__(self, actor: ControlActor, client: zmq.Socket[bytes]) -> None:
        self.actor = actor
        self._client = client

    def tell(self, *messages: object, now: float = 0.0) -> None:
        for message in messages:
            self.actor.handle(message, now)
        self.actor.settle(now)

    def send(self, command: str, **arguments: str) -> list[object]:
        """Returns the messages for other actors."""
        self._client.send(encode_request(Command(command, arguments or {"mesh": "home"})))
        assert self.actor._server is not None
        assert self.actor._server.socket.poll(TIMEOUT_MS)
        return list(self.actor.settle(0.0))

    def answer(self) -> Any:
        assert self._client.poll(TIMEOUT_MS)
        return decode_reply(self._client.recv())

    @property
    def defers(self) -> bool:
        return self.actor.next_deadline() is not None

    def state(self) -> str:
        self.send("status")
        return self.answer()["meshes"][0]["state"]


@pytest.fixture
def control(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Control]:
    config = replace(defaults("own", True, {}), runtime_dir=tmp_path / "run")
    actor = ControlActor(VirtualRuntime(1).host("own"), Keys(OWN.identity, OWN.identity), config)
    # The virtual runtime cannot watch a socket. `Control.send` does it instead.
    monkeypatch.setattr(type(actor.address), "watch", lambda self, descriptors: None)
    with closing(actor), zmq.Context() as context, context.socket(zmq.REQ) as client:
        actor.begin(0.0)
        actor.handle(KNOWN, 0.0)
        client.linger = 0
        client.connect(f"ipc://{config.control_socket}")
        yield Control(actor, client)


@pytest.mark.parametrize("reports", list(permutations((STARTED, MEMBERS, APPLIED))))
def test_a_mesh_is_active_only_after_all_reports(control: Control, reports: tuple[object, ...]) -> None:
    for report in reports:
        assert control.state() == "starting"
        control.tell(report)
    assert control.state() == "active"


def test_after_a_restart_the_interface_has_to_be_reported_again(control: Control) -> None:
    control.tell(MEMBERS, APPLIED, STARTED, replace(KNOWN, state="restarting"))
    assert control.state() == "restarting"
    control.tell(KNOWN, MEMBERS, STARTED)
    assert control.state() == "starting"
    control.tell(APPLIED)
    assert control.state() == "active"


@pytest.mark.parametrize(("command", "field"), [("plan", "peers"), ("list-meshes", "meshes")])
def test_a_query_waits_for_the_interface_of_a_mesh_that_has_started(control: Control, command: str, field: str) -> None:
    control.tell(MEMBERS, STARTED)
    control.send(command)
    assert control.defers
    control.tell(APPLIED)
    assert field in control.answer()


@pytest.mark.parametrize(
    "report", [m.InterfaceFailed(HOME.id, Problem("device-failed", "no")), replace(MEMBERS, members=Members())]
)
def test_no_query_waits_for_an_interface_that_cannot_be_set_up(control: Control, report: object) -> None:
    control.tell(MEMBERS, STARTED, report)
    control.send("plan")
    assert not control.defers
    assert control.answer().code == "no-plan"


def test_meshes_are_listed_even_if_the_device_actor_is_stuck(control: Control) -> None:
    control.tell(MEMBERS, STARTED)
    control.send("list-meshes")
    control.tell(m.Tick(), now=LOADING_TIMEOUT)
    assert control.answer()["meshes"][0]["state"] == "starting"


def test_members_that_do_not_load_in_time_are_an_error(control: Control) -> None:
    control.send("members")
    assert control.defers
    control.tell(m.Tick(), now=LOADING_TIMEOUT)
    assert control.answer().code == "mesh-not-ready"


def ask_why(control: Control) -> m.RoutePredicted:
    control.tell(MEMBERS, STARTED, APPLIED)
    (request,) = control.send("why", destination="192.0.2.1")
    assert isinstance(request, m.RoutePredicted)
    return request


def test_why_answers_with_what_the_host_actor_has_verified(control: Control) -> None:
    request = ask_why(control)
    control.tell(m.Reply(request.request_id, {**request.trace, "interface": "eth0"}))
    assert control.answer() == {**request.trace, "interface": "eth0"}


def test_why_gives_the_prediction_and_the_reason_if_the_kernel_cannot_be_asked(control: Control) -> None:
    request = ask_why(control)
    control.tell(m.Reply(request.request_id, problem=Problem("internal", "no netlink")))
    note = "this is the expected route; the kernel could not confirm it: no netlink"
    assert control.answer() == {**request.trace, "notes": [note]}


def test_why_gives_the_prediction_if_the_host_actor_is_stuck_or_restarts(control: Control) -> None:
    request = ask_why(control)
    assert control.actor.next_deadline() == VERIFY_TIMEOUT_SECONDS
    control.tell(m.Tick(), now=VERIFY_TIMEOUT_SECONDS)
    answer = control.answer()
    assert "interface" not in answer
    assert "could not confirm it: smeg-node did not finish in time" in answer["notes"][-1]
    control.tell(m.Reply(request.request_id, request.trace))
    assert control.state() == "active", "the late reply answers no other request"


@pytest.fixture
def manager(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[socket.socket]:
    """The socket of a service manager that has a watchdog."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("NOTIFY_SOCKET", "/proc/self/cwd/notify")
    monkeypatch.setenv("WATCHDOG_USEC", "60000000")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as made:
        made.bind("notify")
        yield made


@pytest.fixture
def watched(manager: socket.socket, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ControlActor]:
    config = replace(defaults("own", True, {}), runtime_dir=tmp_path / "run")
    actor = ControlActor(VirtualRuntime(1).host("own"), Keys(OWN.identity, OWN.identity), config)
    monkeypatch.setattr(type(actor.address), "watch", lambda self, descriptors: None)
    with closing(actor):
        yield actor


def test_the_watchdog_is_not_fed_while_an_actor_is_stuck(watched: ControlActor, manager: socket.socket) -> None:
    store = SimpleNamespace(actor_id=1, current_message=CurrentMessage(1, "SaveMesh", 0.0))
    watched.receive(registry_of(1, {(ActorKind.STORE, ""): store}))

    def fed_and_problems(now: float) -> tuple[bool, list[str]]:
        watched.settle(now)
        return discard_waiting(manager), [problem.code for problem in watched.problems()]

    seen = [fed_and_problems(1000.0 + 15 * check) for check in range(5)]
    assert seen == 3 * [(True, [])] + 2 * [(False, ["actor-stuck"])]
    store.current_message = None
    assert fed_and_problems(2000.0) == (True, [])


def test_the_watchdog_is_fed_although_the_inbox_is_never_empty(watched: ControlActor, manager: socket.socket) -> None:
    watched.receive(ActorRegistry(1, {}, {}))
    discard_waiting(manager)
    for check in range(5):
        watched.handle(m.Tick(), 1000.0 + 15 * check)
        assert discard_waiting(manager)


@pytest.fixture
def told(control: Control, monkeypatch: pytest.MonkeyPatch) -> SimpleQueue[object]:
    """The messages that other threads send to the Control actor."""
    messages: SimpleQueue[object] = SimpleQueue()
    monkeypatch.setattr(type(control.actor.address), "tell", lambda self, message: messages.put(message))
    control.tell(MEMBERS, STARTED, APPLIED)
    return messages


def test_status_is_answered_during_a_check_of_rules(
    control: Control, told: SimpleQueue[object], monkeypatch: pytest.MonkeyPatch
) -> None:
    may_finish = Event()
    check = RulesPreview.check
    monkeypatch.setattr(RulesPreview, "check", lambda *arguments: may_finish.wait(20) and check(*arguments))
    control.send("rules-check", mesh="home", text="allow: [{from: nobody}]")

    with control._client.context.socket(zmq.REQ) as second:
        second.linger = 0
        second.connect(control._client.last_endpoint.decode())
        assert Control(control.actor, second).state() == "active"
    may_finish.set()
    control.tell(told.get(timeout=20))
    assert "nobody: is no member" in control.answer()["mistakes"][0]["message"]


def test_the_error_of_a_slow_query_reaches_its_client(control: Control, told: SimpleQueue[object]) -> None:
    control.send("rules-preview", mesh="home", change="undo")
    control.tell(told.get(timeout=20))
    assert control.answer().code == "no-trial"


def test_only_so_many_slow_queries_wait() -> None:
    queries, may_finish = SlowQueries(), Event()
    for _ in range(MAX_QUEUED):
        queries.check_room()
        queries.start(may_finish.wait)
    with pytest.raises(LocalError, match="too many"):
        queries.check_room()
    may_finish.set()


def test_a_mesh_without_rules_has_none_to_load(control: Control) -> None:
    control.tell(MEMBERS, STARTED, APPLIED)
    control.send("rules-loaded")
    assert control.answer() == {"highest": 0, "loaded": True, "problem": None}
