"""The MTU of a path follows that of the host's route to the tunnel's endpoint."""

from hypothesis import given
from hypothesis import strategies as st

from actors.wireguard_device.uplink_mtus import RAISE_DELAY, UplinkMtus
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.tunnels.interface import MIN_MTU
from tests.helpers.builders import QUICK

MTU = 1420
ONE, OTHER = NodeKey(bytes(32)), NodeKey(bytes([1]) * 32)
IPV4, IPV6 = Endpoint("192.0.2.1", 51820), Endpoint("2001:db8::1", 51820)


def bytes_on_the_wire(size, interface_mtu, endpoint):
    padded = min(-(-size // 16) * 16, interface_mtu)
    return padded + 32 + 8 + (20 if endpoint == IPV4 else 40)


@QUICK
@given(st.integers(1200, 1520) | st.just(9001), st.sampled_from([1280, 1400, MTU, 8920]), st.sampled_from([IPV4, IPV6]))
def test_a_path_gets_the_largest_mtu_that_needs_no_fragments(link_mtu, interface_mtu, endpoint):
    uplink = UplinkMtus(lambda _: link_mtu)
    uplink.update({ONE: endpoint}, interface_mtu, now=0)
    sizes = range(MIN_MTU, interface_mtu + 1)
    fitting = [size for size in sizes if bytes_on_the_wire(size, interface_mtu, endpoint) <= link_mtu]
    assert uplink.mtus().get(ONE, interface_mtu) == max(fitting, default=MIN_MTU)
    assert uplink.needs_fragments(now=0) == (not fitting)


def test_a_narrow_link_limits_only_the_paths_that_use_it():
    uplink = UplinkMtus({IPV4: 1460, IPV6: 1500}.get)
    uplink.update({ONE: IPV4, OTHER: IPV6}, MTU, now=0)
    assert uplink.mtus() == {ONE: 1392}


def test_a_limit_falls_at_once_and_rises_after_a_delay():
    routes = {IPV4: 1460}
    uplink = UplinkMtus(routes.get)
    steps = [(0, 1460, 1392), (1, 1400, 1328), (2, 1500, 1328), (3, None, 1328), (1 + RAISE_DELAY, 1500, MTU)]
    for now, link_mtu, expected in steps:
        routes[IPV4] = link_mtu
        uplink.update({ONE: IPV4}, MTU, now)
        assert uplink.mtus().get(ONE, MTU) == expected, now


def test_an_idle_path_keeps_its_limit_until_its_member_is_gone_but_needs_no_fragments():
    uplink = UplinkMtus(lambda _: 1280)
    uplink.update({ONE: IPV4}, MTU, now=0)
    uplink.update({}, MTU, now=RAISE_DELAY)
    assert uplink.mtus() == {ONE: MIN_MTU}
    assert not uplink.needs_fragments(RAISE_DELAY)
    uplink.keep_only(lambda key: key != ONE)
    assert uplink.mtus() == {}
