"""Reads which devices the previous daemon has confined (`confinement.py`). Their tunnels may still exist."""

import re
from ipaddress import IPv6Network

from actors.host.confinement import CONFINED_SET, CONFINING_CHAIN
from actors.host.edges import table_holder
from actors.host.edges.orphaned_holders import NO_NFTABLES
from smeg.edges.firewalls.nftables import TIMEOUT_SECONDS
from smeg.edges.netlink.nftables_objects import has_chain
from smeg.edges.system.commands import run
from smeg.model.host_setup.nft_text import TABLE

_ELEMENTS = re.compile(r"elements = \{([^}]*)\}")


def read_confined() -> set[IPv6Network]:
    """The addresses in the main table and in its owned copies. Raises `OSError`."""
    try:
        names = table_holder.table_handles()
    except OSError as error:
        if error.errno in NO_NFTABLES:
            return set()
        raise

    confined: set[IPv6Network] = set()
    for name in names:
        original, _ = table_holder.parse_copy_name(name)
        if TABLE in (name, original) and has_chain(name, CONFINING_CHAIN):
            confined.update(_read_set(name))
    return confined


def _read_set(table: str) -> list[IPv6Network]:
    listed = run(["nft", "list", "set", "inet", table, CONFINED_SET], timeout=TIMEOUT_SECONDS)
    if listed.is_missing:
        return []  # Without `nft`, this daemon cannot replace the table, either.
    found = _ELEMENTS.search(listed.output)
    if found is None:
        raise OSError(f"cannot read the disabled devices in the nftables table {table}: {listed.error}")
    return [IPv6Network(each.strip()) for each in found[1].split(",")]
