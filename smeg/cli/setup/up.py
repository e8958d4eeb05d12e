"""Implements `smeg-cli up`, which starts smeg-node, creates or joins a mesh, and tests it. The command is idempotent.

It writes its options to the configuration file, starts the daemon, and joins with the invitation or else finds or
creates a mesh (`join_or_create.py`). Then it pings some members, waits for their DNS names, and prints a join code for
the next machine, with the commands that open the firewall for it.
"""

import os
import time

import click

from smeg.cli.daemon.config_update import update_config
from smeg.cli.daemon.process import NO_AUTOSTART_HINT, Running
from smeg.cli.membership.invited_domains import (
    InvitedDomains,
    accept_invited_domains,
    accept_names_option,
    report_invited_domains,
)
from smeg.cli.membership.join import read_invitation, report_other_expiry, report_other_tags
from smeg.cli.membership.token_cache import remove_cached_token
from smeg.cli.network.dns_wait import await_names, await_own_name, dns_names
from smeg.cli.network_parameters import member_ipv4
from smeg.cli.output import print_message, runnable, sanitise
from smeg.cli.parameters import FileOrText, one_of
from smeg.cli.parameters import name as name_type
from smeg.cli.program import UNHEALTHY, report, with_settings
from smeg.cli.settings import CliSettings
from smeg.cli.setup.daemon_options import set_ipv4_address, start_daemon
from smeg.cli.setup.ipv4_wait import ChosenAddress, await_address
from smeg.cli.setup.join_or_create import DEFAULT_MESH, MeshSetup, explaining_loss_of_mesh, find_or_create_mesh, join
from smeg.cli.setup.local_ports import LocalPorts, await_local_ports, postpone_forwards, save_forwards, show_local_ports
from smeg.cli.setup.mesh_wait import await_active_meshes
from smeg.cli.setup.recovery_offer import offer_recovery_code
from smeg.cli.setup.reply_wait import ping_members
from smeg.cli.setup.userspace import userspace_values
from smeg.cli.sudo import with_sudo
from smeg.client.accepted_domains import domains_for_newcomers, up_command
from smeg.client.codes.short_codes import Code
from smeg.client.configuring import load_config
from smeg.client.doctor.port_check import firewall_of_commands
from smeg.client.doctor.run import commands_to_open_ports, lan_only_hint
from smeg.client.granting import hint_with_admins, may_be_admin
from smeg.client.ipv4 import own_ipv4
from smeg.client.join_codes import new_join_code
from smeg.client.rules_wait import await_missing_nftables
from smeg.commands.declaration import Ask
from smeg.commands.meshes import LIST_MESHES
from smeg.commands.node import STATUS
from smeg.commands.values import SHORT_ID_LENGTH, ProblemRow, problem_row
from smeg.config.values import parse_public_endpoint
from smeg.edges.control_socket.control_group import VIEWERS
from smeg.edges.system.accounts import is_listed
from smeg.edges.system.argument_types import parse_argument
from smeg.edges.system.down_marker import SOCKET, is_down
from smeg.edges.system.userspace_mode import has_own_daemon
from smeg.edges.underlay.addresses import local_addresses
from smeg.errors import LocalError
from smeg.problems.daemon import AWAITS_MEMBER
from smeg.problems.kind import ProblemKind
from smeg.problems.names import NAME_SHARED
from smeg.problems.routes import SUBNET_IN_TWO_MESHES
from smeg.util.dns_labels import label_or_text
from smeg.util.public_addresses import is_public

_HEADLINES = {"made": "This machine has created", "joined": "This machine has joined"}
_ADMINS_MAY_ASK = (
    "the admins can see this machine's problem codes, paths and incoming connections in this mesh, "
    "unless its configuration has `answerAdmins: false`"
)


class _Setup(MeshSetup, Running, ChosenAddress, LocalPorts, InvitedDomains):
    """The results of the steps that change this machine. `did` says whether it has created or joined the mesh,
    `already` that it was a member before, and `left` lists the empty meshes of the same name that it has left."""


