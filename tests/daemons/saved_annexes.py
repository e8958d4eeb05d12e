"""Reads the annexes that a daemon has."""

from actors.membership.core import Membership
from scenarios.simulated.simulation import Host
from tests.daemons.simulated import core


def annexes(host: Host, author: Host) -> dict[str, int]:
    """The counters of the author's annexes that a host has for its first mesh, by label. Withdrawn ones are left
    out."""
    replica = core(host, "membership@", Membership).store.replica
    return {annex.label: annex.counter for annex in replica.sorted_annexes(author.key) if annex.body}
