"""A user with sudo types the section *Start* of the README on new machines, which have neither Python nor a compiler.

`pytest -s` shows what she sees.
"""

import json
import re
from pathlib import Path

import pytest

from tests.api.pages import browser_on, choose, press, wait_for_message
from tests.api.remote_browsers import open_in
from tests.helpers.pasting import recipes, with_code
from tests.machines import packages
from tests.machines.bed import Bed, switch_on
from tests.machines.channel import serve_channel, use_channel
from tests.machines.index import serve_index, use_index
from tests.machines.logins import NEW_WITH_SSH, add_alice, as_alice, at_terminal, boot_new_laptop, boot_server, timed
from tests.machines.machine import Machine
from tests.machines.user import PHONE, install, ping, preinstall, scan, wait_until_all_reach_each_other

SERVER = "203.0.113.9"
"""The address of the server in the README."""
INSTALLED = ["smegmesh", "smegmesh.versions"]
ONLY_PORTS_OF_START = """
table inet cloud {
  chain in {
    type filter hook input priority -50
    iifname { "lo", "smeg-home" } accept
    ct state new tcp dport != 51800 drop
    ct state new udp dport != { 68, 51820 } drop
  }
}
"""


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


def connect_to_internet(bed: Bed, *machines: Machine) -> None:
    serve_index(bed)
    use_index(*machines)
    serve_channel(bed.router)
    use_channel(*machines)


def new_laptop_and_server(bed: Bed) -> tuple[Machine, Machine]:
    laptop = boot_new_laptop(bed, NEW_WITH_SSH)
    web = boot_server(bed, laptop, "web", nat="cloud", packages=NEW_WITH_SSH)
    connect_to_internet(bed, laptop, web)
    clone(laptop)
    return laptop, web


def test_two_commands_on_a_laptop_lead_to_a_ping_of_a_server(bed: Bed) -> None:
    laptop, web = new_laptop_and_server(bed)
    assert not web.succeeds("which python3 || which make || which nft")
    block, *_ = recipes("README.md")["Start"]

    with timed("from the clone to the first ping"):
        screen = types(laptop, block.replace(SERVER, web.public_address))
        laptop.run(ping(web))
    laptop.run(ping("web"))
    assert "has created the mesh home" in screen
    assert screen.lower().count("fetching python 3.14") == 2
    for machine in (laptop, web):
        assert not machine.succeeds("which python3.14 || which cc")
    assert not {"port", "ports", "firewall", "problem:"} & set(screen.split())
    assert laptop.run("find /home/alice ! -user alice") == ""
    assert web.run("ls -A /opt; find /var/tmp -maxdepth 1 -name '*smegmesh*'").split() == INSTALLED
    (member,) = json.loads(laptop.run(as_alice("sudo smeg-cli upgrade web --json 2>/dev/null")))["members"]
    assert member["state"] == "current"

    web.reboot()
    wait_until_all_reach_each_other(laptop, web)


def test_without_ssh_a_code_joins_two_machines(bed: Bed) -> None:
    one, two = bed.boot("one", "two", packages=NEW_WITH_SSH)
    connect_to_internet(bed, one, two)
    for machine in (one, two):
        add_alice(machine)
        clone(machine)
    _, first, second = recipes("README.md")["Start"]

    with timed("from the clones to the first ping"):
        types(two, with_code(second, types(one, first)))
        two.run(ping(one))


@pytest.mark.parametrize("release", [13], scope="module")
def test_the_next_steps_need_only_the_laptop(bed: Bed, chromium: str, tmp_path: Path) -> None:
    laptop, web = new_laptop_and_server(bed)
    second, third = (bed.add(name, nat="home") for name in ("second", "third"))
    phone = bed.add("phone", packages=PHONE, nat="home")
    switch_on(second, third, phone)
    install(second, third)
    types(laptop, recipes("README.md")["Start"][0].replace(SERVER, web.public_address))
    web.run("nft -f -", stdin=ONLY_PORTS_OF_START.encode())
    (steps,) = recipes("README.md")["Next steps"]
    invite, add_phone, edit, undo, open_web = (line.partition("#")[0] for line in steps.splitlines())

    with timed("joining by the code"):
        second.run(re.search(r"smeg-cli up \S+", types(laptop, invite))[0])
    assert "warning:" not in types(laptop, f"{add_phone} >../phone.conf")
    scan(phone, laptop.run("cat /home/alice/phone.conf"))
    phone.eventually(ping(second))

    laptop.write("/usr/local/bin/sensible-editor", '#!/bin/sh\necho "allow: [{from: laptop}]" >"$1"\n')
    laptop.run("chmod 755 /usr/local/bin/sensible-editor")
    for command, check in ((edit, f"! {ping(second)}"), (undo, ping(second))):
        with at_terminal(laptop, command) as terminal:
            terminal.type_after("[y/N]", "y\n")
            assert terminal.exit_status() == 0
        phone.eventually(check)

    link = re.search(r"http://\[\S+", types(laptop, open_web))[0]
    with browser_on(laptop, chromium, tmp_path) as browser:
        page = open_in(browser.new_context(), link)
        page.get_by_role("button", name="Invite…").click()
        press(page, "Invite")
        third.run(page.get_by_role("textbox", name="Command").input_value().removeprefix("sudo "))
        page.get_by_text("third has joined").wait_for()
        press(page, "Close")

        def scan_dialog(button: str) -> None:
            press(page, button)
            scan(phone, page.get_by_role("textbox", name="Configuration", exact=True).input_value())
            page.screenshot(path=tmp_path / f"{button}.png")
            press(page, "Close")
            phone.eventually(ping(third))

        page.get_by_role("button", name="Add a phone").click()
        page.get_by_label("Device name").fill("tablet")
        scan_dialog("Add")
        choose(page, "tablet")
        press(page, "Disable…")
        press(page, "Disable")
        phone.eventually(f"! {ping(third)}")
        press(page, "Enable…")
        press(page, "Enable")
        wait_for_message(page, "tablet is enabled")
        press(page, "Renew…")
        scan_dialog("Renew")
        page.get_by_role("link", name="Map").click()
        page.locator("#legend").get_by_text("relayed").wait_for()
        page.screenshot(path=tmp_path / "map.png")