class _Result(_Setup):
    """The output of `up --json`. A text or a list is empty if it does not apply."""

    dns_name: str | None
    reached: list[str]  # The members that replied to a ping.
    reached_as: list[str]  # The same members, by their DNS names if they have any.
    silent: list[str]  # The members that did not reply.
    problems: list[ProblemRow]  # The daemon's problems, if no member replied.
    next: str  # The join command for the next machine.
    note: str  # Advice about that command, or why there is none.
    closed: list[str]  # The commands that open the firewall.
    namesake: str  # A hint that another member has this machine's name.
    subnet_hints: list[str]  # About subnets that are shared in two of this machine's meshes.
    name_hints: list[str]  # Hints about member names that do not resolve.
    confined: str  # A hint that only machines in this LAN can connect.
    alone: list[str]  # The ids of this node's other meshes that have no other member.
    viewer: str  # The user who ran sudo, and who could be given read-only access instead.


def _endpoint(text: str) -> str:
    return str(parse_argument(parse_public_endpoint, text))


@click.command()
@click.argument("invitation", type=FileOrText(), required=False, metavar="[CODE|FILE|URL]")
@click.option("--mesh", type=name_type, metavar="NAME",
              help=f"The name of the mesh to create. Default: {DEFAULT_MESH}.")  # fmt: skip
@click.option("--name", type=name_type, metavar="NAME",
              help="The name of this machine in its meshes. Default: its host name.")  # fmt: skip
@click.option("--role", type=one_of(["auto", "peer", "client"]),
              help="A peer accepts connections and relays for others; a client only connects out. Default: auto, "
                   "which is peer if others can reach this machine.")  # fmt: skip
@click.option("--public-endpoint", type=_endpoint, metavar="HOST[:PORT]",
              help="This machine's public address, if it is behind 1:1 NAT or port forwarding.")  # fmt: skip
@click.option("--ipv4-address", type=member_ipv4, metavar="ADDRESS",
              help="This machine's IPv4 address in the mesh. Only the last two octets count.")  # fmt: skip
@click.option("--proxy", metavar="URL",
              help="Connect through this HTTP proxy from now on: http://USER:PASSWORD@HOST:PORT, or none.")  # fmt: skip
@click.option("--userspace", is_flag=True, help="Run without root or a TUN device. Programs then use a local proxy.")
@click.option("--publish", multiple=True, metavar="PORT[:LOCALPORT]",
              help="With --userspace, the TCP ports that members may reach here, or none.")  # fmt: skip
@click.option("--forward", multiple=True, metavar="LOCALPORT:HOST:PORT",
              help="With --userspace, the local ports that lead to members, or none.")  # fmt: skip
