"""A daemon with a wrong configuration prints one error that names each mistake, exits with status 1, and changes
nothing."""

from pathlib import Path

import pytest

from actors.node.config_file import ConfigFile
from smeg.edges.disk.volumes import PRIVATE_SUBFOLDER
from smeg.errors import LocalError
from tests.helpers.loopback import Daemon


def test_every_mistake_in_the_file_is_named_with_its_line_and_key(tmp_path: Path) -> None:
    text = (
        "name: a b\n# nothing\nmtu: 12\nbackend: kernal\nrole: 7\nstateDir: here\nname: b\n"
        "wireguardPort: 1.5\ngRPCPort: 8080\nlogLevel: [a, b]\ngossipport: 51800\n"
    )
    expected = [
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
    assert len(lines) == len(expected)
    for line, (number, key, words) in zip(lines, expected, strict=True):
        assert line.startswith(f"{daemon.config}:{number}: {key}: ")
        assert words in line
    assert "smeg-cli manual configuration" in hint
    assert sorted(path.name for path in daemon.folder.iterdir()) == ["node.yaml"]


def test_a_missing_file_is_named(tmp_path: Path) -> None:
    with pytest.raises(LocalError, match=r"node\.yaml.*No such file"):
        ConfigFile(tmp_path / "node.yaml", None).read()


def test_the_check_refuses_an_exposed_file_on_a_shared_volume(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    private = tmp_path / PRIVATE_SUBFOLDER
    private.mkdir()
    (private / "node.yaml").write_text(f"stateDir: {tmp_path}\n")
    monkeypatch.setattr("os.geteuid", lambda: 0)
    monkeypatch.setattr("actors.node.config_file.belongs_to_daemon", lambda path: path == private)
    monkeypatch.setattr("smeg.edges.known_meshes.known_meshes", lambda _: None)
    with pytest.raises(LocalError, match="root cannot trust it"):
        ConfigFile(private / "node.yaml", environ={}).check()
