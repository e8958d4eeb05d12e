"""Implements `smeg-cli name add --served-by`, which waits for the providers' first health checks and prints them."""

import time

from smeg.cli.network.dns_wait import await_record
from smeg.cli.output import confirm
from smeg.cli.program import UNHEALTHY, report
from smeg.cli.settings import CliSettings
from smeg.client.polling import poll_until
from smeg.commands.names import ADD_SERVICE_ADDRESS, LIST_NAMES, AddServiceAddressRequest, ChangedServiceAddress
from smeg.commands.shares import SHARES, ProviderRow
from smeg.errors import SmegError

_CHECK_TIMEOUT = 15.0
_SETTLING_SECONDS = 4.0
"""Until a provider has the change and has run two checks, its result may be that of the previous ports or path."""


def add_service_address(settings: CliSettings, request: AddServiceAddressRequest) -> int:
    """Returns the exit status."""
    result = settings.ask(ADD_SERVICE_ADDRESS(request))
    warnings = list(result["warnings"])
    try:
        providers = _await_checks(settings, result)
    except SmegError as error:
        providers = []
        warnings.append(f"cannot read the results of the health checks: {error.problem.message}")
    warnings += await_record(settings, request["mesh"], result["name"])
    shown = {**result, "providers": providers, "warnings": warnings}
    settings.show(shown, lambda _: _show_service(result, request["mesh"], providers, warnings))
    return 0 if _is_served(providers) else UNHEALTHY


def confirm_end_of_service(settings: CliSettings, mesh: str, name: str) -> None:
    """At a terminal, ask before a plain record replaces the service `name`. Raises `click.Abort`."""
    if not settings.can_ask:
        return
    given = name.strip().lower().removesuffix(".")
    for row in settings.ask(LIST_NAMES({"mesh": mesh}))["names"]:
        label = row["name"].partition(".")[0]
        if row["served_by"] and given in (label, row["name"]):
            providers = ", ".join(row["served_by"])
            confirm(f"{row['name']} is a service of {providers}. End its failover and its address?", abort=True)


def _await_checks(settings: CliSettings, result: ChangedServiceAddress) -> list[ProviderRow]:
    label = result["name"].partition(".")[0]
    settled_at = time.monotonic() + (_SETTLING_SECONDS if result["changed"] else 0.0)
    # Even a short --timeout must not let an outdated result count.
    deadline = max(time.monotonic() + settings.timeout_or(_CHECK_TIMEOUT), settled_at)
    providers: list[ProviderRow] = []
    for _ in poll_until(deadline, interval=0.25):
        for row in settings.ask(SHARES({}))["service_addresses"]:
            if row["name"] == label and row["address"] == result["address"]:
                providers = row["providers"]
        have_all_reported = bool(providers) and all(each["state"] != "pending" for each in providers)
        if have_all_reported and time.monotonic() >= settled_at:
            break
    return providers


def _is_served(providers: list[ProviderRow]) -> bool:
    return any(each["state"] == "healthy" for each in providers)


def _show_service(result: ChangedServiceAddress, mesh: str, providers: list[ProviderRow], warnings: list[str]) -> None:
    noun = "port" if len(result["ports"]) == 1 else "ports"
    ports = f"{noun} {', '.join(result['ports'])}"
    report("done", f"in {mesh}, {result['name']} has the address {result['address']}, with the {ports}")
    for change in result["changes"]:
        report("done", change)
    for each in providers:
        if each["state"] == "healthy":
            report("done", f"{each['name']} serves it")
        elif each["last_resort"]:
            report("warning", f"{each['name']} is only a last resort: {each['reason']}")
        else:
            report("warning", f"{each['name']} does not serve it: {each['reason']}")
    for warning in warnings:
        report("warning", warning)
    if not providers:
        report("problem", f"it is not known yet whether a provider serves {result['name']}")
        report("hint", "`smeg-cli shares` shows the checks")
    elif not _is_served(providers):
        report("problem", f"no provider serves {result['name']} yet")
        report("hint", "a provider starts by itself once its check passes; `smeg-cli shares` shows the checks")
