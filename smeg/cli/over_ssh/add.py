"""Implements `smeg-cli add`, which installs smegmesh on other machines over ssh and makes them members.

It logs in to the machines one by one, so that prompts do not interleave, and runs preflight checks. If all pass, it
creates a mesh if necessary (`local_setup.py`), and sets up the machines in parallel.
"""

from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from typing import TypedDict, Unpack

import click

from smeg.cli.expiry_parameters import lasts_option, set_lasts
from smeg.cli.interrupts import signals_as_interrupts
from smeg.cli.network.dns_wait import await_names, dns_names
from smeg.cli.network_parameters import member_ipv4, ordinary_tag, prefix
from smeg.cli.over_ssh import common
from smeg.cli.over_ssh.local_setup import bring_up, needs_up
from smeg.cli.parameters import name as name_type
from smeg.cli.parameters import one_of, only_mesh, owner_option
from smeg.cli.program import FAILED, report, with_settings
from smeg.cli.reach import member_option
from smeg.cli.settings import CliSettings
from smeg.cli.setup.recovery_offer import offer_recovery_code
from smeg.client.redaction import problem_fields
from smeg.client.remote.adding import AddJob, AddRequest, mesh_to_add_to
from smeg.client.remote.builds import Builds
from smeg.client.remote.machine import RemoteMachine
from smeg.client.remote.new_machine import NewMachine
from smeg.client.remote.own_node import LocalNode
from smeg.client.ssh.accounts import ssh_accounts
from smeg.client.ssh.connection import log_in
from smeg.client.ssh.destinations import with_default_port
from smeg.client.ssh.settings import Setting, as_options
from smeg.commands.invitations import CHECK_MEMBER, GUEST_READS_MESH, MEMBER_NEEDED, AdmissionArguments
from smeg.commands.members import RoleName
from smeg.commands.values import MeshName
from smeg.errors import LocalError, SmegError
from smeg.model.settings.owners import GUEST, owner_tag

_MAX_PARALLEL = 16
_Results = dict[str, Mapping[str, object]]
"""The fields for --json, by host: those of `AddJob.run`, or `error`, or none for a host that was left unchanged."""


class _MemberOptions(TypedDict):
    """The values of the options that describe the new members."""

    name: str | None
    ipv4_address: str | None
    tags: tuple[str, ...]
    role: RoleName | None
    prefixes: tuple[str, ...]
    exit: bool
    ephemeral: bool
    lasts: int | None
    owner: str | None
    member: bool


@click.command()
@click.argument("hosts", nargs=-1, required=True, metavar="[USER@]HOST[:PORT]...")
@common.identity_option
@common.port_option
@common.mesh_option
@click.option("--name", type=name_type, metavar="NAME", help="The name of the new member. Default: its host name.")
@click.option("--ipv4-address", type=member_ipv4, metavar="ADDRESS",
              help="The IPv4 address of the new member. Only the last two octets count.")  # fmt: skip
@click.option("--tag", "tags", type=ordinary_tag, multiple=True,
              help="An ACL tag for the new members; can be repeated.")  # fmt: skip
@click.option("--role", type=one_of(["peer", "client"]),
              help="Peers accept connections and relay for others. With client, the new members never do.")  # fmt: skip
@click.option("--prefix", "prefixes", type=prefix, multiple=True,
              help="A subnet that the new members may share or advertise; can be repeated.")  # fmt: skip
@click.option("--exit", is_flag=True, help="Allow the new members to be exit nodes.")
@click.option("--ephemeral", is_flag=True,
              help="For short-lived machines: they leave when stopped, and are hidden while offline.")  # fmt: skip
@lasts_option
@owner_option
@member_option
@common.package_option
@with_settings
def add(
    settings: CliSettings,
    hosts: tuple[str, ...],
    keys: list[Setting],
    port: int | None,
    mesh: str | None,
    packages: tuple[Path, ...],
    **options: Unpack[_MemberOptions],
) -> int:
    """Install smegmesh on other machines over ssh, and add them to the mesh.

    USER must be root, or be allowed to use sudo on HOST. Your ssh keys, your agent and ~/.ssh/config apply, also under
    sudo.

    Like `up --no-invite`, the command first creates a mesh if this machine has none.

    It is safe to run again, and resumes an interrupted run.
    """
    _check_options(options, hosts)
    destinations = {host: with_default_port(host, port) for host in hosts}
    daemon = common.own_node(settings)
    with signals_as_interrupts(), closing(Builds(packages)) as builds, ExitStack() as connections:
        needs_setup = needs_up(settings, daemon, mesh)
        target_mesh = None if needs_setup else mesh_to_add_to(daemon, mesh or only_mesh(daemon))
        if target_mesh is None:
            _check_guest_without_daemon(options)
        else:
            _check_guest(daemon, _admission(target_mesh, options))

        machines, failures = _prepare_all(builds, destinations, connections, keys)
        if failures:
            report("note", "no machine was changed")
            return _conclude(settings, target_mesh, {host: failures.get(host, {}) for host in hosts}, changed=False)

        has_created_mesh = False
        if target_mesh is None:
            has_created_mesh = bring_up(settings, mesh)
            target_mesh = mesh_to_add_to(daemon, mesh or only_mesh(daemon))
            _check_guest(daemon, _admission(target_mesh, options))
        admission = _admission(target_mesh, options)
        request = AddRequest(daemon, target_mesh, admission, options["name"], options["ipv4_address"])
        results = _run_all(request, {host: AddJob(request, machine) for host, machine in machines.items()})
        _await_names(request, [str(fields["name"]) for fields in results.values() if "name" in fields])
    if has_created_mesh:  # Also if a host has failed, because the next run creates no mesh.
        offer_recovery_code(settings, target_mesh)
    return _conclude(settings, target_mesh, results, changed=needs_setup)


