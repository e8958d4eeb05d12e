"""The process that gives out tokens for short codes, on loopback. Many silent connections of strangers do not delay
anybody else."""

import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from threading import Thread

import pytest

from smeg.client.codes.code_client import fetch_token
from smeg.client.codes.code_offering import local_address, offer_token
from smeg.client.codes.code_server import MAX_SILENT_CONNECTIONS
from smeg.client.codes.code_words import FIRST
from smeg.client.codes.short_codes import ATTEMPTS, Code
from smeg.documents.endpoints import Endpoint
from smeg.errors import LocalError
from tests.edges.transports import free_port
from tests.helpers.left_out import need_address
from tests.helpers.nodes import wait_for
from tests.helpers.odd_values import DEEP, OTHERS, TEXTS, variants

SECONDS = 60.0
# The process outlives the command that starts it, and ends with the code.
pytestmark = pytest.mark.filterwarnings("ignore:subprocess .* is still running:ResourceWarning")


@pytest.fixture
def silent() -> Iterator[ExitStack]:
    """Connections on which nothing is sent."""
    with ExitStack() as held:
        yield held


@pytest.mark.slow
@pytest.mark.parametrize("host", ["127.0.0.1", "::1"])
def test_silent_connections_keep_nobody_from_using_a_code(silent: ExitStack, host: str) -> None:
    need_address(host)
    port = free_port()
    code = Code(*offer_token("the token", SECONDS, port), Endpoint(host, port))
    for _ in range(2 * MAX_SILENT_CONNECTIONS):
        silent.enter_context(socket.create_connection((host, port)))
    assert fetch_token(code) == ("the token", code.endpoint)


@pytest.mark.slow
@pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to become another user")
def test_the_control_group_can_offer_tokens_at_the_same_port() -> None:
    port, group = free_port(), 54321
    offer_token("the token", SECONDS, port, group)

    def offer_as(user_group: int) -> int:
        """The exit status of a process of another user that offers a token."""
        child = os.fork()
        if not child:
            os.setresgid(user_group, user_group, user_group)
            os.setresuid(12345, 12345, 12345)
            try:
                offer_token("another token", SECONDS, port, group)
            except BaseException:
                os._exit(1)
            os._exit(0)
        return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])

    assert offer_as(group) == 0
    assert offer_as(group + 1) == 1


@pytest.mark.slow
def test_a_joiner_behind_the_same_router_uses_the_inner_address() -> None:
    port, closed = free_port(), free_port()
    code = Code(*offer_token("the token", SECONDS, port), Endpoint("127.0.0.1", closed), Endpoint("127.0.0.2", port))
    assert fetch_token(code) == ("the token", code.lan)


def test_outside_the_network_of_the_inner_address_the_error_names_the_outer_address() -> None:
    with pytest.raises(LocalError) as failed:
        fetch_token(Code(1, "amber-fox", Endpoint("127.0.0.1", free_port()), Endpoint("127.0.0.2", free_port())))
    assert failed.value.problem.message.startswith("127.0.0.1 has no valid code")


def test_a_port_where_something_else_answers_is_not_taken_for_a_closed_one() -> None:
    with socket.create_server(("127.0.0.1", 0)) as other:
        endpoint = Endpoint("127.0.0.1", other.getsockname()[1])
        closing = Thread(target=lambda: other.accept()[0].close())
        closing.start()
        with pytest.raises(LocalError) as failed:
            fetch_token(Code(1, "amber-fox", endpoint))
        closing.join()
    assert failed.value.problem.code == "code-unanswered"
    assert "open that port" not in failed.value.problem.hint


@pytest.mark.slow
def test_three_wrong_guesses_make_a_code_void() -> None:
    port = free_port()
    endpoint = Endpoint("127.0.0.1", port)
    number, words = offer_token("the token", SECONDS, port)
    first, _, second = words.partition("-")
    wrong = Code(number, f"{next(word for word in FIRST if word != first)}-{second}", endpoint)
    for left in reversed(range(ATTEMPTS)):
        with pytest.raises(LocalError) as refused:
            fetch_token(wrong)
        assert refused.value.problem.code == "code-wrong"
        assert (f"{left} more" if left else "no longer works") in refused.value.problem.hint

    def is_over() -> bool:
        # The server is ending just now, and may reset a connection.
        with pytest.raises(LocalError) as refused:
            fetch_token(Code(number, words, endpoint))
        return refused.value.problem.code == "code-over"

    wait_for("the right code is refused", is_over, 5)


