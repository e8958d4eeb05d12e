"""Implements `smeg-cli status` and `metrics`, which report on the daemon as a whole."""

import sys
from collections.abc import Iterator, Sequence

import click

from smeg.cli.output import (
    Cell,
    ago,
    cell_text,
    duration_cell,
    exceptions_text,
    labelled_fields,
    local_time,
    print_labelled,
    relay_names,
    short_id,
    show_fields,
    show_rows,
)
from smeg.cli.parameters import MESH, NODE, mesh_labels
from smeg.cli.program import UNHEALTHY, with_settings
from smeg.cli.settings import DAEMON_ABSENT, CliSettings
from smeg.commands.meshes import GuestLimits, MeshRow
from smeg.commands.node import METRICS, STATUS, DnsStatus, ExitStatus, GossipStatus, ServiceInUse, Status
from smeg.commands.values import ProblemRow
from smeg.errors import LocalError

_DEFAULT_ROUTE = "::/0"
_ADDRESS_FIELDS = {"dns": "dns_name", "ipv4": "ipv4", "ipv6": "address"}
_WITHOUT_IPV4 = {"blocked": " (only IPv6; IPv4 is blocked)", "direct": " (only IPv6; IPv4 leaves directly)"}
_MESH_COLUMNS: dict[str, Cell[MeshRow]] = {
    "NAME": "name",
    "ID": lambda row: short_id(row, "id"),
    "INTERFACE": "interface",
    "ADDRESS": "address",
    "MEMBERS": "members",
    "ALIVE": "alive",
    "STATE": "state",
}


@click.command()
@click.argument("mesh", type=MESH, required=False)
@click.option("--on", "node", type=NODE, metavar="NAME", help="Ask this member instead. Only on an admin.")
@click.option("--all", "asks_all", is_flag=True, help="Ask every member. Only on an admin.")
@click.option("--tag", "tags", metavar="TAG", multiple=True, help="With --all: only members with this tag.")
@with_settings
def status(settings: CliSettings, mesh: str | None, node: str | None, asks_all: bool, tags: tuple[str, ...]) -> int:
    """Show whether smeg-node and its meshes are healthy.

    The command also shows this machine's addresses, how many members are online, an admin, the exit node in use, and
    the subnets that it shares. Each problem ends with its code, which `smeg-cli manual problems` explains.

    The exit status is 3 if there is a problem, or if --all lists a member as `unanswered`. Notes do not count.
    """
    if asks_all and node is not None:
        raise click.UsageError("give either --on or --all")
    if tags and not asks_all:
        raise click.UsageError("--tag needs --all")
    if node is None and not asks_all:
        return _own_status(settings, mesh)

    # Imported late: it loads the catalogue of problems.
    from smeg.cli.monitoring.member_reports import status_of_all, status_of_member

    return status_of_all(settings, mesh, tags) if node is None else status_of_member(settings, mesh, node)


def _own_status(settings: CliSettings, mesh: str | None) -> int:
    try:
        result = settings.ask(STATUS({"mesh": mesh}))
    except LocalError as error:
        if error.problem.code in (*DAEMON_ABSENT, "down"):  # The code `down` follows `smeg-cli down`.
            # Imported late: a running daemon reports the kill switch itself.
            from smeg.cli.network.kill_switch_check import warn_of_kill_switch

            warn_of_kill_switch()
        raise
    if settings.machine_format is not None and result["problems"]:
        # `smeg-cli upgrade` reads this output, and rolls back on any new problem. So problems that only the new version
        # can detect move to another field. Imported late: it loads the catalogue of problems.
        from smeg.client.upgrade_status import separate_newly_checked_problems

        result = separate_newly_checked_problems(result)
    settings.has_one_mesh = mesh is None and len(result["meshes"]) < 2
    if settings.machine_format is None and len(result["meshes"]) > 1:
        _name_meshes_in_hints(settings, result)
    settings.show(result, show_status)
    return 0 if result["healthy"] else UNHEALTHY


