"""Short names behind a router that answers for the host names of its machines: each name keeps its first meaning."""

import json
import re

from tests.helpers.nodes import wait_for_value
from tests.machines.bed import open_bed, switch_on
from tests.machines.machine import Machine
from tests.machines.router import ADDRESS, INTERNET
from tests.machines.user import install, invitation, ping

SEARCH_DOMAIN = "/etc/systemd/resolved.conf.d/search.conf"


def meaning(machine: Machine, name: str) -> str:
    """Where a name leads on a machine: `mesh`, an address outside it, or `nowhere`."""
    words = machine.attempt(f"getent ahosts {name}").stdout.split()
    if not words:
        return "nowhere"
    return "mesh" if words[0] in machine.attempt(f"getent ahosts {name}.home.smeg").stdout.split() else words[0]


def names(machine: Machine) -> tuple[str, str, list[str]]:
    """Where `one` and `www` lead, and what the notes of `status` say about them."""
    notes = json.loads(machine.attempt("smeg-cli --json status").stdout).get("notes", ())
    said = [f"{note['code']}: {note['hint']}" for note in notes if note["code"].startswith("short-name")]
    return meaning(machine, "one"), meaning(machine, "www"), sorted(each.partition(": to reach")[0] for each in said)


def wait_for_names(machine: Machine, one: str, www: str, *notes: str) -> None:
    wait_for_value(f"the names on {machine.name}", lambda: names(machine), (one, www, list(notes)), 60)


def test_a_short_name_keeps_its_meaning_and_up_and_status_give_the_long_one(release: int) -> None:
    """The router knows `one`, and www.example.org. The member `one` has the alias `www`."""
    with open_bed(release, client_names=True) as bed:
        one, two, three = bed.add("one"), bed.add("two"), bed.add("three", packages=["systemd-resolved"])
        three.write(SEARCH_DOMAIN, "[Resolve]\nDomains=example.org\n")
        switch_on(one, two, three)
        install(one, two, three)

        # systemd-resolved does not ask the router for a name without a domain.
        assert "short name" not in three.run(invitation(one))
        assert meaning(three, "one") == "mesh"
        three.run(ping("one"))
        said = two.run(invitation(one))
        assert re.search("the short names? one.* not resolve to the member.*: use one.home.smeg", said), said
        assert meaning(two, "one") == one.address
        two.run(ping(one))

        one.run("smeg-cli put-alias home www")
        taken_on_two, taken_on_three = "use one.home.smeg, three.home.smeg", "use www.home.smeg"
        wait_for_names(two, one.address, "mesh", f"short-name-taken: {taken_on_two}")
        wait_for_names(three, "mesh", INTERNET, f"short-name-taken: {taken_on_three}")

        # Now the resolver of `two` knows www, and that of `three` does not.
        two.write("/etc/resolv.conf", f"nameserver {ADDRESS}\nsearch example.org\n")
        three.run(f"rm {SEARCH_DOMAIN}")
        for machine in (two, three):
            machine.shut_down()
        for machine in (two, three):
            machine.wait_until_off()
        switch_on(two, three)
        wait_for_names(two, one.address, "mesh", "short-name-hides", f"short-name-taken: {taken_on_two}")
        wait_for_names(three, "mesh", "nowhere", f"short-name-taken: {taken_on_three}")
