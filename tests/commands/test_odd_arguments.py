"""Whatever the arguments of a command are, the daemon answers, and none of its actors fails."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, get_args, get_origin

import orjson
import pytest
import zmq

from smeg.commands.catalogue import COMMANDS, find
from smeg.commands.checking import fields_of
from smeg.commands.protocol import decode_reply
from smeg.errors import Problem
from tests.commands.sample_requests import requests
from tests.helpers.loopback import TRACEBACK, Daemon, daemon_factory, form_mesh
from tests.helpers.nodes import GENEROUS, wait_for
from tests.helpers.odd_values import DEEP, variants

pytestmark = pytest.mark.slow

Send = Callable[[str, bytes], dict[str, Any] | Problem]


@contextmanager
def connected(daemon: Daemon) -> Iterator[Send]:
    """Sends a command whose arguments are given as JSON, and returns the answer."""
    with zmq.Context() as context, context.socket(zmq.REQ) as line:
        line.linger, line.rcvtimeo = 0, round(2 * GENEROUS * 1000)
        line.connect(f"ipc://{daemon.socket}")

        def send(name: str, arguments: bytes) -> dict[str, Any] | Problem:
            line.send(b'{"version": 1, "command": "%b", "arguments": %b}' % (name.encode(), arguments))
            return decode_reply(line.recv())

        yield send


def is_list(hint: Any) -> bool:
    return get_origin(hint) is list or any(map(is_list, get_args(hint)))


def test_a_deep_value_in_any_argument_of_any_command_is_refused(tmp_path: Path) -> None:
    with daemon_factory() as make:
        daemon = make(tmp_path / "one")
        daemon.start()
        with connected(daemon) as send:
            for command in COMMANDS:
                for name in fields_of(command.arguments):
                    for deep in DEEP:
                        arguments = dict.fromkeys((*command.selected_by, name), orjson.Fragment(deep))
                        answer = send(command.name, orjson.dumps(arguments))
                        assert isinstance(answer, Problem), (command.name, name)
                        assert answer.code == "bad-argument", (command.name, name)
            assert send("status", b'{"later": %b}' % DEEP[0])["healthy"]


@pytest.mark.long
@pytest.mark.timeout(900)
def test_no_odd_argument_of_any_command_makes_an_actor_fail(tmp_path: Path) -> None:
    with daemon_factory() as make:
        one, two = make(tmp_path / "one", restartGrace=0), make(tmp_path / "two")
        one.start()
        two.start()
        form_mesh("home", one, two)
        wait_for("it is a member", lambda: "two" in one.members("home"), 20)
        tested, failures = set(), []

        def vary(name: str, valid: dict[str, Any]) -> None:
            command = find(name, valid)
            tested.add(command)
            for field, declared in fields_of(command.arguments).items():
                for odd in variants(valid.get(field, [""] if is_list(declared.type) else "")):
                    size = one.log_file.stat().st_size
                    answer = send(name, orjson.dumps({**valid, field: orjson.Fragment(odd)}))
                    has_failed = isinstance(answer, Problem) and answer.code in ("internal", "timeout", "bad-reply")
                    if has_failed or (one.log_file.stat().st_size > size and TRACEBACK in one.log()[size:]):
                        failures.append((name, field, odd[:40], answer))
                        return
            send(name, orjson.dumps(valid))

        with connected(one) as send:
            vary("join-mesh", {"token": one.invite("home")})
            vary("accept-loss", {"mesh": "home"})
            for name, arguments in requests(one, two):
                vary(name, {"mesh": "home", **arguments})
                assert failures == [], one.log()[-3000:]
    assert [each.name for each in COMMANDS if each not in tested] == []
