"""A file that the user names is read completely, or not at all."""

from pathlib import Path

import pytest

from smeg.edges.system.user_files import read_config_text
from smeg.errors import LocalError


def test_a_file_that_is_too_large_is_refused_and_not_cut_off(tmp_path: Path) -> None:
    file, text = tmp_path / "node.yaml", "#" * 1024 * 1024
    file.write_text(text)
    assert read_config_text(str(file)) == text
    file.write_text(f"{text}\n")
    with pytest.raises(LocalError, match="larger than 1 MiB"):
        read_config_text(str(file))