@accept_names_option
@click.option("--no-invite", is_flag=True, help="Do not print a join code for the next machine.")
@click.option("--no-ping", is_flag=True, help="Do not test whether other members answer.")
@with_settings
def up(
    settings: CliSettings,
    invitation: str | None,
    mesh: str | None,
    name: str | None,
    role: str | None,
    no_invite: bool,
    public_endpoint: str | None = None,
    no_ping: bool = False,
    ipv4_address: str | None = None,
    proxy: str | None = None,
    userspace: bool = False,
    publish: tuple[str, ...] = (),
    forward: tuple[str, ...] = (),
    domains: tuple[str, ...] = (),
) -> int:
    """Start smeg-node, create or join a mesh, and test it.

    To join a mesh, give the CODE that `up` or `invite --code` printed on a member, a token, or a FILE with a token
    (- for standard input). Otherwise the command creates a mesh, unless this node is already in one, or has a token in
    tokenFile or SMEG_TOKEN. With --timeout, it keeps trying for that long while no member answers.

    With the URL of a sign-on service, such as https://vpn.example.com, you sign in with a browser instead.

    It is safe to run again: it starts what is not running, and reports whether other members answer. After `down`, it
    connects the machine again.
    """
    if invitation is not None and mesh is not None:
        raise click.UsageError("--mesh creates a new mesh, and cannot be used with an invitation to an existing one")
    is_mesh_explicit = invitation is not None or mesh is not None
    if domains and not is_mesh_explicit:
        raise click.UsageError("--accept-names needs an invitation or --mesh, to say whose names to accept")
    url = _sign_on_url(invitation)
    code_or_token = None
    if invitation is not None and not url:
        code_or_token = read_invitation(invitation)

    options = {"name": name, "role": role, "publicEndpoint": public_endpoint}
    config_values: dict[str, object] = {key: value for key, value in options.items() if value is not None}
    if userspace or publish or forward:
        config_values |= userspace_values(userspace, publish, forward)
    forwards = postpone_forwards(config_values)
    if userspace and os.geteuid() != 0 and not has_own_daemon():
        update_config(config_values)  # From here on, no command of this user talks to root's daemon.

    deadline = None if settings.timeout is None else time.monotonic() + settings.timeout
    was_down = settings.control_socket == SOCKET and is_down()
    if was_down:
        # Imported late: it loads pyroute2, which is slow.
        from smeg.cli.setup.down import undo_down

        undo_down()
    service = start_daemon(settings, config_values, proxy)
    membership = _become_member(settings, url, code_or_token, mesh, deadline)

    with explaining_loss_of_mesh(settings):
        mesh_id = membership["mesh"]["id"]
        invited, has_new_domain = accept_invited_domains(settings.ask, mesh_id, domains)
        service["changed"] |= has_new_domain
        report_invited_domains(membership["mesh"]["name"], invited)  # At once, because a later step may fail.

        ipv4_fields: ChosenAddress = {}
        if ipv4_address is not None:
            service["changed"] |= set_ipv4_address(settings, membership["mesh"], is_mesh_explicit, ipv4_address)
            ipv4_fields = await_address(settings, mesh_id, ipv4_address)

        has_joined = membership.get("did") == "joined"
        rules_problem = await_missing_nftables(settings.ask, mesh_id)
        skips_pings = no_ping or rules_problem is not None
        reached, silent = ({}, {}) if skips_pings else ping_members(settings, mesh_id, has_joined, deadline)
        # A daemon that has just started pauses only once it hears of a second daemon with its keys.
        await_active_meshes(settings.ask, mesh_id)
        is_isolated = rules_problem is not None or (bool(silent) and not reached)
        if code_or_token is not None and not is_isolated:
            remove_cached_token(code_or_token)

        if ipv4_address is None:
            ipv4_fields = {"ipv4": own_ipv4(settings.ask, membership)}
        if forwards is not None:
            service["changed"] |= save_forwards(settings, membership["mesh"]["name"], forwards)
        setup: _Setup = {**membership, **service, **ipv4_fields, **invited, **await_local_ports(settings)}
        setup["changed"] |= not membership.get("already")

        wants_invite = not (no_invite or was_down or url)
        result = _collect_result(settings, setup, reached, silent, wants_invite, is_isolated)
    if rules_problem is not None and all(each["code"] != rules_problem.code for each in result["problems"]):
        result["problems"].append(problem_row(rules_problem))  # `status` does not list a wait that has timed out.
    settings.show(result, lambda _: _show_result(result, wants_invite, settings.ask))
    if membership.get("did") == "made":
        offer_recovery_code(settings, membership["mesh"])
    has_refusal = "ipv4_refusal" in result or bool(result.get("refused_names"))
    is_unhealthy = is_isolated or has_refusal or bool(result["port_problems"])
    return UNHEALTHY if is_unhealthy else 0


def _sign_on_url(invitation: str | None) -> str | None:
    """The invitation, if it is the URL of a sign-on service."""
    if invitation and invitation.strip().lower().startswith(("https://", "http://")):
        return invitation
    return None


