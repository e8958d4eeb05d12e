"""`why` names the limit for addresses that no mesh carries."""

from tests.mesh.worlds import quick_mesh


def test_multicast_and_broadcast_are_not_blamed_on_a_missing_route():
    (host,) = quick_mesh(1, 1).hosts
    for address in ("224.0.0.251", "ff02::fb", "255.255.255.255"):
        trace = host.dashboard.why(address, host.runtime.wall())
        assert not trace["reached"]
        assert "neither multicast nor broadcast" in trace["problem"]
