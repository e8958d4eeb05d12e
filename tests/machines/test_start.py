"""A user with sudo types the section *Start* of the README on new machines. `pytest -s` shows what she sees."""

from __future__ import annotations

import json

from tests.helpers.pasting import recipes, with_code
from tests.machines import packages
from tests.machines.bed import Bed
from tests.machines.index import serve_index, use_index
from tests.machines.logins import NEW_WITH_SSH, add_alice, as_alice, boot_new_laptop, boot_server, timed
from tests.machines.machine import Machine
from tests.machines.user import ping, wait_until_all_reach_each_other

SERVER = "203.0.113.9"
"""The address of the server in the README."""
INSTALLED = ["smegmesh", "smegmesh.versions"]


def preinstall(machine: Machine, packages: str) -> None:
    """As in an image of a cloud, apt has no lists afterwards."""
    machine.run(f"apt-get update; apt-get install -y --no-install-recommends {packages}; rm -r /var/lib/apt/lists/*")


def clone(machine: Machine) -> None:
    preinstall(machine, "make")
    machine.run(as_alice("mkdir smegmesh; tar -x -C smegmesh"), stdin=packages.source())


def types(machine: Machine, block: str) -> str:
    """Have alice type commands in her clone. Returns their output."""
    screen = ""
    for command in block.splitlines():
        with timed(command):
            said = machine.run(as_alice(f"cd smegmesh; {command}"), seconds=packages.MAKE_SECONDS)
            print(f"{machine.name}$ {command}\n{said}", end="")
        screen += said
    return screen


def test_two_commands_on_a_laptop_lead_to_a_ping_of_a_server(bed: Bed) -> None:
    laptop = boot_new_laptop(bed, NEW_WITH_SSH)
    web = boot_server(bed, laptop, "web", nat="cloud", packages=NEW_WITH_SSH)
    serve_index(bed)
    use_index(laptop, web)
    clone(laptop)
    preinstall(web, "python3 ca-certificates")
    assert not web.succeeds("python3 -m ensurepip --version || which cc || which make || which nft")
    block, *_ = recipes("README.md")["Start"]

    with timed("from the clone to the first ping"):
        screen = types(laptop, block.replace(SERVER, web.public_address))
        laptop.run(ping(web))
    laptop.run(ping("web"))
    assert "has created the mesh home" in screen
    assert not {"port", "ports", "firewall", "problem:"} & set(screen.split())
    assert laptop.run("find /home/alice ! -user alice") == ""
    assert web.run("ls -A /opt; find /var/tmp -maxdepth 1 -name '*smegmesh*'").split() == INSTALLED
    (member,) = json.loads(laptop.run(as_alice("sudo smeg-cli upgrade web --json 2>/dev/null")))["members"]
    assert member["state"] == "current"

    web.reboot()
    wait_until_all_reach_each_other(laptop, web)


def test_without_ssh_a_code_joins_two_machines(bed: Bed) -> None:
    one, two = bed.boot("one", "two", packages=NEW_WITH_SSH)
    serve_index(bed)
    use_index(one, two)
    for machine in (one, two):
        add_alice(machine)
        clone(machine)
    _, first, second = recipes("README.md")["Start"]

    with timed("from the clones to the first ping"):
        types(two, with_code(second, types(one, first)))
        two.run(ping(one))
