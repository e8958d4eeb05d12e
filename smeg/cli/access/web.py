"""Implements `smeg-cli web`, which creates one-time login links for the web UI, and manages the resulting browser
sessions (sign-ins). Its requests go to smeg-api over HTTP, and not to the daemon."""

import os
import sys
from collections.abc import Callable
from typing import Any
from urllib.parse import quote, urlsplit

import click

from smeg.cli.daemon.service_start import serve_api
from smeg.cli.output import local_time, show_table
from smeg.cli.parameters import FILE, MESH, only_mesh
from smeg.cli.program import report, show_done, with_settings
from smeg.cli.qr import print_qr_code
from smeg.cli.settings import CliSettings
from smeg.client.api_client import ApiClient
from smeg.client.overlay import require_kernel
from smeg.commands.meshes import CONVERGE
from smeg.commands.web import API_PORT, EndedSignIns, RemovedSignIns, SignInRow, WebLink, WebState
from smeg.edges.disk.volumes import state_folder
from smeg.edges.system.argument_types import BoundedInt
from smeg.edges.system.service import API_TOKEN_FILE, api_service
from smeg.errors import LocalError
from smeg.util.default_paths import default_folders
from smeg.util.notation import first_few

_TIMEOUT_SECONDS = 30.0
_META_KEY = "smeg.web"
"""The key in click's `Context.meta` for `--port` and `--token-file`, which may come before or after a subcommand."""


def _store_option(context: click.Context, parameter: click.Parameter, value: object) -> None:
    if value is not None:
        context.meta.setdefault(_META_KEY, {})[parameter.name] = value


def _api_options[F: Callable[..., Any]](command: F) -> F:
    port = click.option("--port", type=BoundedInt(1, 65535), expose_value=False, callback=_store_option,
                        help="The port of smeg-api, if you run smeg-api yourself.")  # fmt: skip
    token_file = click.option("--token-file", type=FILE, metavar="FILE", expose_value=False, callback=_store_option,
                              help="The file with the API token, if you run smeg-api yourself.")  # fmt: skip
    return port(token_file(command))


def _explicit_api_options() -> dict[str, Any]:
    return dict(click.get_current_context().meta.get(_META_KEY, {}))


def _api(settings: CliSettings) -> ApiClient:
    state_dir, _ = default_folders(os.geteuid() == 0, os.environ)
    default_file = state_folder(state_dir) / "api.token"
    if api_service():
        default_file = API_TOKEN_FILE

    options = _explicit_api_options()
    file = options.get("token_file", default_file)
    port = options.get("port", API_PORT)
    return ApiClient(port, file, settings.timeout_or(_TIMEOUT_SECONDS))


@click.group(invoke_without_command=True, subcommand_metavar="[COMMAND]")
@click.option("--mesh", type=MESH, metavar="MESH", help="The mesh for the web UI, if there are several.")
@_api_options
@with_settings
def web(settings: CliSettings, mesh: str | None) -> None:
    """Print a link that opens the web UI on any member or device.

    This starts smeg-api, which from now on also listens at this machine's address in the mesh. The link works once
    within ten minutes, and signs in one browser for 30 days.
    """
    if (subcommand := click.get_current_context().invoked_subcommand) is not None:
        if mesh is not None:
            raise click.UsageError(f"`web {subcommand}` applies to all meshes, and takes no --mesh")
        return

    if mesh is None:
        mesh = _only_mesh(settings)
    # `converge` is a cheap way to resolve the mesh id. Do that first, so that no service is started for an unknown
    # mesh, or on a machine that is down.
    mesh = settings.ask(CONVERGE({"mesh": mesh}))["mesh"]["id"]
    require_kernel(settings.ask, "serving the web UI to other members")

    has_systemd = api_service() is not None
    if has_systemd and not _explicit_api_options():
        serve_api(settings)
    try:
        link: WebLink = _api(settings).request("POST", f"/meshes/{mesh}/web-links")
    except LocalError as error:
        if has_systemd or error.problem.code != "api-not-running":
            raise
        hint = "this machine does not use systemd, so start `smeg-api` yourself, and run this again"
        raise LocalError(error.problem.code, error.problem.message, hint) from None
    settings.show(link, _show_link)


def _only_mesh(settings: CliSettings) -> str:
    try:
        return only_mesh(settings)
    except click.UsageError as error:
        raise click.UsageError(f"{error.message} with --mesh") from None


def _show_link(response: WebLink) -> None:
    """Print the link and its risks. A device's tunnel ends at its peer, or at its spare peer."""
    if sys.stdout.isatty():
        print_qr_code(response["link"])
    click.echo(response["link"])
    mesh = response["mesh"]["name"]
    port = urlsplit(response["link"]).port or 80
    minutes = response["seconds"] // 60
    report("done", f"open this link on a member or device of {mesh}; it works once, for {minutes} min")
    risk = "a device's peer or spare peer can hijack that device's session"
    report("note", f"the web UI is plain HTTP inside the tunnels, so {risk}")
    if blocked := response["closed_for"]:
        report("warning", f"the access rules block port {port} of this machine for {first_few(blocked)}")
        report("hint", "allow the port with `smeg-cli rules edit`")
    if unchecked := response["unchecked"]:
        report("note", f"the access rules may block port {port} for {unchecked} machines that were not checked")


@web.command("list")
@_api_options
@with_settings
def list_sign_ins(settings: CliSettings) -> None:
    """List the browsers that have signed in with a link."""
    settings.show(_api(settings).request("GET", "/web"), _show_state)


def _show_state(state: WebState) -> None:
    if rows := state["sign_ins"]:
        cells = [(r["id"], r["name"], r["address"], local_time(r["created"]), local_time(r["expires"])) for r in rows]
        show_table(("ID", "NAME", "ADDRESS", "SIGNED IN", "EXPIRES"), cells, optional=("ADDRESS",))
    else:
        report("note", "no browser is signed in; `smeg-cli web` prints a link")
    urls = " and ".join(state["pages"])
    report("note", f"the web UI is served at {urls}" if urls else "the web UI is not served in any mesh")


@web.command()
@click.argument("name")
@_api_options
@with_settings
def remove(settings: CliSettings, name: str) -> None:
    """Sign out the browsers of the member or device NAME.

    NAME can also be the id of one sign-in, as `web list` shows it.
    """
    response: RemovedSignIns = _api(settings).request("DELETE", f"/web/sign-ins/{quote(name, safe='')}")
    show_done(settings, response, f"signed out: {_names(response['ended'])}")
    if unchecked := response["unchecked"]:
        names = _names(unchecked)
        report("warning", f"smeg-node did not say whether these sign-ins belong to the same machine: {names}")
        report("hint", "see `smeg-cli web list`, and remove them by their ids")


@web.command()
@_api_options
@with_settings
def off(settings: CliSettings) -> None:
    """Stop serving the web UI in meshes, and revoke all links and sign-ins.

    The web UI stays at localhost, and the API token keeps working.
    """
    response: EndedSignIns = _api(settings).request("DELETE", "/web")
    signed_out = f"; signed out: {_names(response['ended'])}" if response["ended"] else ""
    show_done(settings, response, f"the web UI is not served in any mesh{signed_out}")


def _names(rows: list[SignInRow]) -> str:
    return first_few(f"{row['name']} ({row['id']})" for row in rows)
