"""An upgrade replaces the files of the program while the daemon runs. So the daemon must have loaded all modules that
it may need."""

from __future__ import annotations

import signal

import pytest

from scenarios.real.hosts import World
from smeg.errors import LocalError
from tests.nodes import Node, form_mesh, wait_for

LATER = """
advertise: 2001:db8:7::/48
advertiseRoutes: true
dnsAddress: 127.0.0.1
exitProbe: "[2001:db8::1]:443"
hostsFile: /run/home/hosts
metricsListen: 127.0.0.1:9900
postUp: /bin/true
"""
"""Settings that need parts of the program that were not in use before."""


def test_a_running_daemon_loads_no_module(world: World) -> None:
    one, two = (Node(world.host(name), world.wireguard()) for name in ("one", "two"))
    two.start()
    one.start("env", "PYTHONVERBOSE=1")
    begun = len(one.log())
    form_mesh([one, two], "home")
    wait_for("they talk", lambda: one.pings(two.address("home")), 20)
    file = one.host.folder / "node.yaml"
    right = file.read_text() + LATER
    file.write_text(f"{right}rolle: peer\n")
    with pytest.raises(LocalError, match="rolle"):
        one.call("reload")
    file.write_text(right)
    one.call("reload")
    one.call("new-mesh", name="Zürich")
    one.ask_in_process("put-alias", "home", "küche")
    wait_for("it serves names", lambda: "fd" in resolved(one, "two.home.smeg"), 20)
    one.ask("rotate-key", "home")
    one.ask_in_process("evict", "home", "two")
    one.call("leave-mesh", mesh="home")
    one.stop(signal.SIGTERM)
    assert "reloaded" in one.log()
    assert [line for line in one.log()[begun:].splitlines() if line.startswith("import ")] == []


def resolved(node: Node, name: str) -> str:
    argv = ["dig", "+short", "+time=1", "+tries=1", "-p", "51753", "@127.0.0.1", "AAAA", name]
    return node.host.run(argv, check=False).stdout
