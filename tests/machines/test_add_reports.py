"""`smeg-cli add` on a laptop without a mesh, and what it says about its servers. All machines have the package."""

import json
import shlex

import pytest

from tests.machines.bed import Bed
from tests.machines.logins import WITH_SSH, answer_to, as_alice, boot_new_laptop, boot_server
from tests.machines.machine import Machine
from tests.machines.user import install, ping

BAD_RULE = "priority 1 to fd00::/8 prohibit"
HOLD_PORT = "import socket, signal; s = socket.socket(type=socket.SOCK_DGRAM); s.bind(('', 51820)); signal.pause()"


@pytest.fixture
def laptop(bed: Bed) -> Machine:
    return boot_new_laptop(bed, WITH_SSH)


@pytest.fixture
def web(bed: Bed, laptop: Machine) -> Machine:
    server = boot_server(bed, laptop, "web", packages=WITH_SSH)
    install(laptop, server)
    return server


def meshes(machine: Machine) -> list[str]:
    return [mesh["name"] for mesh in json.loads(machine.run("smeg-cli --json list-meshes"))["meshes"]]


def test_the_first_mesh_is_created_after_the_logins_and_only_once(laptop: Machine, web: Machine) -> None:
    add = f"smeg-cli add root@{web.address}"
    assert "with sudo" in answer_to(laptop, add, status=1)["error"]["hint"]
    refused = answer_to(laptop, f"sudo {add} guest@{web.address}", status=1)
    assert (refused["mesh"], refused["changed"]) == (None, False)
    assert answer_to(laptop, f"sudo {add} --mesh 'no name'", status=2)["error"]["code"] == "usage"
    assert not laptop.succeeds("systemctl is-active smeg-node || test -e /var/lib/smegmesh/meshes")

    assert "has created the mesh work" in laptop.run(as_alice(f"sudo {add} --mesh work"))
    laptop.run(f"{ping('web.work.smeg')}; systemctl is-enabled smeg-node")

    laptop.run("systemctl stop smeg-node")
    assert answer_to(laptop, f"sudo {add} --mesh wrok", status=1)["error"]["code"] == "unknown-mesh"
    assert meshes(laptop) == ["work"]


def test_the_problems_and_notes_of_a_server_are_shown_after_a_failure_and_a_success(
    laptop: Machine, web: Machine
) -> None:
    add = f"sudo smeg-cli add root@{web.address} --name laptop"
    web.run(f"ip -6 rule add {BAD_RULE}; systemd-run python3 -c {shlex.quote(HOLD_PORT)}")
    web.eventually("ss -Hlun 'sport = 51820' | grep .")
    (host,) = answer_to(laptop, add, status=1)["hosts"]
    assert "it reports: " in host["error"]["message"]
    assert "ip -6 rule del" in host["error"]["hint"]
    assert "must allow" not in host["error"]["hint"]
    assert "firewall of laptop" not in host["error"]["hint"]

    web.run(f"ip -6 rule delete {BAD_RULE}")
    (host,) = answer_to(laptop, add)["hosts"]
    assert host["problems"] == []
    assert sum("another process uses UDP port 51820" in note for note in host["notes"]) == 1
    assert sum("the name laptop is taken" in note for note in host["notes"]) == 1
