"""A file that the user names is read completely, or not at all."""

import os
import tracemalloc
from pathlib import Path

import pytest
from click.testing import CliRunner

from smeg.cli.main import main
from smeg.edges.system.config_source import ConfigSource
from smeg.edges.system.user_files import HEADER_BYTES, MIB, read_config_text, read_limited
from smeg.errors import LocalError


def test_a_file_that_is_too_large_is_refused_and_not_cut_off(tmp_path: Path) -> None:
    file, text = tmp_path / "node.yaml", "#" * 1024 * 1024
    file.write_text(text)
    assert read_config_text(str(file)) == text
    file.write_text(f"{text}\n")
    with pytest.raises(LocalError, match="larger than 1 MiB"):
        read_config_text(str(file))


@pytest.mark.parametrize("size", [0, HEADER_BYTES - 1, HEADER_BYTES, HEADER_BYTES + 1, 1000, 1001])
def test_a_pipe_has_the_same_limit(size: int) -> None:
    read_end, write_end = os.pipe()
    os.write(write_end, bytes(size))
    os.close(write_end)
    with open(read_end, "rb"):
        if size <= 1000:
            assert read_limited(f"/dev/fd/{read_end}", 1000) == bytes(size)
        else:
            with pytest.raises(OSError, match="larger than 1000 bytes"):
                read_limited(f"/dev/fd/{read_end}", 1000)


def large_file(folder: Path, beginning: bytes = b"") -> Path:
    """It is sparse, and small enough for a test that fails by reading it."""
    file = folder / "disk.img"
    file.write_bytes(beginning)
    os.truncate(file, 513 * MIB)
    return file


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "beginning", "reason"),
    [
        ("restore", b"", "not a smegmesh backup"),
        ("restore", b"smegmesh backup 1\n", "larger than 512 MiB"),
        ("root use", b"", "not a smegmesh backup"),
        ("root use", b"smegmesh backup 1\n", "larger than 1 MiB"),
        ("history --verify", b"", "not the history of a mesh"),
        ("history --verify", b"{", "larger than 32 MiB"),
        ("config check", b"", "larger than 1 MiB"),
        ("backup new --passphrase-file", b"", "larger than 4096 bytes"),
    ],
)
def test_a_command_refuses_a_large_wrong_file_without_reading_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, command: str, beginning: bytes, reason: str
) -> None:
    monkeypatch.chdir(tmp_path)
    arguments = ["--socket", "none", *command.split(), str(large_file(tmp_path, beginning))]
    tracemalloc.start()
    try:
        result = CliRunner().invoke(main, arguments)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert result.exit_code == 1
    assert reason in " ".join(result.output.split())
    assert peak < 100 * MIB


def test_the_daemon_refuses_a_large_configuration(tmp_path: Path) -> None:
    with pytest.raises(LocalError, match="larger than 1 MiB"):
        ConfigSource(large_file(tmp_path), None, {}).read()
