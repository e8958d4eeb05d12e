"""A test that needs the code of a release is left out where the sources have no history."""

import subprocess
from pathlib import Path

import pytest

from tests.helpers.left_out import need
from tests.released.kept import NEWEST
from tests.released.programs import commit_of


@pytest.mark.parametrize(("place", "reason"), [(".", "a shallow clone"), ("smegmesh-main", "a source archive")])
def test_the_reason_fits_a_repository_without_the_release_and_an_archive_inside_it(
    place: str, reason: str, tmp_path: Path
) -> None:
    need("git")
    subprocess.run(["git", "init", "--quiet", tmp_path], check=True)
    (tmp_path / place).mkdir(exist_ok=True)
    with pytest.raises(pytest.skip.Exception, match=reason):
        commit_of(NEWEST, tmp_path / place)
