"""Implements `smeg-cli invite`, which creates join tokens and short codes.

The daemon signs a token. A short code is a one-time password with which the new machine fetches a token from this one
(a SPAKE2 exchange). `join.py` is the other machine's side.
"""

import shlex
from pathlib import Path

import click
from click.core import ParameterSource

from smeg.cli.expiry_parameters import lasts_option, set_lasts
from smeg.cli.guest_warning import warn_of_tunnels_lost_to_guest
from smeg.cli.network_parameters import ordinary_tag, prefix
from smeg.cli.output import local_time
from smeg.cli.parameters import Duration, mesh_argument, one_of, output_option, owner_option
from smeg.cli.program import report, report_with_hint, show_done, with_settings
from smeg.cli.qr import print_qr_code
from smeg.cli.reach import member_option, reach_option, report_reach
from smeg.cli.settings import CliSettings
from smeg.cli.sudo import with_sudo
from smeg.client.accepted_domains import domains_for_newcomers, up_command
from smeg.client.guests import check_newcomer
from smeg.client.inviting import CODE_SECONDS, create_token, default_role_warnings, handing_over
from smeg.client.join_codes import new_join_code
from smeg.commands.argument_limits import ADMIN_CERTIFICATE_LIFETIME
from smeg.commands.invitations import TOKEN_HOURS, AdmissionArguments, InviteRequest, NewToken
from smeg.commands.members import RoleName
from smeg.edges.system.argument_types import BoundedInt
from smeg.edges.system.user_files import PRIVATE, new_file
from smeg.util.notation import duration_text


@click.command()
@mesh_argument
@click.option("--code", "as_code", is_flag=True,
              help="Create a short code that is easy to type. It works once, for ten minutes.")  # fmt: skip
@click.option("--qr", is_flag=True, help="Show the short code as a QR code, too.")
@click.option("--uses", type=BoundedInt(1), default=1, show_default=True,
              help="How many nodes can join with the token.")  # fmt: skip
@click.option("--expires", type=Duration(ADMIN_CERTIFICATE_LIFETIME), default=f"{TOKEN_HOURS}h", show_default=True,
              help="How long the token is valid, such as 10m or 7d.")  # fmt: skip
@click.option("--role", type=one_of(["peer", "client"]), default="peer", show_default=True,
              help="Peers accept connections and relay for others. With client, the new node never does.")  # fmt: skip
@click.option("--prefix", "prefixes", type=prefix, multiple=True,
              help="A subnet that the new node may share or advertise; can be repeated.")  # fmt: skip
@click.option("--exit", "exit_", is_flag=True, help="Allow the new node to be an exit node.")
@click.option("--tag", "tags", type=ordinary_tag, multiple=True, help="An ACL tag for the new node; can be repeated.")
@click.option("--ephemeral", is_flag=True,
              help="For short-lived machines: they leave when stopped, and are hidden while offline.")  # fmt: skip
@click.option("--via", multiple=True, metavar="HOST[:PORT]",
              help="A DNS name or address to join through, whichever peer answers there; can be repeated.")  # fmt: skip
@click.option("--no-names", is_flag=True, help="Leave --accept-names out of the command for the new machine.")
@lasts_option
@owner_option
@reach_option
@member_option
@output_option("Write the token to a new file that only you can read.")
@with_settings
def invite(
    settings: CliSettings,
    mesh: str,
    as_code: bool,
    qr: bool,
    uses: int,
    expires: int,
    role: RoleName,
    prefixes: tuple[str, ...],
    exit_: bool,
    tags: tuple[str, ...],
    ephemeral: bool,
    via: tuple[str, ...],
    output: Path | None,
    lasts: int | None = None,
    owner: str | None = None,
    reach: tuple[str, ...] = (),
    no_names: bool = False,
    member: bool = False,
) -> None:
    """Create a token or short code for another machine to join.

    Run this on an admin. Anyone with the token can join, so keep it secret.

    On the new machine, run `smeg-cli up CODE` or `smeg-cli up TOKEN_FILE`.

    `smeg-cli list-tokens` lists the tokens, and `smeg-cli cancel-token ID` cancels one.
    """
    if as_code and any(map(_is_given, ("uses", "expires", "output"))):
        message = "a code works once and for ten minutes, so --code excludes --uses, --expires and --output"
        raise click.UsageError(message)
    if qr and not as_code:
        raise click.UsageError("--qr needs --code: a token is too long for a readable QR code")

    admission = AdmissionArguments(mesh=mesh, prefixes=list(prefixes), exit=exit_, tags=list(tags), owner=owner)
    if _is_given("role"):  # A guest's default is another.
        admission["role"] = role
    if ephemeral:
        admission["ephemeral"] = True
    if member:
        admission["member"] = True
    set_lasts(admission, lasts)
    if via:
        admission["via"] = list(via)
    if reach:
        admission["reach"] = list(reach)
    else:  # --reach is refused if a member would lose its tunnels.
        warn_of_tunnels_lost_to_guest(settings, mesh, tags)
    for warning in check_newcomer(settings.ask, admission)["warnings"]:
        report_with_hint("warning", warning)

    prints_domains = not no_names and settings.machine_format is None
    request: InviteRequest = {**admission, "uses": uses, "expires": min(expires, admission.get("lasts", expires))}
    if output is not None:
        _write_token(settings, request, output, prints_domains)
    elif as_code:
        _print_code(settings, admission, qr, prints_domains)
    else:
        _print_token(settings, request, prints_domains)


