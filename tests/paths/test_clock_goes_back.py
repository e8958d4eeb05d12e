"""A simulated host boots with a clock that is behind. Its handshakes and its requests are accepted again."""

import pytest

from tests.paths.random_networks import started_stage
from tests.paths.talking import talk

pytestmark = pytest.mark.slow

HOUR, YEAR = 3600.0, 365 * 86400.0


@pytest.mark.parametrize(
    ("hosts", "to", "path", "behind"),
    [
        ({"open": 1, "home": 1}, "open-1", "direct", HOUR),
        ({"open": 1, "home": 1}, "open-1", "direct", YEAR),
        ({"open": 1, "hotel": 1}, "open-1", "tcp", HOUR),
        ({"open": 2, "home": 1, "phone": 1}, "home-1", "relay", HOUR),
        ({"open": 2, "home": 2}, "home-1", "direct", HOUR),
        ({"open": 3}, "open-1", "direct", 60.0),
    ],
)
def test_a_host_whose_clock_went_back_gets_its_path_again(hosts, to, path, behind):
    stage = started_stage(hosts, seed=2)
    name = list(stage.hosts)[-1]
    host, pairs = stage.hosts[name], [(name, to)]
    assert talk(stage, pairs, 15.0) == []
    assert stage.path(name, to) == path
    host.lose_power()
    host.runtime.wall_error -= behind
    host.start_daemon()
    assert talk(stage, pairs, 25.0) == []
    talk(stage, pairs, 20.0)
    assert stage.path(name, to) == path
