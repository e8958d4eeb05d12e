"""The control socket: only one daemon can have it, and without a daemon there is an error at once."""

import os
import shutil
import signal
import stat
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path

import orjson
import pytest
import zmq

from actors.control.edges.server import ControlServer
from smeg.commands.protocol import MAX_REPLY, MAX_REQUEST, Command, encode_request
from smeg.edges.control import MAX_PATH, call
from smeg.errors import LocalError, Problem, RemoteError
from tests.edges.control_servers import LONG, daemon
from tests.helpers.canned_daemon import canned_daemon
from tests.helpers.nodes import wait_for

LONG_MS = 60_000
SOON = LONG / 2
"""In seconds. A call that takes less has not waited for its timeout."""


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "run" / "control.sock"


@pytest.fixture
def server(path: Path) -> Iterator[ControlServer]:
    server = ControlServer(path)
    yield server
    server.close()


@contextmanager
def raw(path: Path, kind: int) -> Iterator[zmq.Socket[bytes]]:
    context = zmq.Context()
    asking: zmq.Socket[bytes] = context.socket(kind)
    asking.connect(f"ipc://{path}")
    try:
        yield asking
    finally:
        context.destroy(linger=0)


def refused(path: Path, command: str = "status", timeout: float = LONG) -> Problem:
    """The problem that a call reports. It has to do so soon."""
    began = time.monotonic()
    with pytest.raises(LocalError) as caught:
        call(path, command, {}, timeout)
    assert time.monotonic() - began < SOON
    return caught.value.problem


def test_a_request_reaches_the_daemon_and_its_result_comes_back(path: Path) -> None:
    with canned_daemon(path) as canned:
        canned.answers["members"] = {"members": [1, 2]}
        assert call(path, "members", {"mesh": "paris"}, LONG) == {"members": [1, 2]}
        assert canned.asked == [Command("members", {"mesh": "paris"})]


def test_a_problem_that_the_daemon_answers_is_raised_with_all_its_words(path: Path) -> None:
    with canned_daemon(path) as canned:
        canned.answers["evict"] = Problem("not-an-admin", "this node holds no admin key", "go elsewhere")
        assert refused(path, "evict") == canned.answers["evict"]


def test_many_ask_at_once_and_each_gets_its_own_answer(path: Path) -> None:
    with canned_daemon(path) as canned, ThreadPoolExecutor(8) as pool:
        canned.answers = {f"c{number}": {"number": number} for number in range(40)}
        found = list(pool.map(lambda number: call(path, f"c{number}", {}, LONG)["number"], range(40)))
        assert found == list(range(40))


def test_nothing_is_received_when_nothing_was_asked(server: ControlServer) -> None:
    assert server.receive() is None


def test_the_folder_and_the_socket_are_the_users_alone(path: Path, server: ControlServer) -> None:
    assert stat.S_IMODE(path.parent.stat().st_mode) == 0o700
    assert stat.S_IMODE(path.stat().st_mode) == 0o600


def test_the_umask_is_as_before(path: Path) -> None:
    before = os.umask(0o027)
    try:
        ControlServer(path).close()
        assert os.umask(0o027) == 0o027
    finally:
        os.umask(before)


def test_closing_leaves_nothing_behind_and_can_be_done_twice(path: Path) -> None:
    server = ControlServer(path)
    server.close()
    server.close()
    assert list(path.parent.iterdir()) == []


def test_an_answer_given_just_before_closing_arrives(path: Path) -> None:
    server = ControlServer(path)
    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(call, path, "stop", {}, LONG)
        assert server.socket.poll(LONG_MS)
        request = server.receive()
        assert request is not None
        server.reply(request[0], {"stopped": True})
        server.close()
        assert result.result() == {"stopped": True}


def test_a_second_daemon_is_refused_and_the_first_keeps_its_socket(path: Path) -> None:
    with canned_daemon(path) as canned:
        canned.answers["status"] = {"first": True}
        with pytest.raises(LocalError) as caught:
            ControlServer(path)
        assert caught.value.problem.code == "already-running"
        assert caught.value.problem.hint
        assert call(path, "status", {}, LONG) == {"first": True}
    ControlServer(path).close()


def test_a_folder_that_others_can_enter_is_refused_and_not_fixed(path: Path) -> None:
    path.parent.mkdir()
    path.parent.chmod(0o755)
    with pytest.raises(LocalError) as caught:
        ControlServer(path)
    assert caught.value.problem.code == "folder-exposed"
    assert stat.S_IMODE(path.parent.stat().st_mode) == 0o755
    assert list(path.parent.iterdir()) == []


def test_a_file_in_the_sockets_place_is_left_alone(path: Path) -> None:
    path.parent.mkdir(mode=0o700)
    path.write_text("precious")
    with pytest.raises(LocalError) as caught:
        ControlServer(path)
    assert caught.value.problem.code == "socket-path-unusable"
    assert [(found.name, found.read_text()) for found in path.parent.iterdir()] == [(path.name, "precious")]


@pytest.mark.parametrize("length", [MAX_PATH, MAX_PATH + 1])
def test_a_path_as_long_as_possible_works_and_a_longer_one_is_named(length: int) -> None:
    folder = Path(tempfile.mkdtemp(prefix="smeg-"))
    path = folder / ("r" * (length - len(f"{folder}//s"))) / "s"
    try:
        if length <= MAX_PATH:
            with canned_daemon(path) as canned:
                canned.answers["status"] = {}
                assert call(path, "status", {}, LONG) == {}
            return
        assert refused(path).code == "socket-path-too-long"
        with pytest.raises(LocalError) as caught:
            ControlServer(path)
        assert caught.value.problem.code == "socket-path-too-long"
    finally:
        shutil.rmtree(folder)