@pytest.mark.slow
def test_a_stranger_who_connects_before_the_first_token_does_not_end_the_process() -> None:
    endpoint = Endpoint("127.0.0.1", free_port())
    command = [sys.executable, "-m", "smeg.client.codes.code_server", str(endpoint.port)]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as server:
        assert server.stdout.readline() == b"ready\n"
        with pytest.raises(LocalError, match="does not know this code"):
            fetch_token(Code(1, "amber-fox", endpoint))
        code = Code(*offer_token("the token", SECONDS, endpoint.port), endpoint)
        assert server.poll() is None
        assert fetch_token(code) == ("the token", endpoint)


@pytest.mark.slow
def test_odd_requests_do_not_end_the_process() -> None:
    port = free_port()
    code = Code(*offer_token("the token", SECONDS, port), Endpoint("127.0.0.1", port))
    # Valid numbers are left out, because their codes would keep the process running.
    for request in variants({"token": "", "seconds": 0}, [*DEEP, *TEXTS, *OTHERS]):
        with socket.socket(socket.AF_UNIX) as line, line.makefile("rb") as answer:
            line.connect(local_address(port))
            line.sendall(request + b"\n")
            answer.read()
    assert fetch_token(code) == ("the token", code.endpoint)


NOBODY = "65534"
as_real_root = pytest.mark.skipif(
    os.geteuid() != 0 or Path("/proc/self/uid_map").read_text().split() != ["0", "0", "4294967295"],
    reason="needs root outside a user namespace",
)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("launcher", "user"),
    [
        pytest.param([], NOBODY, marks=as_real_root, id="root"),
        pytest.param(["setpriv", "--bounding-set=-setgid"], NOBODY, marks=as_real_root, id="no-setgid"),
        pytest.param(["setpriv", "--bounding-set=-setuid,-setgid"], "0", marks=as_real_root, id="container"),
        pytest.param(["unshare", "--map-root-user"], "0", marks=as_real_root, id="nobody-is-not-mapped"),
    ],
)
def test_root_serves_codes_without_capabilities(launcher: list[str], user: str) -> None:
    if subprocess.run([*launcher, "true"], check=False).returncode:
        pytest.skip(f"{launcher[0]} is not permitted here")
    endpoint = Endpoint("127.0.0.1", free_port())
    command = [*launcher, sys.executable, "-m", "smeg.client.codes.code_server", str(endpoint.port)]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as server:
        assert server.stdout.readline() == b"ready\n"
        lines = Path(f"/proc/{server.pid}/status").read_text().splitlines()
        status = {name: values for name, *values in map(str.split, lines)}
        code = Code(*offer_token("the token", SECONDS, endpoint.port), endpoint)
        assert fetch_token(code) == ("the token", endpoint)
    assert status["Uid:"] == [user] * 4
    assert int(status["CapPrm:"][0], 16) == 0
    assert status["NoNewPrivs:"] == ["1"]


@pytest.mark.slow
@as_real_root
@pytest.mark.parametrize("call", ["setgroups", "setresgid", "setresuid"])
def test_nothing_is_served_after_a_failed_privilege_drop(call: str) -> None:
    script = f"""
import os
from smeg.client.codes import code_server
def refuse(*arguments):
    raise PermissionError(1, "refused")
os.{call} = refuse
code_server.main()
"""
    with subprocess.Popen([sys.executable, "-c", script, str(free_port())], stdout=subprocess.PIPE) as server:
        first_line = server.stdout.readline()
        if first_line == b"ready\n":
            server.kill()
    assert (first_line, server.returncode) == (b"cannot drop root privileges: refused\n", 1)


@pytest.mark.parametrize("answer", [b"", b'{"num'], ids=["reset", "cut off"])
def test_a_server_that_exits_during_an_offer_is_reported(answer: bytes) -> None:
    port = free_port()
    with socket.create_server(local_address(port), family=socket.AF_UNIX) as listener:
        listener.settimeout(10)

        def exit_early() -> None:
            with listener.accept()[0] as connection:
                # Closing a connection with unread data resets it.
                connection.recv(4096 if answer else 1)
                connection.sendall(answer)

        server = Thread(target=exit_early)
        server.start()
        with pytest.raises(LocalError, match="did not answer"):
            offer_token("the token", SECONDS, port)
        server.join()
