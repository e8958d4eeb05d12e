"""Defines the click parameter types for prefixes, networks, addresses and tags.

Their parsers are slow to import, so they are not in `parameters.py`, which every command loads.
"""

import click

from smeg.cli.program import report
from smeg.config import values
from smeg.edges.system.argument_types import parse_argument
from smeg.errors import LocalError
from smeg.model.addressing.ipv4 import parse_mesh_network
from smeg.model.routes.local_shares import read_network
from smeg.model.settings.owners import is_reserved
from smeg.util import notation
from smeg.util.dns_labels import LABEL_RULE


def prefix(text: str) -> str:
    """An IPv4 or IPv6 prefix that a node may advertise, in canonical form. Host bits must be zero."""
    try:
        return str(values.parse_granted_prefix(notation.single_spaced(text)))
    except ValueError as error:
        raise click.BadParameter(f"it {error}; a prefix is needed, such as 2001:db8::/32 or 192.168.1.0/24") from None


def network(text: str) -> str:
    """An IPv4 or IPv6 network. Host bits may be set, as in the output of `ip address`."""
    try:
        return str(read_network(notation.single_spaced(text)))
    except LocalError as error:
        raise click.BadParameter(str(error.problem)) from None


def network_to_share(text: str) -> str:
    """Like `network`, with the warning of the configuration key `share`."""
    context = click.get_current_context(silent=True)
    is_completing = context is not None and context.resilient_parsing
    if not is_completing and (warning := values.missing_length_warning(text)):
        report("warning", warning)
    return network(text)


def tag(text: str) -> str:
    try:
        return values.parse_tag(text)
    except ValueError as error:
        raise click.BadParameter(f"it {error}; a tag is {LABEL_RULE}") from None


def ordinary_tag(text: str) -> str:
    """A tag to give to a machine. A reserved one would change its owner or its sign-in unnoticed."""
    found = tag(text)
    if is_reserved(found):
        raise click.BadParameter(f"{found} is reserved for owners and sign-on; to set the owner, use --owner")
    return found


def address(text: str) -> str:
    """An IP address without a zone, in canonical form."""
    return str(parse_argument(values.parse_address, notation.single_spaced(text)))


def member_ipv4(text: str) -> str:
    """A member's IPv4 address or `auto`, as for the configuration key `ipv4Address`."""
    return str(parse_argument(values.member_ipv4, text) or "auto")


def mesh_ipv4_network(text: str) -> str:
    try:
        return str(parse_mesh_network(text))
    except ValueError as error:
        raise click.BadParameter(f"{error}; choose one such as 10.20.0.0/16") from None
