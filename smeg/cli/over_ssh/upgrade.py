"""Implements `smeg-cli upgrade`: a rolling upgrade of other members over ssh, which stops at the first failure."""

import re
from collections.abc import Mapping, Sequence, Set
from contextlib import closing
from functools import partial
from pathlib import Path

import click

from smeg.cli.id_prefixes import confirm_id_prefix
from smeg.cli.interrupts import signals_as_interrupts
from smeg.cli.mesh_of_machine import mesh_with
from smeg.cli.over_ssh import common
from smeg.cli.parameters import NODE
from smeg.cli.program import FAILED, UNHEALTHY, report, with_settings
from smeg.cli.settings import CliSettings, DaemonClient
from smeg.client.redaction import problem_fields
from smeg.client.remote.builds import Builds
from smeg.client.remote.member_logins import MemberLogins
from smeg.client.remote.members import find_members
from smeg.client.remote.upgrading import AUTO_ROLLBACK_NOTE, Outcome, Upgrader
from smeg.client.ssh.destinations import MAX_PORT
from smeg.client.ssh.settings import Setting
from smeg.commands.members import IDENTIFY, MEMBERS, MemberList, MemberRow
from smeg.errors import SmegError
from smeg.wire.versions import is_unsupported


@click.command()
@click.argument("members", nargs=-1, type=NODE, metavar="[MEMBER[:PORT]]...")
@click.option("--all", "all_members", is_flag=True, help="Upgrade all other members.")
@click.option("--dry-run", is_flag=True, help="Log in and show what would be done, but change nothing.")
@click.option("--user", metavar="USER", help="The user for ssh. Default: as for `add`, or from ~/.ssh/config.")
@common.identity_option
@common.port_option
@common.mesh_option
@common.package_option
@click.option("--from-source", is_flag=True,
              help="Build from source on each member, even if its installation has its own Python.")  # fmt: skip
@with_settings
def upgrade(
    settings: CliSettings,
    members: tuple[str, ...],
    all_members: bool,
    dry_run: bool,
    user: str | None,
    keys: list[Setting],
    port: int | None,
    mesh: str | None,
    packages: tuple[Path, ...],
    from_source: bool,
) -> int:
    """Upgrade other members to this machine's version, over ssh.

    The members are upgraded one at a time, and their tunnels keep running. At the first new problem the command stops,
    and rolls that member back. With --all, members with an unsupported version come first.

    The exit status is 3 if ssh did not reach a member, or if a MEMBER that you have named was skipped.
    """
    if bool(members) == all_members:
        raise click.UsageError("name the members to upgrade, or give --all")
    if from_source and packages:
        raise click.UsageError("give either --from-source or --package")

    daemon = common.own_node(settings)
    member_list = daemon.ask(MEMBERS({"mesh": mesh or mesh_with(settings, members, daemon)}))
    mesh_id = member_list["mesh"]["id"]
    all_rows = member_list["members"]
    named = [_split_port(text) for text in members]
    _reject_former_names(daemon, member_list, [name for name, _ in named])
    confirm = partial(confirm_id_prefix, settings, mesh_id, action="Upgrade {}", daemon=daemon)
    confirmed = named if dry_run else [(confirm(name), own_port) for name, own_port in named]

    if all_members:
        others = [row for row in all_rows if not row["self"]]
        selected = sorted(others, key=_unsupported_first)
    else:
        selected = find_members(all_rows, [name for name, _ in confirmed])

    ssh_ports = {row["node"]: port for row in selected} if port else {}
    for name, own_port in confirmed:
        if own_port:
            member = find_members(all_rows, [name])[0]
            ssh_ports[member["node"]] = own_port

    logins = MemberLogins(daemon, member_list, user, keys, ssh_ports)
    with signals_as_interrupts(), closing(Builds(packages, only_sources=from_source)) as builds:
        upgrader = Upgrader(daemon, builds, mesh_id, logins.log_in, common.ask_password, dry_run)
        rows = _upgrade_sequentially(upgrader, selected)

    states = {row["state"] for row in rows}
    uses_userspace_networking = any(row["self"] and row.get("userspace") for row in all_rows)
    if "unreachable" in states and uses_userspace_networking:
        hint = "this node uses userspace networking, so ssh has no route to members; run this on another member"
        report("hint", hint)
    else:
        _report_advice(states, logins.zone)
    _report_unsupported(member_list["mesh"]["name"], selected, rows)
    if settings.machine_format is not None:
        settings.write({"mesh": member_list["mesh"], "members": rows, "changed": "upgraded" in states})
    return _exit_status(states, all_members)