def _name_meshes_in_hints(settings: CliSettings, result: Status) -> None:
    """Give the commands in each hint the mesh that has the problem. Only the status of a single mesh tells which."""
    rows = [row for row in (*result["problems"], *result["notes"]) if "smeg-cli " in row["hint"]]
    if not rows:
        return
    # Imported late: a healthy node does not need it.
    from smeg.cli.mesh_in_hints import with_mesh_in_text

    statuses = {mesh: settings.ask(STATUS({"mesh": mesh})) for mesh in mesh_labels(result["meshes"])}
    for row in rows:
        meshes = [mesh for mesh, status in statuses.items() if row in (*status["problems"], *status["notes"])]
        if len(meshes) == 1:
            row["hint"] = with_mesh_in_text(row["hint"], meshes[0])


def show_status(result: Status) -> None:
    """A terminal gets the mesh fields first. A pipe gets a fixed order and a table, which scripts rely on."""
    is_terminal = sys.stdout.isatty()
    state = "healthy" if result["healthy"] else "not healthy"
    head = [("state", state), *labelled_fields(result, "name")]
    mesh_fields = list(_mesh_fields(result, is_terminal))
    daemon_fields = list(_daemon_fields(result, is_terminal))
    if is_terminal:
        show_fields([*head, *mesh_fields, *daemon_fields])
    else:
        show_fields([*head, *daemon_fields, *mesh_fields])

    _show_problems(result["problems"], "problem", "red")
    _show_problems(result["notes"], "note", "yellow")

    meshes = result["meshes"]
    if meshes and not is_terminal:
        columns = dict(_MESH_COLUMNS)
        if any(row["via"] for row in meshes):
            columns["VIA"] = relay_names
        click.echo()
        show_rows(meshes, columns)

    failing = [row for row in result["actors"] if row["state"] != "running" or row["last_error"]]
    if failing:
        click.echo()
        show_rows(failing, {"NAME": "name", "STATE": "state", "RESTARTS": "restarts", "LAST ERROR": "last_error"})


def _show_problems(problems: Sequence[ProblemRow], label: str, colour: str) -> None:
    for problem in problems:
        code = f" [{problem['code']}]" if problem["code"] else ""
        print_labelled(label, cell_text(problem, "message") + code, colour)
        if problem["hint"]:
            print_labelled("hint".rjust(len(label)), cell_text(problem, "hint"), "cyan")


def _address_fields(row: MeshRow) -> Iterator[tuple[str, str]]:
    for label, field in _ADDRESS_FIELDS.items():
        if row.get(field):
            is_unused = field == "ipv4" and row.get("ipv4_clash")
            yield label, cell_text(row, field) + (" (not in use)" if is_unused else "")


def _mesh_fields(result: Status, is_terminal: bool) -> Iterator[tuple[str, str]]:
    """The labels and values about meshes. Keep labels to 7 characters: scripts may rely on the values' column."""
    meshes = result["meshes"]
    if not meshes:
        yield "mesh", "none"
    for row in meshes:
        state = cell_text(row, "state")
        name = cell_text(row, "name")
        yield "mesh", name if state == "active" else f"{name} ({state})"
        yield from _address_fields(row)
        if limits := row.get("guest"):
            yield from _guest_fields(limits)
        if row["members"]:
            yield "online", _online_text(row)
        if is_terminal and row["admins"]:
            # While an admin is online, the daemon leaves out those that are offline.
            yield "admin", f"{', '.join(row['admins'])} (`smeg-cli admin list {name}` lists all)"

    yield from _exit_fields(result["exit"])
    for advertised in result["offers"]:
        network = cell_text(advertised, "network")
        label, text = ("offers", "an exit node") if network == _DEFAULT_ROUTE else ("shares", network)
        if not advertised["active"]:
            text += " (not available to the members now)"
        yield label, text
    for service in result["service_addresses"]:
        yield "service", _service_text(service)
    for question in result.get("asked", ()):
        text = f"by {cell_text(question, 'by')} in {cell_text(question, 'mesh')}, {ago(question['age'])}"
        yield "asked", f"{text} (refused)" if question["refused"] else text