def _become_member(
    settings: CliSettings, url: str | None, invitation: str | Code | None, mesh: str | None, deadline: float | None
) -> MeshSetup:
    if url:
        # Imported late: it loads urllib and TLS.
        from smeg.cli.setup.sign_on import join_by_sign_in

        return join_by_sign_in(settings, url, deadline)
    if invitation is not None:
        return join(settings, invitation, deadline)
    # A mesh that is being dropped is no longer listed, but still has its name.
    with explaining_loss_of_mesh(settings, further_codes=["name-taken"]):
        return find_or_create_mesh(settings, None if mesh is None else label_or_text(mesh), deadline)


def _collect_result(
    settings: CliSettings,
    setup: _Setup,
    reached: dict[str, str],
    silent: dict[str, str],
    wants_invite: bool,
    is_isolated: bool,
) -> _Result:
    """Wait for the members' DNS names, create a join code if one is wanted, and assemble the command's output."""
    mesh_id = setup["mesh"]["id"]
    mesh_name = setup["mesh"]["name"]
    has_joined = setup.get("did") == "joined"

    name_hints = await_names(settings, list(reached.values()), mesh_name)
    await_own_name(settings, mesh_id)
    dns_name_of = dns_names(settings, mesh_id)
    join_command, note, firewall_commands = _next_steps(settings, mesh_id, wants_invite)

    problems = settings.ask(STATUS({"mesh": mesh_id}))["problems"]
    if not is_isolated:
        # This one explains why options such as --name have no effect yet.
        problems = [each for each in problems if each["code"] == AWAITS_MEMBER.code]
    return {
        **setup,
        "dns_name": dns_name_of.get(setup["address"]),
        "reached": list(reached.values()),
        "reached_as": [dns_name_of.get(address, name) for address, name in reached.items()],
        "silent": list(silent.values()),
        "problems": problems,
        "next": join_command,
        "note": note,
        "closed": firewall_commands,
        "namesake": next(iter(_status_notes(settings, NAME_SHARED)), ""),
        "subnet_hints": _status_notes(settings, SUBNET_IN_TWO_MESHES),
        "name_hints": name_hints,
        "confined": lan_only_hint(settings.ask, mesh_id, mesh_name, has_joined),
        "left": setup.get("left", []),
        "alone": _other_empty_meshes(settings, mesh_id) if has_joined else [],
        "viewer": _user_needing_sudo(),
    }


def _other_empty_meshes(settings: CliSettings, joined_id: str) -> list[str]:
    """The ids of the other meshes in which this node is alone. `up` creates such a mesh if it is run without a code."""
    rows = settings.ask(LIST_MESHES({}))["meshes"]
    return [row["id"] for row in rows if row["members"] == 1 and row["id"] != joined_id]


def _status_notes(settings: CliSettings, kind: ProblemKind) -> list[str]:
    notes = settings.ask(STATUS({}))["notes"]
    return [f"{note['message']}: {note['hint']}" for note in notes if note["code"] == kind.code]


def _next_steps(settings: CliSettings, mesh: str, wants_invite: bool) -> tuple[str, str, list[str]]:
    """The join command, advice about it, and the commands that open the firewall. May create a join code."""
    note = ""
    if wants_invite and may_be_admin(settings.ask, mesh):
        try:
            made = new_join_code(settings.ask, {"mesh": mesh}, settings.socket)
        except LocalError as error:
            note = "" if error.problem.code == "not-an-admin" else str(error)
        else:
            commands = commands_to_open_ports(settings.ask, made.local_port) if made.local_port else []
            return up_command(str(made.code), domains_for_newcomers(settings.ask, mesh)), made.note, commands

    commands = commands_to_open_ports(settings.ask) if _has_public_address() else []
    return "", note, commands


def _has_public_address() -> bool:
    """Whether machines on the internet may be able to connect to this one. Only the first address counts: home networks
    often have public IPv6 addresses behind a router that blocks connections."""
    return bool(load_config(None).public_endpoint) or any(map(is_public, local_addresses()[:1]))


