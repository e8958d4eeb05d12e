"""Every kind of traffic moves a large file under every condition of its path."""

from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from tests.daemons.narrow_links import NARROW, WIDE, routes_with_mtu, set_link_mtu
from tests.helpers.nodes import make_world, wait_for
from tests.path_matrix import conditions
from tests.path_matrix.conditions import CONDITIONS, Check, measuring_anew
from tests.path_matrix.sites import TRAFFIC, Sites

pytestmark = pytest.mark.slow

IN_CI = {
    (conditions.narrow_at_laptop, "mapped_subnet"),
    (conditions.narrow_at_laptop, "exit_node"),
}
"""These cells need only the first machines of the sites."""
CELLS = [
    pytest.param(
        condition,
        traffic,
        id=f"{condition.__name__}-{traffic}",
        marks=[] if (condition, traffic) in IN_CI else [pytest.mark.long],
    )
    for condition in CONDITIONS
    for traffic in TRAFFIC
    if condition is not conditions.narrow_beyond_gateway or traffic in ("phone", "bridged_mesh")
]


class Bench:
    """Keeps one world for all cells, and a condition for all cells of its column. After a failure it makes a new world,
    so that the next cell has its own verdict."""

    def __init__(self) -> None:
        self._world, self._column = ExitStack(), ExitStack()
        self._sites: Sites | None = None
        self._condition = None
        self._check: Check | None = None

    def sites(self, condition=None, is_complete: bool = True) -> Sites:
        """The sites under this condition, by default under none."""
        if self._sites is None:
            self._sites = Sites(self._world.enter_context(make_world()))
        if is_complete:
            self._sites.complete()
        if condition is not self._condition:
            self._column.close()
            self._check = condition and self._column.enter_context(condition(self._sites))
            self._condition = condition
        return self._sites

    def check(self, condition, traffic: str) -> None:
        try:
            self.sites(condition, is_complete=(condition, traffic) not in IN_CI)
            self._check(traffic)
        except Exception, pytest.fail.Exception:
            self.close()
            raise

    def close(self) -> None:
        self._sites = self._condition = None
        self._column.pop_all()
        self._world.close()


@pytest.fixture(scope="module")
def bench() -> Iterator[Bench]:
    made = Bench()
    yield made
    made.close()


@pytest.mark.parametrize(("condition", "traffic"), CELLS)
def test_a_large_transfer_arrives(bench: Bench, condition, traffic: str) -> None:
    bench.check(condition, traffic)


@pytest.mark.long
def test_the_routes_follow_a_path_mtu_that_shrinks_twice_and_grows_back(bench: Bench) -> None:
    sites = bench.sites()
    laptop = sites.laptop.host
    with measuring_anew(sites):
        set_link_mtu(sites.world, [laptop], NARROW)
    sites.transfer("member_ipv4")
    sites.transfer("exit_node", lambda: set_link_mtu(sites.world, [laptop], NARROW - 40))
    for traffic in TRAFFIC:
        sites.transfer(traffic)
    set_link_mtu(sites.world, [laptop], WIDE)

    def is_measured() -> bool:
        return any("packet_size" in sites.row_of(node) for node in (sites.nas, sites.gateway))

    # A path in use is probed for larger packets after ten minutes, but an idle one as soon as it is used again.
    wait_for("the paths are idle", lambda: not is_measured(), 60)
    assert routes_with_mtu(laptop)
    sites.transfer("member_ipv4")
    sites.transfer("exit_node")
    wait_for("no route has an MTU any more", lambda: not routes_with_mtu(laptop), 10)
