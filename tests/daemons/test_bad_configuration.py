"""A daemon that cannot start prints one error that names the place of the mistake, exits with status 1, and changes
nothing."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.loopback import Daemon, daemon_factory, form_mesh

Make = Callable[..., Daemon]


@pytest.fixture(scope="module")
def make() -> Iterator[Make]:
    with daemon_factory() as made:
        yield made


@pytest.fixture(scope="module")
def running(make: Make, tmp_path_factory: pytest.TempPathFactory) -> Daemon:
    """A running daemon in the mesh `home`."""
    daemon = make(tmp_path_factory.mktemp("d") / "running")
    daemon.start()
    form_mesh("home", daemon)
    return daemon


def test_every_mistake_in_the_file_is_named_with_its_line_and_key(tmp_path: Path) -> None:
    text = (
        "name: a b\n# nothing\nmtu: 12\nbackend: kernal\nrole: 7\nstateDir: here\nname: b\n"
        "wireguardPort: 1.5\ngRPCPort: 8080\nlogLevel: [a, b]\ngossipport: 51800\n"
    )
    said = [
        (1, "name", "is 'a b'"),
        (3, "mtu", "is out of range"),
        (4, "backend", "did you mean kernel?"),
        (5, "role", "is '7'"),
        (6, "stateDir", "is 'here'"),
        (7, "name", "is set twice; the first is on line 1"),
        (8, "wireguardPort", "is not a whole number"),
        (9, "gRPCPort", "no longer used"),
        (10, "logLevel", "is a list"),
        (11, "gossipport", "did you mean gossipPort?"),
    ]
    daemon = Daemon(tmp_path / "a")
    daemon.config.write_text(text)
    message, hint = daemon.run()
    lines = message.splitlines()
    assert len(lines) == len(said)
    for line, (number, key, words) in zip(lines, said, strict=True):
        assert line.startswith(f"{daemon.config}:{number}: {key}: ")
        assert words in line
    assert "smeg-cli manual configuration" in hint
    assert sorted(path.name for path in daemon.folder.iterdir()) == ["node.yaml"]


def test_a_file_that_is_not_there_is_named(tmp_path: Path) -> None:
    daemon = Daemon(tmp_path / "a")
    daemon.config.unlink()
    message, _ = daemon.run()
    assert str(daemon.config) in message
    assert "No such file" in message


def test_a_second_daemon_on_the_same_state_names_the_first_and_harms_nothing(running: Daemon, tmp_path: Path) -> None:
    second = Daemon(tmp_path / "second", stateDir=str(running.state))
    assert running.process is not None
    before = sorted(running.state.rglob("*"))
    message, hint = second.run()
    assert f"pid {running.process.pid}" in message
    assert str(running.state) in message
    assert str(running.process.pid) in hint
    assert sorted(running.state.rglob("*")) == before
    assert not second.socket.exists()
    assert running.is_healthy_in("home")


def test_a_gossip_port_in_use_is_named(running: Daemon, tmp_path: Path) -> None:
    second = Daemon(tmp_path / "second", gossipAddress=running.address)
    message, hint = second.run()
    assert f"port 51800 at {running.address}" in message
    assert "gossipPort" in hint
    assert running.is_healthy_in("home")
    assert not second.socket.exists()
    assert not (second.state / "lock").exists()