def _check_options(options: _MemberOptions, hosts: tuple[str, ...]) -> None:
    if options["name"] is not None and len(hosts) > 1:
        raise click.UsageError("--name is for one host")
    if options["ipv4_address"] is not None and len(hosts) > 1:
        raise click.UsageError("--ipv4-address is for one host")
    if owner := options["owner"]:
        owner_tag(owner)  # Refuse an invalid name before anything is installed.


def _admission(mesh: MeshName, options: _MemberOptions) -> AdmissionArguments:
    admission = AdmissionArguments(
        mesh=mesh["id"],
        tags=list(options["tags"]),
        prefixes=list(options["prefixes"]),
        exit=options["exit"],
        ephemeral=options["ephemeral"],
    )
    if role := options["role"]:
        admission["role"] = role
    set_lasts(admission, options["lasts"])
    if owner := options["owner"]:
        admission["owner"] = owner
    if options["member"]:
        admission["member"] = True
    return admission


def _check_guest(daemon: LocalNode, admission: AdmissionArguments) -> None:
    """Let the daemon refuse a guest before anything is installed."""
    may_be_guest = "owner" in admission or GUEST in admission["tags"]
    if may_be_guest:
        daemon.ask(CHECK_MEMBER(admission))


def _check_guest_without_daemon(options: _MemberOptions) -> None:
    """A guest with an owner may have a member already, which only the daemon knows."""
    if GUEST in options["tags"] and not options["member"] and not options["owner"]:
        raise LocalError(MEMBER_NEEDED, GUEST_READS_MESH, "add --member to accept that")


def _conclude(settings: CliSettings, mesh: MeshName | None, results: _Results, *, changed: bool) -> int:
    """Write the result for --json, and return the exit status. `changed` is about this machine."""
    if settings.machine_format is not None:
        rows = [{"host": host, "changed": False, **fields} for host, fields in results.items()]
        settings.write({"mesh": mesh, "hosts": rows, "changed": changed or any(row["changed"] for row in rows)})
    has_failed = any("error" in fields for fields in results.values())
    return FAILED if has_failed else 0


def _prepare_all(
    builds: Builds, destinations: Mapping[str, str], stack: ExitStack, ssh_keys: list[Setting]
) -> tuple[dict[str, NewMachine], _Results]:
    """The machines that have passed the preflight checks, and the errors of the others."""
    machines = {}
    failures: _Results = {}
    for host, destination in destinations.items():
        try:
            machines[host] = _prepare(builds, host, destination, stack, ssh_keys)
        except SmegError as error:
            failures[host] = _report_failure(host, error)
    return machines, failures


def _prepare(builds: Builds, host: str, destination: str, stack: ExitStack, ssh_keys: list[Setting]) -> NewMachine:
    common.report_progress(host, "logging in")
    connection = stack.enter_context(closing(log_in(ssh_accounts(), destination, as_options(ssh_keys))))
    machine = RemoteMachine(connection)
    machine.become_root(common.ask_password)
    return NewMachine(machine, builds, partial(common.report_progress, host))


def _run_all(request: AddRequest, jobs: Mapping[str, AddJob]) -> _Results:
    results: _Results = {host: {} for host in jobs}  # In the order of the command line.
    with ThreadPoolExecutor(_MAX_PARALLEL) as pool:
        try:
            host_by_future = {pool.submit(job.run): host for host, job in jobs.items()}
            for future in as_completed(host_by_future):
                host = host_by_future[future]
                try:
                    added = future.result()
                except SmegError as error:
                    # The steps before the failure may have changed the machine.
                    results[host] = {**_report_failure(host, error), "changed": True}
                    continue
                results[host] = added

                name_by_address = dns_names(request.local, request.mesh["id"])
                name = name_by_address.get(added["address"], added["name"])
                ipv4 = f"; it also has the address {added['ipv4']}" if added.get("ipv4") else ""
                common.report_progress(host, f"{name} is a member, and answers at {added['address']}{ipv4}", "done")
                for problem in added["problems"]:
                    common.report_progress(host, problem, "problem")
                for note in added["notes"]:
                    common.report_progress(host, note, "note")
        finally:
            # After Ctrl-C, the pool waits for the threads, which first cancel their join tokens.
            for job in jobs.values():
                job.interrupt()
    return results


def _await_names(request: AddRequest, names: list[str]) -> None:
    try:
        hints = await_names(request.local, names, request.mesh["name"])
    except SmegError as error:
        hints = [f"the names of the new members were not tested: {error.problem.message}"]
    for hint in hints:
        report("hint", hint)


def _report_failure(host: str, error: SmegError) -> dict[str, object]:
    common.report_failure(host, error.problem)
    return {"error": problem_fields(error.problem)}