def _user_needing_sudo() -> str:
    """The user who ran this with sudo, unless that user has read-only access already. Otherwise empty."""
    user = os.environ.get("SUDO_USER", "") if os.geteuid() == 0 else ""
    return "" if user == "root" or is_listed(user, VIEWERS) else user


def _show_result(result: _Result, wants_invite: bool, ask: Ask) -> None:
    _show_membership(result)
    _show_hints(result, ask)
    _show_next_steps(result, wants_invite, ask)


def _show_membership(result: _Result) -> None:
    mesh = result["mesh"]["name"]
    headline = "This machine is in" if result.get("already") else _HEADLINES[result["did"]]
    ending = f" as {sanitise(result['dns_name'])}.\n" if result["dns_name"] else ". "
    print_message(f"{headline} the mesh {sanitise(mesh)}{ending}Its address is {sanitise(str(result['address']))}")
    if result.get("ipv4"):
        print_message(sanitise(f"Its IPv4 address is {result['ipv4']}"))
    if result.get("ipv4_refusal"):
        report("problem", sanitise(result["ipv4_refusal"]))

    if result["reached"]:
        print_message(sanitise(f"{', '.join(result['reached_as'])} answered."))
    show_local_ports(result)
    if result["silent"]:
        advice = "" if result["problems"] else "; run `smeg-cli doctor` to find out why"
        report("silent", f"{', '.join(result['silent'])} did not answer{advice}")
    for problem in result["problems"]:
        report("problem", sanitise(problem["message"]))
        report("hint", sanitise(problem["hint"]))


def _show_hints(result: _Result, ask: Ask) -> None:
    report_other_tags(result["mesh"]["name"], result.get("other_tags"), ask)
    report_other_expiry(result["mesh"]["name"], result.get("other_expiry"), ask)
    for hint in filter(None, (result["confined"], result["namesake"], *result["subnet_hints"], *result["name_hints"])):
        report("hint", sanitise(hint))
    for mesh_left in result["left"]:
        keys = f"; its keys are kept in {mesh_left['keys']}" if mesh_left.get("keys") else ""
        hint = f"this machine has left another mesh called {mesh_left['name']}, which was empty{keys}"
        report("hint", sanitise(hint))
    for mesh_id in result["alone"]:
        leave = f"smeg-cli leave-mesh {mesh_id[:SHORT_ID_LENGTH]}"
        report("hint", f"this machine is also in a mesh without other members; `{leave}` removes it from that one")
    if result.get("did") == "joined":
        report("note", _ADMINS_MAY_ASK)
    if not result["at_boot"]:
        report("hint", NO_AUTOSTART_HINT)


def _show_next_steps(result: _Result, wants_invite: bool, ask: Ask) -> None:
    if firewall_commands := result["closed"]:
        commands = "\n".join(f"    {with_sudo(command)}" for command in firewall_commands)
        firewall, how_to_persist = firewall_of_commands(firewall_commands)
        print_message(f"\nThis machine runs {firewall}. To allow the other members to connect:\n\n{commands}")
        if how_to_persist:
            report("hint", how_to_persist)

    if result["next"]:
        print_message(f"\nOn the next machine, within ten minutes:\n\n    {with_sudo(result['next'])}\n")
        print_message(runnable("`smeg-cli invite --code` creates a code for one more.", result["mesh"]["name"]))
    if user := result["viewer"]:
        report("hint", f"`smeg-cli service allow {user}` lets {user} see status and members without sudo")
    if result.get("did") == "made":
        print_message("To join an existing mesh instead, run the command that `up` prints on a member.")

    if result["note"]:
        report("hint", result["note"])
    elif wants_invite and not result["next"]:
        advice = "To add another machine, run `smeg-cli invite --code` on an admin's machine."
        advice = runnable(advice, result["mesh"]["name"])
        print_message(hint_with_admins(ask, result["mesh"]["id"], advice))
