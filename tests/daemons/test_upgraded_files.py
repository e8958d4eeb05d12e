"""An upgrade replaces the files of the program while the daemon runs. So a daemon loads at once all modules that its
configuration needs, and never one of another version."""

import re
import shutil
import signal
from base64 import b64encode
from pathlib import Path

import pytest

from scenarios.real.hosts import World
from smeg.errors import LocalError
from tests.helpers.nodes import Node, form_mesh, wait_for

pytestmark = pytest.mark.slow

SOURCES = Path(__file__).parents[2]
HEAVY = {"dns", "fastapi", "http", "jmespath", "pydantic", "pyroute2.ndb", "rich", "segno", "smeg.cli", "xml"}
HEAVY |= {"authlib", "joserfc", "requests", "smeg.sso"}
"""Packages that a daemon with the usual settings does without."""
LOADED = {
    "advertise": "2001:db8:7::/48",
    "advertiseRoutes": True,
    "exitProbe": "[2001:db8::1]:443",
    "postUp": "/bin/true",
}
"""Settings for which every daemon has the code."""
OPTIONAL = {
    "acceptDefaults": True,
    "dnsAddress": "127.0.0.1",
    "hostsFile": "/run/home/hosts",
    "metricsListen": "127.0.0.1:9900",
}
"""Settings whose code is loaded when they are set."""


def test_a_daemon_loads_only_what_it_is_set_to_use_and_nothing_of_another_version(world: World, tmp_path: Path) -> None:
    for package in ("smeg", "actors"):
        shutil.copytree(SOURCES / package, tmp_path / package)
    plain, equipped = nodes = [Node(world.host(name), world.wireguard()) for name in ("plain", "equipped")]
    for node in nodes:
        node.start("env", "PYTHONVERBOSE=1", f"PYTHONPATH={tmp_path}")
    equipped.reconfigure(**OPTIONAL)
    at_first = [imported(node) for node in nodes]
    assert HEAVY & set(at_first[0]) == set()
    assert "dns" in at_first[1]
    for file in tmp_path.rglob("*.py"):
        file.write_text("raise SystemExit('this is another version')\n")

    form_mesh(nodes, "home")
    wait_for("they talk", lambda: plain.pings(equipped.address("home")), 20)
    for key, value in OPTIONAL.items():
        with pytest.raises(LocalError, match="upgraded while it ran"):
            plain.reconfigure(**{key: value})
        assert plain.reconfigure(**{key: None})["changed"] == []
    with pytest.raises(LocalError, match="upgraded while it ran"):
        plain.call("exit", offer=True)
    with pytest.raises(LocalError, match="upgraded while it ran"):
        plain.call("add-device", mesh="home", name="phone", wireguard=b64encode(b"p" * 32).decode())
    with pytest.raises(LocalError, match="rolle"):
        plain.reconfigure(rolle="peer")
    assert plain.reconfigure(rolle=None, **LOADED)["changed"] == sorted(LOADED), "`exit offer` was not saved"
    equipped.reconfigure(dnsPort=5353)
    plain.call("new-mesh", name="Zürich")
    plain.ask_in_process("put-alias", "home", "küche")
    wait_for("it serves names", lambda: "fd" in resolved(equipped, "plain.home.smeg"), 20)
    plain.ask("rotate-key", "home")
    plain.ask_in_process("evict", "home", "equipped")
    plain.call("leave-mesh", mesh="home")
    for node in nodes:
        node.stop(signal.SIGTERM)
    assert [imported(node) for node in nodes] == at_first


def imported(node: Node) -> list[str]:
    return re.findall(r"^import '(\S+)'", node.log(), re.MULTILINE)


def resolved(node: Node, name: str) -> str:
    argv = ["dig", "+short", "+time=1", "+tries=1", "-p", "5353", "@127.0.0.1", "AAAA", name]
    return node.host.run(argv, check=False).stdout
