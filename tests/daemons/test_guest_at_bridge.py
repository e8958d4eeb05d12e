"""With real tunnels, a bridge forwards a guest's connections into another mesh only as far as her reach says."""

import pytest

from tests.daemons.conversations import connect, listen
from tests.helpers.nodes import wait_for
from tests.released.network import Node, side_by_side


def connects(node, address, port):
    try:
        connect(node.host, address, port).close()
    except ConnectionRefusedError:
        return False
    return True


@pytest.mark.slow
def test_a_bridge_that_is_added_later_forwards_only_her_reach(world):
    nodes = bridge, guest, far = [Node(world.host(name), world.wireguard()) for name in ("bridge", "guest", "far")]
    side_by_side(*(node.start for node in nodes))
    bridge.call("new-mesh", name="home")
    guest.join("home", bridge, "--owner", "priya", "--member", "--tag", "guest")
    bridge.call("new-mesh", name="lab")
    far.join("lab", bridge)
    with (bridge.host.folder / "node.yaml").open("a") as file:
        file.write("advertiseRoutes: true\n")
    bridge.ask("reload")

    far_address = far.members("lab")["far"]["address"]
    far.wait_until_it_pings(guest.members("home")["guest"]["address"])  # Her replies pass.

    def is_allowed(port):
        return bridge.call("why", source="guest", destination="far", port=port)["allowed"]

    with listen(far.host, 8080), listen(far.host, 8081):
        assert not connects(guest, far_address, 8080)
        assert not is_allowed("8080")
        assert not guest.call("why", destination=far_address)["reached"]

        bridge.ask("grant", "home", "--owner", "priya", "--reach", "mesh:lab:8080")
        wait_for("she connects", lambda: connects(guest, far_address, 8080), 10)
        assert not connects(guest, far_address, 8081)
        assert [is_allowed("8080"), is_allowed("8081")] == [True, False]

        bridge.host.run(["nft", "flush", "ruleset"])
        assert not connects(guest, far_address, 8081)
    side_by_side(*(node.stop for node in nodes))
