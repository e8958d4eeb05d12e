"""A plugin for pytest: lists the files of which `-m` selects no test, so that the workers need not import them."""

from __future__ import annotations

from pathlib import Path

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--list-unused", type=Path, metavar="FILE", help="`pytest @FILE` then ignores those files.")


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]):
    before = {item.path for item in items}
    result = yield
    if listing := config.getoption("--list-unused"):
        unused = sorted(path.relative_to(config.rootpath) for path in before - {item.path for item in items})
        listing.parent.mkdir(parents=True, exist_ok=True)
        listing.write_text("".join(f"--ignore={path}\n" for path in unused))
    return result
