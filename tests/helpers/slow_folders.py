"""A plugin for pytest: the folders that `make test` leaves to `make test-slow`, and the files that it need not import.

These folders have their own marker, so that `make check` and `make test-versions` can still select their cheap tests.
"""

import re
from pathlib import Path

import pytest

SLOW_FOLDERS = ("api", "budgets", "daemons", "edges", "released", "remote", "sso")

_SLOW_PREFIXES = tuple(f"{Path(__file__).parents[1] / folder}/" for folder in SLOW_FOLDERS)
_MARKED_AS_A_WHOLE = re.compile(r"^pytestmark = \[?pytest\.mark\.(slow|long|kernel)\b", re.MULTILINE)


def _is_in_slow_folder(path: Path) -> bool:
    return str(path).startswith(_SLOW_PREFIXES)


def _may_have_quick_tests(file: Path) -> bool:
    text = file.read_text()
    return "mark.also_quick" in text or not (_is_in_slow_folder(file) or _MARKED_AS_A_WHOLE.search(text))


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--ignore-slow-files", action="store_true", help="Import no slow file or folder, unless it uses `also_quick`."
    )


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Importing those files takes long, and some need packages that `make test` does not install."""
    if not config.getoption("--ignore-slow-files"):
        return None
    files = [collection_path] if collection_path.match("test_*.py") else collection_path.rglob("test_*.py")
    # False would overrule `--ignore`.
    return None if any(map(_may_have_quick_tests, files)) else True


@pytest.hookimpl(wrapper=True)
def pytest_pycollect_makemodule(module_path: Path):
    module = yield
    if _is_in_slow_folder(module_path):
        module.add_marker(pytest.mark.slow_folder)
    return module
