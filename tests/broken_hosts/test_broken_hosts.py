"""After each fault, `status` on the broken host names the cause first, and after the printed remedy the mesh works."""

import re

import pytest

from tests.broken_hosts.faults import FAULTS, Fault
from tests.broken_hosts.office import Office
from tests.helpers.nodes import Node, make_world, wait_for_value
from tests.random_hosts.network import shell

pytestmark = pytest.mark.slow
IN_EVERY_RUN = (
    "a company's VPN takes private networks",
    "a route discards the packets for a peer's endpoint",
)


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=[] if name in IN_EVERY_RUN else pytest.mark.long) for name in FAULTS]
)
def test_status_names_the_cause_and_its_remedy_works(name):
    fault = FAULTS[name]
    with make_world() as world:
        office = Office(world, **fault.keys)
        node, machine = getattr(office, fault.host), world.hosts[fault.acts_on or fault.host]
        ipv4 = office.far.ipv4_of("home", "far").rsplit(".", 2)[0]
        if fault.uses_exit:
            office.use_exit()
        if fault.restarts:
            node.stop()
        shell(machine, f"MEMBER={office.member} IPV4={ipv4}", fault.command)
        if fault.restarts:
            node.start()

        hint = _hint_of_cause(office, node, fault)
        assert re.search(fault.advice, hint)
        shell(machine, fault.remedy or re.search("`(.*?)`", hint)[1])
        office.wait_until_it_works()


def _hint_of_cause(office: Office, node: Node, fault: Fault) -> str:
    """Prints how long `status` has taken to name the cause; `pytest -rP` shows that."""
    named = []

    def said_instead():
        office.failures()
        status = node.call("status")
        shown = status["notes"] if fault.is_note else status["problems"][:1]
        named.extend(each for each in shown if re.search(fault.cause, each["message"]))
        return None if named else status["problems"]

    seconds = wait_for_value(f"status says {fault.cause!r}", said_instead, None, 20)
    print(f"named after {seconds:.0f} s: {named[0]['message']} ({named[0]['hint']})")
    return named[0]["hint"]
