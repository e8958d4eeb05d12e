"""The requests that the company's machines send, and which of them are allowed."""

import re
from itertools import product

from tests.random_hosts.model import NOTHING, sees
from tests.random_hosts.probes import CLOSED, DNS, OPEN, Probe
from tests.soak.company import Company
from tests.soak.network import ADMINS


def expectations(company: Company) -> dict[Probe, bool]:
    """Whether each request is allowed now."""
    both, only_ipv4 = (4, 6), (4,)
    rows = [
        ("ada", "office.mesh", OPEN, both, True),
        ("ada", "bo.mesh", CLOSED, both, True),
        ("bo", "ada.mesh", CLOSED, both, True),
        ("bo", "cy.mesh", OPEN, both, True),
        ("cy", "office.mesh", OPEN, both, True),
        ("paris", "oslo.mesh", OPEN, both, True),
        ("oslo", "cy.mesh", OPEN, both, True),
        ("cy", "office.mesh", CLOSED, both, False),
        ("cy", "ada.mesh", OPEN, both, False),
        ("office", "bo.mesh", OPEN, both, False),
        ("cy", "oslo.mesh", CLOSED, both, company.has_extra_rule),
        # The phone.
        ("phone", "office.mesh", OPEN, both, True),
        ("phone", "bo.mesh", OPEN, both, True),
        ("oslo", "phone.mesh", OPEN, both, True),
        ("cy", "phone.mesh", OPEN, both, False),
        # The shared networks.
        ("ada", "desktop", OPEN, only_ipv4, True),
        ("cy", "desktop", OPEN, only_ipv4, False),
        ("bo", "desktop.lab", OPEN, only_ipv4, company.shares_lab),
        ("desktop", "paris.mesh", OPEN, only_ipv4, True),
        ("desktop", "paris.mesh", CLOSED, only_ipv4, False),
        # The exits.
        ("ada", "web", OPEN, both, True),
        ("ada", "web.resolver", DNS, only_ipv4, True),
        ("phone", "web", OPEN, both, True),
    ]
    if "job" in company.nodes:
        rows += [("job", "office.mesh", OPEN, both, True), ("job", "ada.mesh", OPEN, both, False)]
    return {
        Probe(client, target, port, family, protocol): is_allowed
        for client, target, port, families, is_allowed in rows
        for family, protocol in product(families, ("tcp", "udp"))
    }


def has_worked(probe: Probe, outcome: str) -> bool:
    """Whether the right machine has heard the request, and its answer has come."""
    return re.fullmatch(rf"{sees(probe.server, '[^ ]+')}( and {sees(probe.server, '[^ ]+')})*", outcome) is not None


def has_arrived(outcome: str) -> bool:
    return outcome != NOTHING


def has_bypassed_exits(probe: Probe, outcome: str) -> bool:
    """Whether a request for the internet has arrived there from another address than that of an exit."""
    sources = set(re.findall(sees("web", "([^ ,]+)"), outcome))
    return probe.server == "web" and not sources <= set(ADMINS)
