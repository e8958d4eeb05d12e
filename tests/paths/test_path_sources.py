"""Only the paths whose own source address has changed count as moved."""

from ipaddress import ip_address

import pytest

from actors.wireguard_device.probing.path_sources import PathSources
from smeg.documents.endpoints import Endpoint

FAR, NEAR = Endpoint("2001:db8:2::1", 51820), Endpoint("192.168.1.9", 51820)
PATHS = {b"far": FAR, b"near": NEAR}


def at_home():
    routes = {FAR: ip_address("2001:db8:1::1"), NEAR: ip_address("192.168.1.2")}
    sources = PathSources(routes.get)
    sources.set_paths(PATHS)
    return routes, sources


@pytest.mark.parametrize("source", [ip_address("2001:db8:3::1"), None])
def test_a_path_has_moved_once_even_if_a_poll_comes_before_the_check(source) -> None:
    routes, sources = at_home()
    assert not sources.take_moved()
    routes[FAR] = source
    sources.set_paths(PATHS)
    assert sources.take_moved() == {b"far"}
    assert not sources.take_moved()


def test_a_path_that_has_ended_or_roamed_to_another_endpoint_has_not_moved() -> None:
    routes, sources = at_home()
    sources.set_paths({b"far": NEAR})
    del routes[FAR]
    assert not sources.take_moved()
