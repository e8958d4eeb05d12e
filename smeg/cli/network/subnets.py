"""Implements `smeg-cli share` and `unshare`, which manage subnet routers.

In responses, `range` is the mapped subnet (1:1 NAT).
A *site* names the location of a shared subnet. If sites have equal subnets, the one that shared it first has priority.
"""

import os
from collections.abc import Iterator, Sequence
from functools import partial
from ipaddress import ip_network

import click

from smeg.cli.network_parameters import network, network_to_share
from smeg.cli.outdated_devices import noting_outdated_devices
from smeg.cli.parameters import name
from smeg.cli.program import UNHEALTHY, report, report_with_hint, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.share_warnings import SITE_HAS_LOWER_PRIORITY
from smeg.client.sharing import SharedSubnet, share_network, shows_real_addresses
from smeg.commands.names import STRANDED_RECORDS
from smeg.commands.shares import SHARES, UNSHARE
from smeg.errors import Problem, SmegError
from smeg.problems.routes import CONTAINERS_BLOCKED


@click.command()
@click.argument("net", type=network_to_share, metavar="NETWORK")
@click.option("--as", "mapped_subnet", type=network_to_share, metavar="RANGE",
              help="Also map NETWORK to this subnet (1:1 NAT), in case it overlaps with another site's.")  # fmt: skip
@click.option("--site", type=name,
              help="A name for an IPv4 subnet's location. Default: its present site, or the name of this "
                   "node.")  # fmt: skip
@click.option("--translate/--no-translate", default=True,
              help="Source NAT (masquerading), on by default. Without it, machines in NETWORK need a route back to "
                   "the mesh.")  # fmt: skip
@click.option("--both-ways", is_flag=True,
              help="Site-to-site: machines in NETWORK may connect to members and other shared subnets.")  # fmt: skip
@click.option("--yes", is_flag=True, help="Do not ask, even if this looks like the wrong machine.")
@with_settings
def share(
    settings: CliSettings,
    net: str,
    mapped_subnet: str | None,
    site: str | None,
    translate: bool,
    both_ways: bool,
    yes: bool,
) -> int:
    """Be a subnet router for NETWORK, such as 192.168.1.0/24.

    Run this on a machine in NETWORK. The other machines there need no change. The setting persists across reboots,
    until `smeg-cli unshare`. Unless this machine is an admin, first run this on an admin:

    smeg-cli grant NODE --prefix NETWORK

    For failover, share NETWORK from two machines with the same --site.

    The command warns if only the default route leads to NETWORK, or if NETWORK overlaps another member's shared subnet.
    On a terminal, it then asks first. The exit status is 3 if the setting is saved, but members cannot reach the subnet
    yet.
    """
    if site and ip_network(net).version == 6:
        report("note", f"an IPv6 subnet has no site, so site:{site} does not cover {net} in access rules")
    is_interactive = not yes and settings.machine_format is None and all(map(os.isatty, (0, 1, 2)))
    warn = partial(_warn_and_confirm, is_interactive)
    undo = f"smeg-cli unshare {net}"
    with noting_outdated_devices(settings):
        result = share_network(settings.ask, net, site, translate, mapped_subnet or "", both_ways, warn)
        settings.show({**result, "undo": undo}, lambda _: _show_shared(result, undo))
    return UNHEALTHY if result["problems"] else 0


def _warn_and_confirm(is_interactive: bool, warnings: Sequence[Problem], is_new: bool) -> None:
    for warning in warnings:
        report("note" if warning.code == SITE_HAS_LOWER_PRIORITY else "warning", warning.message)
        if warning.hint:
            report("hint", warning.hint)
    has_real_warning = any(each.code != SITE_HAS_LOWER_PRIORITY for each in warnings)
    if is_interactive and is_new and has_real_warning:
        click.confirm("Share it anyway?", abort=True, err=True)


def _show_shared(result: SharedSubnet, undo: str) -> None:
    for problem in result["problems"]:
        report_with_hint("problem", problem)
    for warning in result["warnings"]:
        if warning["code"] == CONTAINERS_BLOCKED.code:  # The other warnings were shown before the change.
            report_with_hint("warning", warning)

    if not result["shares"]:
        report("note", "the setting is saved, but the members cannot reach the subnet yet")
    for row in result["shares"]:
        if result["warnings"]:  # Then the members may not reach the subnet, so do not claim that they do.
            also = f", mapped to {row['range']}" if row["range"] else ""
            report("done", f"this machine shares {row['network']} in {row['mesh']}{also}")
            continue
        report("done", f"the members of {row['mesh']} reach {row['network']} through this machine")
        if row["range"]:
            note = f"members whose own LAN overlaps {row['network']} use the mapped subnet {row['range']} instead"
            report("note", note)

    if result["router_routes"]:
        _show_routes(result)
    report("hint", f"to undo this, run `{undo}`")


def _show_routes(result: SharedSubnet) -> None:
    for route in result["router_routes"]:
        target = f"the subnet at {route['site']}" if "site" in route else route["mesh"]
        needed = f"{route['to']} via {route['via'] or 'this machine'}"
        report("note", f"to reach {target}, the subnet's router needs a static route: {needed}")
    report("note", "if this machine is that router, no route is needed")
    if any(row["both_ways"] and shows_real_addresses(row) for row in result["shares"]):
        report("hint", "to link another site, repeat `smeg-cli share` there, which prints the route to this subnet")


@click.command()
@click.argument("net", type=network, metavar="NETWORK")
@with_settings
def unshare(settings: CliSettings, net: str) -> None:
    """Stop sharing NETWORK."""
    warnings = list(_stranded_records(settings, net))
    result = settings.ask(UNSHARE({"network": net}))
    for warning in warnings:
        report("warning", warning)
    show_done(settings, {"unshared": net, **result}, f"members no longer reach {net} through this machine")


def _stranded_records(settings: CliSettings, net: str) -> Iterator[str]:
    for mesh in settings.ask(SHARES({}))["meshes"]:
        try:
            yield from settings.ask(STRANDED_RECORDS({"mesh": mesh["id"], "network": net}))["warnings"]
        except SmegError as error:  # That is no reason to keep sharing.
            yield f"cannot tell whether DNS records of {mesh['name']} point into {net}: {error.problem.message}"