def _unsupported_first(member: MemberRow) -> tuple[bool, str]:
    return not is_unsupported(member["protocol"]), member["name"]


def _report_unsupported(mesh: str, members: Sequence[MemberRow], rows: Sequence[Mapping[str, object]]) -> None:
    """Say what to do about the unsupported members that this command could not upgrade. `rows` are their outcomes."""
    offline = []
    passed_over = []
    for member, row in zip(members, rows, strict=True):
        if not is_unsupported(member["protocol"]):
            continue
        if member["state"] == "pruned":
            offline.append(member["name"])
        elif row["state"] in ("unreachable", "skipped"):
            passed_over.append(member["name"])

    if offline:
        report("note", f"these offline members last ran an unsupported version: {', '.join(offline)}")
        report("hint", f"upgrade them when they return, or drop them with `smeg-cli forget {mesh} NAME`")
    if passed_over:
        report("warning", f"these members still have an unsupported version: {', '.join(passed_over)}")
        report("hint", "upgrade each of them on that machine: see `smeg-cli manual upgrade`")


def _exit_status(states: Set[object], all_members: bool) -> int:
    if "failed" in states:
        return FAILED
    skipped_named_member = "skipped" in states and not all_members
    if "unreachable" in states or skipped_named_member:
        return UNHEALTHY
    return 0


def _report_advice(states: Set[object], zone: str) -> None:
    if not states:
        report("note", "the mesh has no other member")
    if "unreachable" in states:
        report("hint", "a member's sshd, firewall and access rules must allow ssh through the mesh")
        report("hint", f"give another login with --user, --port and -i, or in ~/.ssh/config for NAME.{zone}")
        if not common.has_terminal():
            report("hint", "ssh can ask about a new host key, or for a password, only at a terminal")
    if states & {"upgraded", "planned"}:
        report("note", "a running wireguard-go keeps the tunnels up, and is upgraded only when smeg-node next stops")


def _split_port(text: str) -> tuple[str, int | None]:
    name, colon, port = text.partition(":")
    if not colon:
        return name, None
    if not re.fullmatch("[0-9]{1,5}", port) or not 1 <= int(port) <= MAX_PORT:
        raise click.UsageError(f"{text!r} is not MEMBER or MEMBER:PORT")
    return name, int(port)


def _reject_former_names(daemon: DaemonClient, member_list: MemberList, texts: Sequence[str]) -> None:
    """Raise `LocalError` if a text matches a member's id prefix, but is also the name of a member that has left. Only
    the daemon knows those names, and its command `identify` fails for them."""
    for text in texts:
        member = find_members(member_list["members"], [text])[0]
        if member["node"].startswith(text.lower()):
            daemon.ask(IDENTIFY({"mesh": member_list["mesh"]["id"], "node": text}))


def _upgrade_sequentially(upgrader: Upgrader, members: Sequence[MemberRow]) -> list[dict[str, object]]:
    """Upgrade each member and print the outcome. Returns the rows for --json. A dry run continues after a failure."""
    rows: list[dict[str, object]] = []
    failed_member: str | None = None
    for member in members:
        name = member["name"]
        row = {"name": name, "node": member["node"]}
        try:
            if failed_member is None or upgrader.dry_run:
                outcome = upgrader.upgrade(member, partial(common.report_progress, name))
            else:
                outcome = Outcome("untouched", f"the upgrade has stopped at {failed_member}")
        except SmegError as error:
            common.report_failure(name, error.problem)
            outcome = Outcome("failed", error.problem.message)
            rows.append({**row, **outcome._asdict(), "error": problem_fields(error.problem)})
            failed_member = name
        except KeyboardInterrupt:
            if not upgrader.dry_run:
                report("note", AUTO_ROLLBACK_NOTE)
            raise
        else:
            common.report_progress(name, outcome.detail, outcome.state)
            rows.append({**row, **outcome._asdict()})
    return rows
