"""A plugin for pytest: the keys and other random choices of a test's daemons follow from `SMEG_SEED`.

A daemon's seed also depends on the test that starts it, or on the fixture if several tests share the daemon. So a test
has the same keys when it runs alone. `tests/launcher/sitecustomize.py` applies the seed.
"""

import os
import tempfile
from pathlib import Path

import pytest

SEED = int(os.environ.get("SMEG_SEED") or 1)
LAUNCHER = Path(__file__).parents[1] / "launcher"


def pytest_configure(config: pytest.Config) -> None:
    # The launcher counts the starts of each program in this file. Some tests start programs as another user.
    descriptor, starts_file = tempfile.mkstemp(prefix="smeg-starts-")
    os.fchmod(descriptor, 0o666)
    os.close(descriptor)
    config.add_cleanup(Path(starts_file).unlink)
    os.environ["TEST_STARTS_FILE"] = starts_file
    inherited = [folder for folder in os.environ.get("PYTHONPATH", "").split(os.pathsep) if folder]
    os.environ["PYTHONPATH"] = os.pathsep.join(dict.fromkeys([str(LAUNCHER), *inherited]))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    os.environ["TEST_SEED"] = f"{SEED} {item.nodeid}"


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(request: pytest.FixtureRequest):
    if request.scope == "function":
        return (yield)
    with pytest.MonkeyPatch.context() as changes:
        changes.setenv("TEST_SEED", f"{SEED} {request.node.nodeid} {request.fixturename}")
        return (yield)
