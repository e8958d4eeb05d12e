"""The fixtures for tests on whole machines. Every test in this folder has the marker `machines`."""

from collections.abc import Iterator

import pytest

from tests.machines.bed import Bed, open_bed
from tests.machines.machine import Machine
from tests.machines.trees import RELEASES
from tests.machines.user import form_mesh, install

TEST_SECONDS = 1800
"""The first test also builds the trees and the package, or waits for another process that does."""


@pytest.fixture(scope="module", params=list(RELEASES), ids=lambda release: f"debian{release}")
def release(request: pytest.FixtureRequest) -> int:
    """Runs the test once for each release of Debian."""
    return request.param


@pytest.fixture
def bed(release: int) -> Iterator[Bed]:
    """A bed for one test."""
    with open_bed(release) as made:
        yield made


@pytest.fixture(scope="module")
def shared_bed(release: int) -> Iterator[Bed]:
    """A bed for all tests of a file. Each of them has to undo what would disturb the others."""
    with open_bed(release) as made:
        yield made


@pytest.fixture(scope="module")
def pair(shared_bed: Bed) -> list[Machine]:
    """The machines `one` and `two` for all tests of a file. They have the package, and are the mesh `home`."""
    machines = shared_bed.boot("one", "two")
    # That is the usual mode. The other machine has the mode of the host, which may be stricter.
    machines[0].run("chmod 666 /dev/net/tun")
    install(*machines)
    form_mesh(*machines)
    return machines


def pytest_itemcollected(item: pytest.Item) -> None:
    item.add_marker(pytest.mark.machines)
    item.add_marker(pytest.mark.timeout(TEST_SECONDS))
