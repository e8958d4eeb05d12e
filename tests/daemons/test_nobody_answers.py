"""If no member answers at the address in a token, joining fails. The error names the address and the reason, and
nothing of the mesh is left. One daemon tries all cases at once."""

import os
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import pytest

from actors.mesh.authority import Authority
from actors.mesh.contact_attempts import JOIN_GIVE_UP_AFTER as JOIN_PATIENCE
from actors.mesh.mesh_creation import create_mesh
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Secret, x25519_public
from smeg.documents.tokens import Contact
from smeg.documents.verifier import Verifier
from smeg.edges.disk.keyfiles import read_secret
from smeg.errors import LocalError, Problem
from tests.helpers.loopback import (
    GOSSIP_PORT,
    TRACEBACK,
    Daemon,
    check_refusal,
    daemon_factory,
    form_mesh,
    fresh_address,
)
from tests.helpers.nodes import PATIENCE, wait_for

pytestmark = pytest.mark.slow


@contextmanager
def speaker(words: bytes | None) -> Iterator[str]:
    """The address of another program, which sends `words` to everybody who connects. If that is None, it closes the
    connection."""
    address, done = fresh_address(), threading.Event()
    with socket.create_server((address, GOSSIP_PORT)) as server, ExitStack() as open_until_the_end:
        server.settimeout(0.1)

        def serve() -> None:
            while not done.is_set():
                try:
                    connection, _ = server.accept()
                except TimeoutError:
                    continue
                if words is None:
                    connection.close()
                else:
                    open_until_the_end.enter_context(connection)
                    connection.sendall(words)

        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield address
        finally:
            done.set()
            thread.join()


def invented_token(name: str, host: str, curve: bytes | None = None) -> str:
    """A valid token for a mesh that has no members."""
    identity, secret, wireguard = (Secret(os.urandom(32)) for _ in range(3))
    stored = create_mesh(name, identity, secret, wireguard, "", 0, os.urandom, int(time.time()))
    authority = Authority(stored, Verifier(), os.urandom, lambda: int(time.time()))
    contact = Contact(curve or x25519_public(secret), (Endpoint(host, GOSSIP_PORT),))
    token, _ = authority.invite({}, (contact,))
    return token.reveal().decode()


def refused_join(daemon: Daemon, token: str) -> Problem:
    with pytest.raises(LocalError) as refused:
        daemon.ask("join-mesh", token=token)
    return refused.value.problem


def begin_join(daemon: Daemon, token: str) -> subprocess.Popen[str]:
    process = daemon.popen("join-mesh", "-")
    assert process.stdin is not None
    process.stdin.write(token)
    process.stdin.close()
    process.stdin = None
    return process


@pytest.fixture(scope="module")
def make() -> Iterator[Callable[..., Daemon]]:
    with daemon_factory() as made:
        yield made


@pytest.fixture(scope="module")
def joiner(make: Callable[..., Daemon], tmp_path_factory: pytest.TempPathFactory) -> Daemon:
    daemon = make(tmp_path_factory.mktemp("d") / "joiner")
    daemon.start()
    return daemon


@pytest.fixture(scope="module")
def other(make: Callable[..., Daemon], tmp_path_factory: pytest.TempPathFactory) -> Daemon:
    daemon = make(tmp_path_factory.mktemp("d") / "other")
    daemon.start()
    form_mesh("home", daemon)
    return daemon


@pytest.fixture(scope="module")
def outcomes(joiner: Daemon, other: Daemon) -> dict[str, tuple[str, Problem]]:
    """For each failed join, the address in its token and the error."""
    with ExitStack() as stack:
        hosts = {
            "nobody": fresh_address(),
            "ssh": stack.enter_context(speaker(b"SSH-2.0-OpenSSH_9.2\r\n")),
            "noise": stack.enter_context(speaker(b"\xff" * 64)),
            "silence": stack.enter_context(speaker(b"")),
            "closed": stack.enter_context(speaker(None)),
            "itself": joiner.address,
            "elsewhere": other.address,
            "no-such-name": "nowhere.invalid",
            "interrupted": stack.enter_context(speaker(b"")),
        }
        # The other daemon is in another mesh. Its key is the one in the token.
        curves = {"elsewhere": x25519_public(read_secret(other.state / "curve.key"))}
        tokens = {name: invented_token(name, at, curves.get(name)) for name, at in hosts.items()}
        interrupted = begin_join(joiner, tokens.pop("interrupted"))
        with ThreadPoolExecutor(len(tokens)) as pool:
            errors = {name: pool.submit(refused_join, joiner, token) for name, token in tokens.items()}
            wait_for("it joins", lambda: "interrupted" in joiner.meshes(), 10)
            interrupted.send_signal(signal.SIGINT)
            stdout, stderr = interrupted.communicate(timeout=10 * PATIENCE)
        assert (interrupted.returncode, TRACEBACK in stdout + stderr) == (130, False)
        wait_for("all are given up", lambda: joiner.meshes() == {}, JOIN_PATIENCE + 5)
        return {name: (hosts[name], error.result()) for name, error in errors.items()}


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("nobody", "nobody listens there"),
        ("ssh", "not smegmesh"),
        ("noise", "not smegmesh"),
        ("silence", "the handshake timed out"),
        ("closed", ""),
        ("itself", "not this node"),
        ("elsewhere", "connected, but the request to join got no answer"),
        ("no-such-name", "does not resolve"),
    ],
)
def test_the_error_names_the_address_and_the_reason(
    outcomes: dict[str, tuple[str, Problem]], name: str, reason: str
) -> None:
    host, error = outcomes[name]
    assert error.code == "no-answer"
    assert error.hint
    assert f"no member of {name} answered" in error.message
    _, found, rest = error.message.partition(f"{host}:{GOSSIP_PORT} (")
    assert found, error
    assert reason in rest.removesuffix(")")


def test_nothing_of_them_stays_and_the_daemon_can_join(
    outcomes: dict[str, tuple[str, Problem]], joiner: Daemon, other: Daemon
) -> None:
    wait_for("it is whole", joiner.is_healthy_in, 5)
    joiner.does("join-mesh", "-", input=other.invite("home"))
    assert joiner.is_healthy_in("home")


def test_a_daemon_that_is_stopped_while_it_joins_says_so_and_forgets(other: Daemon) -> None:
    before = other.mesh_folders()
    with speaker(b"") as address:
        process = begin_join(other, invented_token("never", address))
        wait_for("it joins", lambda: "never" in other.meshes(), 5)
        assert other.stop() == 0
        error = check_refusal(process.wait(10 * PATIENCE), *process.communicate())
    assert error.code == "daemon-stopping"
    left = {path.name for path in other.state.iterdir()}
    assert left == {"curve.key", "identity.key", "last-host", "machine.json", "meshes", "state.db"}
    assert other.mesh_folders() == before