def test_without_a_socket_the_daemon_is_said_not_to_run_at_once(path: Path) -> None:
    problem = refused(path)
    assert problem.code == "daemon-not-running"
    assert "smeg-cli up" in problem.hint


def test_a_file_that_is_no_socket_is_no_daemon(path: Path) -> None:
    path.parent.mkdir()
    path.touch()
    assert refused(path).code == "daemon-not-running"
    assert refused(path / "below").code == "daemon-not-running"


@pytest.mark.slow
def test_a_killed_daemon_is_noticed_at_once_and_its_files_hinder_nobody(path: Path) -> None:
    with daemon(path) as process:
        assert call(path, "status", {}, LONG) == {"pid": process.pid}
        process.kill()
        process.wait()
        assert path.exists()
        assert refused(path).code == "daemon-not-running"
    with canned_daemon(path) as canned:
        canned.answers["status"] = {}
        assert call(path, "status", {}, LONG) == {}
    assert list(path.parent.iterdir()) == []


@pytest.mark.slow
def test_a_daemon_that_dies_before_it_answers_is_not_waited_for(path: Path) -> None:
    with daemon(path):
        assert refused(path, "die").code == "daemon-stopped"


@pytest.mark.slow
def test_a_daemon_that_stands_still_is_waited_for_as_long_as_was_said(path: Path) -> None:
    with daemon(path) as process:
        process.send_signal(signal.SIGSTOP)
        began = time.monotonic()
        problem = refused(path, timeout=0.7)
        assert time.monotonic() - began >= 0.7
        assert problem.code == "timeout"
        assert "0.7 s" in problem.message
        process.send_signal(signal.SIGCONT)


@pytest.mark.parametrize("data", [b"", b"\0", b"[]", b'{"version": 2, "command": "status", "arguments": {}}'])
def test_a_malformed_request_is_answered_without_the_daemon(path: Path, data: bytes) -> None:
    with canned_daemon(path) as canned:
        with raw(path, zmq.REQ) as asking:
            asking.send(data)
            assert asking.poll(LONG_MS)
            assert orjson.loads(asking.recv())["ok"] is False
        assert canned.asked == []


@pytest.mark.parametrize("frames", [[b"x"], [b"", b"x", b"y"], [b"a", b"b", b"c", b"d"]])
def test_a_request_in_the_wrong_frames_is_answered_without_the_daemon(path: Path, frames: list[bytes]) -> None:
    with canned_daemon(path) as canned:
        with raw(path, zmq.DEALER) as asking:
            asking.send_multipart(frames)
            assert asking.poll(LONG_MS)
            assert orjson.loads(asking.recv_multipart()[-1])["error"]["code"] == "bad-request"
        assert canned.asked == []


def test_a_request_that_is_too_big_is_dropped_and_others_are_served(path: Path) -> None:
    with canned_daemon(path) as canned, raw(path, zmq.DEALER) as asking:
        asking.send_multipart([b"", b" " * (MAX_REQUEST + 1)])
        canned.answers["status"] = {}
        assert call(path, "status", {}, LONG) == {}
        assert [command.name for command in canned.asked] == ["status"]


def test_an_answer_that_is_too_big_becomes_a_problem(path: Path) -> None:
    with canned_daemon(path) as canned:
        canned.answers["status"] = {"much": "a" * MAX_REPLY}
        assert refused(path).code == "reply-too-big"


def test_an_answer_to_who_has_gone_is_counted_and_harms_nobody(path: Path, server: ControlServer) -> None:
    with raw(path, zmq.REQ) as asking:
        asking.send(b'{"version": 1, "command": "status", "arguments": {}}')
        assert server.socket.poll(LONG_MS)
        request = server.receive()
        assert request is not None
    deadline = time.monotonic() + SOON
    while not server.dropped and time.monotonic() < deadline:
        server.reply(request[0], {})
    assert server.dropped == 1


def test_a_malformed_reply_is_a_remote_error(path: Path) -> None:
    path.parent.mkdir()
    context = zmq.Context()
    answering: zmq.Socket[bytes] = context.socket(zmq.REP)
    answering.bind(f"ipc://{path}")
    try:
        with ThreadPoolExecutor(1) as pool:
            result = pool.submit(call, path, "status", {}, LONG)
            answering.recv()
            answering.send(b"what?")
            with pytest.raises(RemoteError):
                result.result()
    finally:
        context.destroy(linger=0)


def test_a_server_that_closes_late_leaves_the_socket_of_its_successor(path: Path, server: ControlServer) -> None:
    shutil.rmtree(path.parent)  # as systemd does when the service stops
    with closing(ControlServer(path)):
        server.close()
        assert path.is_socket()
    assert not path.exists()


def test_a_flood_of_refused_requests_does_not_hold_up_the_caller(path: Path, server: ControlServer) -> None:
    with raw(path, zmq.DEALER) as asking:
        for _ in range(600):
            asking.send(b"junk")
        asking.send_multipart([b"", encode_request(Command("status", {}))])
        asking.close(linger=LONG_MS)
        asking.context.term()
        wait_for("libzmq has read all", lambda: server.socket.poll(0), 5)
        results = []
        wait_for("the request", lambda: results.append(server.receive()) or results[-1], 5)
    assert len(results) > 600 // 256
    assert server.receive() is None
    assert server.is_drained


def test_libzmq_never_stops_reading_a_client(server: ControlServer) -> None:
    """With a limit on its receive queue, libzmq is not safe against its clients."""
    assert server.socket.rcvhwm == 0
