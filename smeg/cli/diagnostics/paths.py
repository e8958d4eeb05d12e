"""Implements `smeg-cli why`, which shows the hops of a packet or the access rule that allows it."""

import sys

import click

from smeg.cli.monitoring.details import path_fields
from smeg.cli.output import ago, cell_text, print_labelled, print_message, sanitise, show_fields, show_rows
from smeg.cli.parameters import NODE, NODE_OR_DEVICE, MeshArgument
from smeg.cli.program import with_settings
from smeg.cli.settings import CliSettings
from smeg.client.denials import denial_of_everything
from smeg.client.outside_names import by_name_or_its_address
from smeg.client.verdicts import Explained, PortProbeResult, check_connection, without_probe
from smeg.commands.routes import WHY, Trace
from smeg.commands.rules import Connection


@click.command()
@click.argument("source", type=NODE_OR_DEVICE, cls=MeshArgument, required=False)
@click.argument("destination", type=NODE_OR_DEVICE)
@click.option("--port", help="Check this port, such as 443, 53/udp or ssh.")
@click.option("--on", "node", type=NODE, metavar="NAME", help="Ask this member, as SOURCE. Only on an admin.")
@with_settings
def why(settings: CliSettings, source: str | None, destination: str, port: str | None, node: str | None) -> None:
    """Explain how packets reach a name or an address, or why they do not.

    The command lists each hop and why it was chosen, and checks that against the kernel's routes. It says if
    the access rules block all connections. DESTINATION is a member, a device, a service, any DNS name or an address.

    With --port, SOURCE or --on, it gives one verdict on a connection from SOURCE (by default this node): `refused` by
    the rules, `blocked` by an offline end or a missing path or route, or `allowed`. If SOURCE is this node, it also
    tries to connect to a TCP port. The exit status is 0 whatever the answer is. A group, a tag or `user:NAME` stands
    for each of its machines.
    """
    if node is not None:
        if source is not None:
            raise click.UsageError("--on names the source, so give only DESTINATION")
        _explain_on_member(settings, node, destination, port)
        return
    if source is None and port is None:
        _explain_path(settings, destination)
    else:
        _explain_access(settings, source, destination, port)


def _explain_on_member(settings: CliSettings, node: str, destination: str, port: str | None) -> None:
    # Imported late: they load the catalogue of problems.
    from smeg.cli.monitoring.member_reports import show_member_path
    from smeg.client.member_verdicts import MemberVerdict, check_on_member

    def show(result: MemberVerdict) -> None:
        _show_verdicts(result["access"])
        show_member_path(result)

    settings.show(check_on_member(settings.ask, None, node, destination, port), show)


def _explain_access(settings: CliSettings, source: str | None, destination: str, port: str | None) -> None:
    def check(to: str) -> PortProbeResult:
        connection: Connection = {"source": source, "destination": to, "port": port}
        verdict = check_connection(settings.ask, connection)
        if port is None:
            return without_probe(verdict)
        # Imported late: it loads the proxy client.
        from smeg.client.port_probe import probe_port

        return probe_port(settings.ask, connection, verdict)

    result, notes = by_name_or_its_address(settings.ask, check, destination)
    result["notes"] = [*notes, *result["notes"]]
    settings.show(result, _show_port_test)


def _explain_path(settings: CliSettings, destination: str) -> None:
    ask = settings.ask
    path, notes = by_name_or_its_address(ask, lambda to: ask(WHY({"destination": to})), destination)
    path["notes"] = [*notes, *path["notes"]]
    denial = denial_of_everything(settings.ask, path)
    if settings.machine_format is not None:
        if denial:
            path["notes"] += filter(None, (denial.message, denial.hint))
        settings.write(path)
        return

    _show_path_and_lans(path)
    if denial:
        click.echo()
        print_labelled("refused", denial.message, "red")
        if denial.hint:
            print_labelled("hint", denial.hint, "cyan")


def _show_path_and_lans(result: Trace) -> None:
    show_path(result)
    for lan in result["excluded_lans"]:
        remedy = f"`smeg-cli share {lan} --both-ways`"
        print_labelled("note", f"other machines in {lan} reach members and shared subnets only after {remedy}", "cyan")


def show_path_briefly(result: Trace) -> None:
    """Like `show_path`, but prints only the path and its packet loss ("lost earlier") if nothing is unusual."""
    fields = path_fields(result)
    has_remarks = result.get("hint") or result["notes"]
    if result["reached"] and fields["path"] and not has_remarks:
        _show_destination(result)
        show_fields([(label, fields[label]) for label in ("path", "lost earlier") if fields[label]])
    else:
        show_path(result)


def _show_destination(result: Trace) -> None:
    name = f" ({cell_text(result, 'name')})" if result["name"] else ""
    address = cell_text(result, "destination")
    leads_with_name = "dns_name" in result and sys.stdout.isatty()
    text = f"{result['dns_name']} ({address})" if leads_with_name else address + name
    print_message(sanitise(text), "to ")


def show_path(result: Trace) -> None:
    _show_destination(result)
    steps = result["steps"]
    if not steps and result["reached"]:
        click.echo("this is the node itself")
    for number, step in enumerate(steps, 1):
        mesh = f"  in {cell_text(step, 'mesh')}" if step["mesh"] else ""
        print_message(sanitise(f"{cell_text(step, 'from')} > {cell_text(step, 'to')}{mesh}"), f"{number}  ")
        print_message(sanitise(cell_text(step, "rule")), "   ")

    if not result["reached"]:
        bypasses_mesh = bool(steps) and not steps[0]["mesh"]
        label = "not through the mesh" if bypasses_mesh else "not reached"
        print_message(sanitise(cell_text(result, "problem")), f"{label}: ")
    if result.get("hint"):
        print_labelled("hint", cell_text(result, "hint"), "cyan")
    for note in result["notes"]:
        print_labelled("note", note, "cyan")

    if result.get("path"):
        click.echo()
        show_fields([(name, value) for name, value in path_fields(result).items() if value])
        if rows := result["endpoints"]:
            click.echo()
            columns = {"ENDPOINT": "endpoint", "TRIED BY": "by", "RESULT": "result"}
            show_rows(rows, {**columns, "WHEN": lambda row: ago(row["age"])})


def _show_verdicts(result: Explained) -> None:
    for each in result["explanations"]:
        print_labelled(each["verdict"], sanitise(each["summary"]), "green" if each["verdict"] == "allowed" else "red")
        for remark in each["remarks"]:
            print_labelled("note", remark, "cyan")
        if each["remedy"]:
            print_labelled("hint", each["remedy"], "cyan")


def _show_port_test(result: PortProbeResult) -> None:
    _show_verdicts(result)
    # The resolver and the probe add notes of their own.
    said = {remark for each in result["explanations"] for remark in each["remarks"]}
    for note in result["notes"]:
        if note not in said:
            print_labelled("note", note, "cyan")
    for each in result["tried"]:
        outcome = f"{each['result']}: {each['error']}" if each["error"] else each["result"]
        colour = "green" if outcome == "answers" else "red"
        print_labelled("tried", f"TCP port {each['port']} at {each['address']}: {outcome}", colour)
    if result["problem"] not in result.get("blocked", ""):
        print_labelled("path", result["problem"], "yellow")
    if result["hint"] not in result.get("remedy", ""):
        print_labelled("hint", result["hint"], "cyan")