def _is_given(option: str) -> bool:
    return click.get_current_context().get_parameter_source(option) is not ParameterSource.DEFAULT


def _print_token(settings: CliSettings, request: InviteRequest, prints_domains: bool) -> None:
    domains = domains_for_newcomers(settings.ask, request["mesh"]) if prints_domains else []
    created = create_token(settings.ask, request)
    with handing_over(settings.ask, request, created):
        settings.show({"token": created["token"], "changed": True}, lambda _: click.echo(created["token"]))
    _explain_access(settings, request, created)
    if settings.machine_format is None:
        _explain_token(request["mesh"], created["id"], request["uses"], request["expires"])
        command = up_command("FILE", () if created["guest"] else domains)
        report("next", f"save the token in a file on the new machine, and run `{command}` there")
        report("hint", "`smeg-cli invite --code` prints a short code that you can type instead")


def _write_token(settings: CliSettings, request: InviteRequest, path: Path, prints_domains: bool) -> None:
    # The file comes first, so that an unwritable path fails before the daemon changes anything.
    with new_file(path, PRIVATE) as write:
        domains = domains_for_newcomers(settings.ask, request["mesh"]) if prints_domains else []
        created = create_token(settings.ask, request)
        with handing_over(settings.ask, request, created):
            write(f"{created['token']}\n")
    show_done(settings, {"file": str(path), "changed": True}, f"the token is in {path}; delete the file after use")
    _explain_access(settings, request, created)
    if settings.machine_format is None:
        _explain_token(request["mesh"], created["id"], request["uses"], request["expires"])
        command = up_command(shlex.quote(path.name), () if created["guest"] else domains)
        report("next", f"copy the file to the new machine, and run `{command}` there")


def _explain_token(mesh: str, token_id: str, uses: int, expires: int) -> None:
    machines = "1 machine" if uses == 1 else f"{uses} machines"
    report("note", f"keep the token secret: {machines} can join with it, and it expires in {duration_text(expires)}")
    command = shlex.join(["smeg-cli", "cancel-token", mesh, token_id])
    report("note", f"its ID is {token_id}; to cancel it, run `{command}`")


def _explain_access(settings: CliSettings, admission: AdmissionArguments, created: NewToken) -> None:
    if "ends" in created and settings.machine_format is None:
        report(
            "note",
            f"the access ends on {local_time(created['ends'])}; `smeg-cli grant NODE --lasts DURATION` extends it",
        )
    if "reach" in admission and settings.machine_format is None:
        report_reach(admission["owner"], admission["reach"])
    for warning in (*created["warnings"], *default_role_warnings(admission, created)):
        report_with_hint("warning", warning)


def _print_code(settings: CliSettings, admission: AdmissionArguments, qr: bool, prints_domains: bool) -> None:
    domains = domains_for_newcomers(settings.ask, admission["mesh"]) if prints_domains else []
    code, created, note = new_join_code(settings.ask, admission, settings.socket)
    with handing_over(settings.ask, admission, created):
        settings.show({"code": str(code), "seconds": CODE_SECONDS, "changed": True}, lambda _: click.echo(str(code)))
    _explain_access(settings, admission, created)
    if settings.machine_format is None:
        if qr:
            print_qr_code(str(code))
        command = with_sudo(up_command(str(code), () if created["guest"] else domains))
        report("next", f"on the other machine: {command}")
        report("hint", "the code works once, for ten minutes, while this machine is running")
        if note:
            report("hint", note)
