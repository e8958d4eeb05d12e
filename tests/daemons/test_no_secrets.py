"""Tokens and keys are only where they belong. They never appear in arguments, environments, logs, answers or other
files."""

import pytest

from tests.daemons.token_secrets import of_token
from tests.helpers.loopback import Daemon, arguments_and_environment, daemon_factory, form_mesh, secrets_of
from tests.helpers.nodes import wait_for


@pytest.fixture(scope="module")
def seen(tmp_path_factory: pytest.TempPathFactory) -> tuple[dict[str, bytes], set[bytes]]:
    """Everything that others may see of two nodes, by the place where it appears, and the secrets of the nodes. The
    nodes run all kinds of commands."""
    outputs: dict[str, bytes] = {}
    folder = tmp_path_factory.mktemp("d")
    with daemon_factory() as make:
        one, two = (make(folder / name, logLevel="debug", logFormat="json") for name in ("one", "two"))
        for daemon in (one, two):
            daemon.start()
        form_mesh("paris", one)
        tokens = [one.invite("paris", uses=2) for _ in range(4)]
        tokens.append(str(one.does("invite", "paris")["token"]))
        outputs["the command that joins"] = watch_joining(two, tokens[0])
        for spoilt in (tokens[1][:-2], tokens[2][:90] + "_" + tokens[2][91:], tokens[3] + "A", tokens[4]):
            outputs["a refused join"] = outputs.get("a refused join", b"") + answer(two, "join-mesh", "-", input=spoilt)
        outputs["a token as an argument"] = answer(two, "join-mesh", tokens[1])
        outputs["a token for a mesh"] = answer(two, "members", tokens[1]) + answer(two, "leave-mesh", tokens[1])
        outputs["a token for a name"] = answer(one, "new-mesh", tokens[1]) + answer(one, "evict", "paris", tokens[1])
        wait_for("they know each other", lambda: len(one.members("paris")) == len(two.members("paris")) == 2, 10)
        secrets = secrets_of(one.state, two.state).union(*map(of_token, tokens))
        for daemon in (one, two):
            for argv in (("status",), ("list-meshes",), ("members", "paris"), ("plan", "paris")):
                outputs[f"{argv[0]} of {daemon.name}"] = answer(daemon, *argv)
            assert daemon.process is not None
            outputs[f"process {daemon.name}"] = arguments_and_environment(daemon.process.pid)
        outputs["evict"] = answer(one, "evict", "paris", "two")
        outputs["leave"] = answer(one, "leave-mesh", "paris")
        for daemon in (one, two):
            assert daemon.stop() == 0
            outputs[f"log {daemon.name}"] = daemon.log_file.read_bytes()
            for path in daemon.folder.rglob("*"):
                if path.is_file() and path.suffix != ".key":
                    outputs[f"file {path.relative_to(folder)}"] = path.read_bytes()
    return outputs, secrets


def watch_joining(daemon: Daemon, token: str) -> bytes:
    process = daemon.popen("join-mesh", "-")
    assert process.stdin is not None
    seen = arguments_and_environment(process.pid)
    process.stdin.write(token)
    process.stdin.close()
    process.stdin = None
    while process.poll() is None:
        seen += arguments_and_environment(process.pid)
        if daemon.process is not None:
            seen += arguments_and_environment(daemon.process.pid)
    assert b"join-mesh" in seen
    stdout, stderr = process.communicate()
    assert process.returncode == 0, stderr
    return seen + (stdout + stderr).encode()


def answer(daemon: Daemon, *argv: str, input: str = "") -> bytes:
    status, stdout, stderr = daemon.cli(*argv, input=input)
    return f"{status} {stdout} {stderr}".encode()


@pytest.mark.slow
def test_no_secret_is_seen_anywhere(seen: tuple[dict[str, bytes], set[bytes]]) -> None:
    outputs, secrets = seen
    assert len(secrets) > 100
    found = {where: [secret for secret in secrets if secret in text] for where, text in outputs.items()}
    assert {where: pieces for where, pieces in found.items() if pieces} == {}


@pytest.mark.slow
def test_the_searched_logs_and_files_are_not_empty(seen: tuple[dict[str, bytes], set[bytes]]) -> None:
    outputs, _ = seen
    assert len(outputs["log one"]) > 200
    assert b"mesh.json" in " ".join(outputs).encode()
    assert any(name.endswith("state.db") for name in outputs)
    assert b"token-cut" in outputs["a refused join"]
