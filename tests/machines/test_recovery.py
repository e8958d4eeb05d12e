"""A stolen laptop does not cost the mesh of a user who follows the README and docs/guides/admins.md."""

import json
import re
import time
from base64 import b64encode

import pytest

from smeg.documents.recovery_codes import read_code
from tests.helpers.nodes import wait_for_value
from tests.machines.bed import Bed, switch_on
from tests.machines.logins import WITH_SSH, add_alice, at_terminal, boot_new_laptop, boot_server, members
from tests.machines.machine import Machine
from tests.machines.user import PACKAGE, install, mesh_addresses, ping, wait_until_all_reach_each_other

RULES = "allow: [{from: [laptop, web]}]"
QUIET_SECONDS = 8
"""From the owner's last change to the theft."""


def files_with_root_key(machine: Machine, code: str) -> list[str]:
    """The names of the files since the installation that have it. A backup would be compressed."""
    key = b64encode(read_code(code)).decode()
    search = f"find / /run /tmp -xdev -type f -newer {PACKAGE} -exec zgrep -laF -e {key} -e {code} {{}} +"
    return sorted({path.rpartition("/")[2] for path in machine.attempt(f"{search} 2>/dev/null").stdout.split()})


def add_and_save_code(laptop: Machine, server: Machine) -> str:
    with at_terminal(laptop, f"sudo smeg-cli add root@{server.public_address}") as terminal:
        code = terminal.wait_for_match(r"(\w{4}-){13}\w{4}")
        assert files_with_root_key(laptop, code) == ["root.key"]
        terminal.type_after("Press Enter when you have saved it", "\n")
        terminal.type_after("Now type or paste it", f"{code}\n")
        assert terminal.exit_status() == 0
    assert terminal.screen.count(code) == 1, "what is typed is not shown"
    return code


def state(machine: Machine) -> dict[str, object]:
    """All but the laptop."""
    rows = {name: row for name, row in members(machine).items() if name != "laptop"}
    return {
        "members": {name: (row["address"], row.get("ipv4"), row.get("tags")) for name, row in rows.items()},
        "rules": json.loads(machine.run("smeg-cli --json rules show"))["text"],
        "names": machine.run("grep -o '[a-z]*[.]home[.]smeg' /etc/hosts | grep -v laptop | sort -u"),
    }


def wreck(laptop: Machine) -> None:
    for rules in ("allow: [{from: all}]", "allow: [{from: laptop}]"):
        laptop.run("smeg-cli rules apply - --yes", stdin=rules.encode())
    laptop.run("smeg-cli revoke nas --tag storage; smeg-cli name remove wiki; smeg-cli name add bank laptop")
    laptop.run("smeg-cli evict nas --yes")
    # No other peer is left that could confirm it.
    laptop.run("smeg-cli evict web --yes || [ $? = 3 ]")


@pytest.mark.parametrize("release", [13])
def test_an_evicted_server_that_has_rebooted_brings_the_mesh_back_with_the_code(bed: Bed) -> None:
    laptop = boot_new_laptop(bed, WITH_SSH)
    web = boot_server(bed, laptop, "web", packages=WITH_SSH)
    add_alice(web)
    nas = bed.add("nas", nat="home")
    switch_on(nas)
    install(laptop, web, nas)

    code = add_and_save_code(laptop, web)
    assert [files_with_root_key(machine, code) for machine in (laptop, web)] == [[], []]
    assert "recovery-code" not in laptop.attempt("smeg-cli status").stdout
    nas.run(re.search(r"smeg-cli up \S+", laptop.run("smeg-cli invite --code"))[0])
    wait_until_all_reach_each_other(laptop, web, nas)
    laptop.run("smeg-cli grant nas --tag storage; smeg-cli name add wiki nas")
    laptop.run("smeg-cli rules apply - --yes", stdin=RULES.encode())
    web.eventually(f"smeg-cli recover laptop --since {QUIET_SECONDS}s --dry-run | grep 'No signed change'", 60)
    before = state(web)
    addresses = [*mesh_addresses(laptop, web), *mesh_addresses(laptop, nas)]
    assert not nas.succeeds(ping(web))

    still_owned_at = time.monotonic() - QUIET_SECONDS / 2
    wreck(laptop)
    for machine in (web, nas):
        machine.eventually("! ip link show smeg-home", 60)
    web.reboot()
    assert "smeg-cli recover" in web.eventually("smeg-cli status | grep -A5 evicted")
    assert not web.succeeds("ip link show smeg-home")

    since = round(time.monotonic() - still_owned_at)
    with at_terminal(web, f"sudo smeg-cli recover laptop --since {since}s") as terminal:
        terminal.type_after("Readmit nas", "y\n")
        terminal.type_after("make this machine an admin?", "y\n")
        terminal.type_after("Recovery code:", f"{code}\n")
        assert terminal.exit_status() == 0
    assert "laptop is locked out of home" in terminal.screen

    web.eventually(ping("wiki.home.smeg"), 90)
    for machine in (web, nas):
        wait_for_value(f"the mesh on {machine.name}", lambda machine=machine: state(machine), before, 30)
        assert "laptop" not in members(machine)
    assert not nas.succeeds(ping(web)), "the rules are enforced"
    assert not any(laptop.succeeds(ping(address)) for address in addresses)
    web.run("smeg-cli invite --code")
    assert files_with_root_key(web, code) == []
