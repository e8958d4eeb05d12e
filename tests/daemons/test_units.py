"""systemd accepts the unit files, and they take away rights that the programs do not need."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.helpers.left_out import need
from tests.helpers.loopback import PROGRAMS

EXAMPLES = Path(__file__).parents[2] / "docs" / "examples"
UNITS = ("smeg-node", "smeg-api")
MOST = {"smeg-node": 5.0, "smeg-api": 2.5}
"""The highest exposure level that systemd may report for each unit, from 0 to 10."""

needs_systemd = pytest.mark.skipif(shutil.which("systemd-analyze") is None, reason="needs systemd-analyze")


@pytest.fixture
def installed(tmp_path: Path) -> dict[str, Path]:
    """The unit files, changed so that they start the programs of this environment."""
    # The path of the programs may contain characters that have a meaning in a unit file.
    (programs := tmp_path / "bin").symlink_to(PROGRAMS)
    files = {unit: tmp_path / f"{unit}.service" for unit in (*UNITS, "smeg-exit")}
    for file in files.values():
        text = (EXAMPLES / file.name).read_text()
        assert "/opt/smegmesh/bin/smeg-" in text
        file.write_text(text.replace("/opt/smegmesh/bin", str(programs)))
    return files


def analyze(*argv: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["systemd-analyze", *argv], capture_output=True, text=True, timeout=300, check=False)


@needs_systemd
def test_systemd_finds_nothing_wrong_with_the_units(installed: dict[str, Path]) -> None:
    need("nft")
    done = analyze("verify", *map(str, installed.values()))
    assert done.returncode == 0, done.stderr
    assert not [line for line in done.stderr.splitlines() if "smeg-" in line]


@needs_systemd
@pytest.mark.parametrize("unit", UNITS)
def test_a_unit_leaves_the_program_little(unit: str, installed: dict[str, Path]) -> None:
    done = analyze("security", "--offline=true", "--no-pager", str(installed[unit]))
    found = re.search(r"exposure level for .*: ([0-9.]+)", done.stdout)
    if found is None:
        pytest.skip("this systemd-analyze looks at loaded units only")
    assert float(found[1]) <= MOST[unit]
