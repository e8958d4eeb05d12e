"""Alerts reach a webhook on the internet, on a member and in a shared subnet, even when the exit node is dead."""

import pytest

from tests.daemons.emulated_internet import WEB_4, WEB_6, make_internet, route_to_internet
from tests.daemons.lans import plug
from tests.daemons.webhooks import Webhook, url
from tests.helpers.nodes import Node, start_mesh, wait_for, wait_for_value

MESH = "home"
SUBNET = "192.168.7.0/24"
IN_SUBNET = "192.168.7.20"


def resolves(node):
    return node.host.run(["dig", "+time=1", "+tries=1", "hooks.test"], check=False).returncode == 0


@pytest.mark.long
def test_the_death_of_the_exit_node_is_reported_wherever_the_webhook_is(world):
    internet = make_internet(world)
    names = ("exit", "router", "by-name", "by-ipv6", "to-member", "to-subnet", "waiting")
    exit_node, router, *senders = nodes = [Node(world.host(name), world.wireguard()) for name in names]
    by_name, by_ipv6, to_member, to_subnet, waiting = senders
    server = world.host("server")
    plug(world, router.host, "192.168.7.1/24")
    plug(world, server, f"{IN_SUBNET}/24")
    for node in nodes:
        route_to_internet(world, node.host)
    start_mesh(nodes, MESH)
    exit_node.cli_in_process("grant", MESH, "router", "--prefix", SUBNET)
    wait_for("it may share", lambda: router.call("shares", networks=[SUBNET])["meshes"][0]["may_share"], 20)
    router.cli("share", SUBNET)
    exit_node.cli("exit", "offer")
    public = Webhook(internet)
    webhooks = {
        by_name: (public, "hooks.test"),
        waiting: (public, "hooks.test"),
        by_ipv6: (public, WEB_6),
        to_member: (Webhook(router.host), router.address(MESH)),
        to_subnet: (Webhook(server), IN_SUBNET),
    }
    for sender, (_, host) in webhooks.items():
        wait_for("the exit is known", lambda sender=sender: sender.call("exits")["exits"] != [], 20)
        sender.cli_in_process("exit", "use")
        target = WEB_4 if sender in (by_name, waiting) else host
        wait_for(f"{sender.name} reaches {target}", lambda sender=sender, target=target: sender.pings(target), 20)
        direct = ["--direct"] if sender in (by_name, by_ipv6) else []
        sender.cli_in_process("notify", "add", url(host, sender.name), "--watch", "exit", "--after", "10s", *direct)
    wait_for("names are resolved", lambda: resolves(by_name), 5)

    exit_node.host.run(["ip", "link", "set", "eth0", "down"])
    del webhooks[waiting]
    for sender, (webhook, _) in webhooks.items():
        expected = [f"exit in home is offline (seen from {sender.name})"]
        wait_for_value("the alerts", lambda hook=webhook, topic=sender.name: hook.alerts(topic), expected, 60)

    # Only the alerts have bypassed the exit node: not the test messages, and no other program.
    for sender in (by_name, by_ipv6):
        test_source, alert_source = public.sources(sender.name)
        assert test_source in addresses(exit_node)
        assert alert_source in addresses(sender)
    assert not resolves(by_name)
    assert not by_name.pings(WEB_4)
    assert not by_ipv6.pings(WEB_6)

    # Without --direct, the alert waits for the kill switch to open.
    wait_for("it is blocked", lambda: "kill switch" in waiting.call("notify-list")["webhooks"][0]["error"], 40)
    assert public.alerts("waiting") == []
    waiting.cli_in_process("exit", "off")
    wait_for("the alert", lambda: public.alerts("waiting"), 90)


def addresses(node):
    return {str(node.host.address(family)) for family in (4, 6)}
