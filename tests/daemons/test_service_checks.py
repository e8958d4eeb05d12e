"""Users leave a provider that hangs or is behind a closed firewall, unless it is the last."""

import os
import signal

import pytest

from tests.daemons.host_resolvers import sh
from tests.daemons.lans import plug
from tests.daemons.providers import (
    DOCKER,
    DOCKER_PROXY,
    HTTP,
    PYTHON,
    WEB_SERVER,
    Provider,
    addresses,
    ask,
    wait_for_offers,
)
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for, wait_for_value

FIREWALL = "table inet ufw { chain in { type filter hook HOOK priority 0; iifname smeg-home tcp dport 8080 drop; }; }"


def start_in_container(world, provider):
    container = world.host("container")
    plug(world, container, "172.17.0.2/16", "docker")
    plug(world, provider.host, "172.17.0.1/16", "docker")
    sh(container, "ip link set eth0 down; ip route add default via 172.17.0.1")
    sh(provider.host, DOCKER)
    provider.host.start([*PYTHON, DOCKER_PROXY])
    (container.folder / "index.html").write_text(provider.name)
    return container.start([*PYTHON, WEB_SERVER, str(HTTP)])


def last_resorts(node):
    (service,) = node.call("shares", mesh="home")["service_addresses"]
    return {row["name"]: (row["state"], row["used"]) for row in service["providers"] if row["last_resort"]}


@pytest.mark.long
@pytest.mark.parametrize("is_in_container", [False, True])
def test_a_provider_that_is_blocked_or_hangs_is_a_last_resort(is_in_container):
    need("iptables")
    with make_world() as world:
        web1, web2 = (Provider(world.host(name), world.wireguard()) for name in ("web1", "web2"))
        user = Node(world.host("user"), world.wireguard())
        first_server = start_in_container(world, web1) if is_in_container else web1.start_web_server(HTTP)
        start_mesh([user, web1, web2], "home")
        wait_for("all have joined", lambda: len(user.members("home")) == 3, 20)
        user.ask("name", "add", "home", "wiki", "--served-by=web1", "--served-by=web2", f"--port={HTTP}/tcp")
        second_server = web2.start_web_server(HTTP)
        wait_for_offers(user, "home", web1, web2)
        (address,) = addresses(user, "home")
        assert ask(user.host, address) == "web1"

        firewall = FIREWALL.replace("HOOK", "forward" if is_in_container else "input")
        web1.host.run(["nft", firewall]).check_returncode()
        assert ask(user.host, address) == "web2"
        assert last_resorts(user) == {"web1": ("failing", False)}

        web1.host.run(["nft", "delete table inet ufw"]).check_returncode()
        assert ask(user.host, user.ipv4_of("home", "web1")) == "web1"
        wait_for_offers(user, "home", web1, web2)

        os.kill(second_server.pid, signal.SIGSTOP)
        for host in (user.host, web2.host):
            assert ask(host, address) == "web1"
        first_server.kill9()
        wait_for_value("the last resort", lambda: last_resorts(user), {"web2": ("failing", True)}, 20)
        os.kill(second_server.pid, signal.SIGCONT)
        assert ask(user.host, address) == "web2"
