"""Implements `smeg-cli shares`, which lists shared subnets and the providers of services.

In responses, `range` is the mapped subnet (1:1 NAT), and `withheld` are subnets that are configured but not advertised.
"""

from collections.abc import Sequence

import click

from smeg.cli.output import Cell, show_rows
from smeg.cli.program import report, with_settings
from smeg.cli.settings import CliSettings
from smeg.commands.shares import SHARES, ServiceAddressRow, ShareList, ShareRow


@click.command()
@with_settings
def shares(settings: CliSettings) -> None:
    """List shared subnets, and who serves each service."""
    settings.show(settings.ask(SHARES({})), _show_shares)


def _state(row: ShareRow) -> str:
    return "last-resort" if row.get("impairment") else row["state"]


def _show_shares(result: ShareList) -> None:
    services = result["service_addresses"]
    has_subnets = bool(result["shares"] or result["withheld"])
    if has_subnets or not services:
        _show_subnets(result)
    if has_subnets and services:
        click.echo()
    if services:
        _show_services(services)
    for mesh in result["meshes"]:
        if clash := mesh.get("ipv4_clash"):
            report("note", f"{mesh['name']}: {clash['message']}")
            report("hint", clash["hint"])


def _show_services(services: Sequence[ServiceAddressRow]) -> None:
    rows = []
    notes = []
    for service in services:
        option = service["selection"] if service["selection"] in ("failback", "balance") else ""
        for provider in service["providers"]:
            is_unchecked = provider["state"] == "daemon-down"
            state = "in use" if provider["used"] and not is_unchecked else provider["state"]
            rows.append({**service, "provider": provider["name"], "state": state, "option": option})
            if provider["reason"]:
                subject = f"{service['name']} in {service['mesh']}"
                verb = "might not serve" if is_unchecked else "does not serve"
                if provider["last_resort"]:
                    verb = "is only a last resort for"
                notes.append(f"{provider['name']} {verb} {subject}: {provider['reason']}")
    columns = {
        "SERVICE": "name",
        "ADDRESS": "address",
        "PORTS": "ports",
        "CHECK": "check",
        "OPTION": "option",
        "PROVIDER": "provider",
        "MESH": "mesh",
        "STATE": "state",
    }
    show_rows(rows, columns, optional=("CHECK", "OPTION"))
    for note in notes:
        report("note", note)


def _show_subnets(result: ShareList) -> None:
    columns: dict[str, Cell[ShareRow]] = {
        "NETWORK": "network",
        "ALSO AS": "range",
        "THROUGH": "name",
        "SITE": "site",
        "MESH": "mesh",
        "STATE": _state,
    }
    show_rows(result["shares"], columns, optional=("SITE",))
    for row in result["shares"]:
        if row["both_ways"]:
            report("note", f"{row['network']} at {row['name']} is shared both ways in {row['mesh']}")
        if row["site"] != row["first_site"]:
            leads = f"in {row['mesh']}, {row['network']} leads to the site {row['first_site']}"
            report("note", f"{leads}, and not to {row['site']}")
        if impairment := row.get("impairment"):
            report("note", f"{row['name']} is only a last resort for {row['network']} in {row['mesh']}: {impairment}")
        if row["declined"]:
            but = f", but reaches it at the mapped subnet {row['range']}" if row["used"] else ""
            report("note", f"this node ignores {row['network']} in {row['mesh']}, because of importRoutes{but}")
    for each in result["withheld"]:
        offer = f"{each['network']} in {each['mesh']}"
        report("note", f"{each['name']} does not offer {offer} at the moment: {each['reason']}")
