"""Shared fixtures, the settings of property tests, and the order in which the files run."""

import gc
import os
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from hypothesis import HealthCheck, settings

from scenarios.real.installed import path

if TYPE_CHECKING:
    from playwright.sync_api import Browser

    from scenarios.real.hosts import World

pytest_plugins = (
    "tests.helpers.alone",
    "tests.helpers.left_out",
    "tests.helpers.seeds",
    "tests.helpers.evidence",
    "tests.kernel.interfaces",
    "tests.helpers.variations",
    "tests.helpers.slow_folders",
)

LONGEST = (
    "bridged_versions", "random_networks", "random_hosts", "mixed_versions", "restart", "bad_links", "backends",
    "default_route", "shared_networks", "exit_closed", "real_scenarios", "page", "up", "scripts", "real_mesh",
    "exit_daemons", "offices", "nobody_answers", "pasted_pages", "first_machines", "doctor_on_hosts", "port_mapping",
    "ring_of_meshes", "nat64", "clients", "at_home", "exits_on_hosts", "api", "api_schema",
    "watched_links", "preshared_keys", "short_names", "recovery", "bad_hosts", "names_on_hosts",
    "killed_commands", "full_disks", "tcp_fallback", "relay_offload", "hooks", "scenarios",
    "true_verdicts", "report", "links", "broken_hosts", "two_exits", "workstation_upgrade", "demo", "detection",
)  # fmt: skip
"""The test files that take longest. They run first, so that no worker is idle at the end."""
_BROWSERS = ("chromium-headless-shell", "chromium", "chromium-browser", "google-chrome")
"""The headless shell opens a page with a third of the CPU time of a whole browser."""
CHROMIUM = next(filter(None, map(shutil.which, _BROWSERS)), None)

# Programs that a shell starts in the background ignore SIGINT, and their children inherit that. Some tests interrupt
# programs that they have started.
signal.signal(signal.SIGINT, signal.default_int_handler)

# Tests use the programs that a host of theirs would find, and ask their own servers without a proxy.
os.environ["PATH"] = path()
for variable in ("no_proxy", "NO_PROXY"):
    os.environ[variable] = ",".join(filter(None, [os.environ.get(variable), "localhost,127.0.0.1,::1"]))

# pytest loads readline, which exports COLUMNS past `os.environ`. Messages on a terminal would wrap at that width.
os.unsetenv("COLUMNS")

# With Python's threshold of 700, the garbage collector scans the collected tests and their modules again and again.
gc.set_threshold(20_000)

# Properties are tried with the same examples in every run, so a test that has passed passes again. They have no
# deadline, because the machine may be busy. `make test` tries fewer examples and `make test-long` more, and
# `pytest --hypothesis-profile=default` looks for new ones.
settings.register_profile(
    "steady", deadline=None, derandomize=True, max_examples=20, suppress_health_check=[HealthCheck.too_slow]
)
settings.register_profile("quick", settings.get_profile("steady"), max_examples=8)
settings.register_profile("thorough", settings.get_profile("steady"), max_examples=60)
settings.load_profile("steady")


@pytest.fixture
def tmp_path(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """pytest's own fixture puts the test's name into the path. But the path of a socket may have only 107 bytes, and
    also contains the user's name and the number of the run."""
    return tmp_path_factory.mktemp("test")


@pytest.fixture(scope="module")
def chromium() -> str:
    """The path of the browser. Skips the test if the browser or its driver is missing."""
    pytest.importorskip("playwright.sync_api", reason="playwright is not installed (the extra `page`)")
    if CHROMIUM is None:
        pytest.skip("there is no Chromium on this host")
    return CHROMIUM


@pytest.fixture(scope="module")
def browser(chromium: str) -> Iterator[Browser]:
    from playwright.sync_api import sync_playwright

    with sync_playwright() as playwright:
        # Chromium's sandbox needs rights that root in a container lacks. The browser only opens the page that is
        # tested.
        made = playwright.chromium.launch(executable_path=chromium, args=["--no-sandbox"])
        yield made
        made.close()


@pytest.fixture(scope="module")
def world() -> Iterator[World]:
    """Makes hosts that have networks of their own."""
    # Most tests do not need this module, and it loads slowly.
    from tests.helpers.nodes import make_world

    with make_world() as made:
        yield made


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    ranks = {f"test_{name}": rank for rank, name in enumerate(LONGEST)}
    items.sort(key=lambda item: (ranks.get(item.path.stem, len(LONGEST)), item.path.parent.name != "daemons"))
