"""Lets `why` take a name that only the host's resolver knows: a public name, or one in a split DNS domain.

The CLI resolves it. The daemon never does, because a lookup may block, and read-only users could abuse it.
"""

from __future__ import annotations

import re
from collections.abc import Callable

from smeg.edges.dns.host_resolver import addresses_of
from smeg.errors import SmegError

_DOMAIN_NAME = re.compile(r"([\w-]+\.)+[a-z][\w-]*\.?", re.IGNORECASE)
"""A single label is left out: it is a mistyped member, which a search domain might turn into some other host."""


def by_name_or_its_address[R](question: Callable[[str], R], destination: str) -> tuple[R, list[str]]:
    """The answer for a destination or, if no mesh knows that name, for the address that applications would try first.
    Also returns notes that say which address that is. Raises `SmegError`."""
    try:
        return question(destination), []
    except SmegError as error:
        if error.problem.code != "unknown-node" or not _DOMAIN_NAME.fullmatch(destination):
            raise
        addresses = addresses_of(destination)
        if not addresses:
            outcome = "fails for" if addresses is None else "does not know"
            message = f"{error.problem.message}; this host's resolver {outcome} {destination}"
            raise type(error)(error.problem.code, message, error.problem.hint) from None

    first = addresses[0]
    notes = [f"this host's resolver gives {first} for {destination}"]
    # Exit nodes and their exceptions can differ between the IP versions.
    if other := next((each for each in addresses if each.version != first.version), None):
        notes.append(f"its IPv{other.version} address may take another path: see `smeg-cli why {other}`")
    return question(str(first)), notes