def _guest_fields(limits: GuestLimits) -> Iterator[tuple[str, str]]:
    # Imported late: only a guest needs it.
    from smeg.cli.reach import reach_text

    reach = reach_text(limits["reach"], limits["void_reach"], limits["gone_reach"])
    by_rules = "what access rules give it"
    yield "guest", f"may reach {reach}, and {by_rules}" if reach else f"may reach only {by_rules}"
    yield "expires", local_time(limits["ends"]) if limits["ends"] else "never"


def _service_text(service: ServiceInUse) -> str:
    provider = service["provider"]
    state = f"served by {cell_text(provider, 'name')}" if provider else "no provider in use"
    return f"{cell_text(service, 'name')} in {cell_text(service, 'mesh')}: {state}"


def _online_text(mesh: MeshRow) -> str:
    members_online = mesh["online"]
    text = _count_text(members_online, mesh["members"], "member")
    if mesh["devices"]:
        text += ", " + _count_text(mesh["devices_online"], mesh["devices"], "device")
    return text


def _count_text(online: object, total: object, noun: str) -> str:
    plural = "" if total == 1 else "s"
    return f"{online} of {total} {noun}{plural}"


def _exit_fields(exit_: ExitStatus | None) -> Iterator[tuple[str, str]]:
    yield "exit", _exit_text(exit_)
    if exit_ is not None and exit_["exceptions"]:
        yield "except", exceptions_text(exit_["exceptions"])


def _exit_text(exit_: ExitStatus | None) -> str:
    if exit_ is None:
        return "none"
    if exit_["paused_until"]:
        return f"paused until {local_time(exit_['paused_until'])}"
    if exit_["used"]:
        remark = _WITHOUT_IPV4[exit_["ipv4"]] if "ipv4" in exit_ else ""
        return ", ".join(exit_["used"]) + remark
    names = ", ".join(exit_["chosen"])
    if names and exit_["uses_any"]:
        return f"none is available; set to use any allowed exit node (now {names})"
    return f"none is available; set to use {names or 'any exit node'}"


def _daemon_fields(result: Status, is_terminal: bool) -> Iterator[tuple[str, str]]:
    yield "node", short_id(result, "node") if is_terminal else cell_text(result, "node")
    yield from labelled_fields(result, "version")
    yield "uptime", duration_cell(result["uptime"])
    if gossip := result["gossip"]:
        yield "gossip", _gossip_text(gossip)
    if userspace := result.get("userspace"):
        yield "proxy", f"{userspace['proxy'] or 'not open'} (SOCKS5 and HTTP; userspace networking)"
        yield "publish", ", ".join(userspace["published"]) or "none"
        yield "forward", ", ".join(userspace["forwards"]) or "none"
    if dns := result.get("names"):
        yield "names", _dns_text(dns)
    for row in result["meshes"]:
        if row["role_reason"]:
            yield "role", f"{cell_text(row, 'role')} in {cell_text(row, 'name')}: {cell_text(row, 'role_reason')}"
        if is_terminal and row["via"]:
            yield "via", f"{relay_names(row)} in {cell_text(row, 'name')}"


def _gossip_text(gossip: GossipStatus) -> str:
    """The port and the number of connections. Dropped messages are mostly harmless, and left to the metrics."""
    count = cell_text(gossip, "connections")
    return f"port {cell_text(gossip, 'port')}, {count} connection{'' if count == '1' else 's'}"


def _dns_text(dns: DnsStatus) -> str:
    addresses = cell_text(dns, "served") if dns["served"] else "no address"
    text = f"at {addresses}, {cell_text(dns, 'queries')} queries"
    return f"{text}, {dns['dropped']} dropped" if dns["dropped"] else text


@click.command()
@with_settings
def metrics(settings: CliSettings) -> None:
    """Print the metrics of smeg-node in Prometheus format.

    `smeg-cli manual metrics` explains each metric.
    """
    settings.show(settings.ask(METRICS({})), lambda result: click.echo(result["text"], nl=False))
