"""A member with release 9 knows nothing of alerts, and is watched like any other."""

import pytest

from tests.daemons.webhooks import Webhook, url
from tests.helpers.nodes import Node, form_mesh, wait_for_value, wait_until_all_alive
from tests.measuring.release import launcher
from tests.released import programs


@pytest.mark.long
def test_the_outage_and_the_return_of_release_9_are_reported_once(world, tmp_path):
    old, sender = nodes = [Node(world.host(name), world.wireguard(), restartGrace=1) for name in ("old", "vps")]
    release_9 = launcher(programs.install(9, tmp_path))
    old.start(*release_9)
    sender.start()
    form_mesh(nodes, "home")
    wait_until_all_alive(nodes, "home")
    webhook = Webhook(sender.host)
    sender.cli_in_process("notify", "add", url("127.0.0.1", "topic"), "--after", "10s")

    old.kill9()
    outage = "old in home is offline (seen from vps)"
    wait_for_value("the alerts", lambda: webhook.alerts("topic"), [outage], 60)
    old.start(*release_9)
    recovery = "old in home is back online (seen from vps)"
    wait_for_value("the alerts", lambda: webhook.alerts("topic"), [outage, recovery], 60)
    assert old.problems() == []
