"""Implements the commands of `smeg-sso`. They import the rest late, because its packages are optional."""

import sys
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import click

from smeg import __version__
from smeg.cli.parameters import only_mesh
from smeg.cli.program import FAILED, UNHEALTHY, report, report_with_hint
from smeg.cli.settings import CliSettings
from smeg.client.sign_on_client import service_url
from smeg.commands.meshes import CONVERGE
from smeg.commands.values import problem_row
from smeg.edges.system.standard_streams import Program
from smeg.errors import Problem, SmegError
from smeg.sso.settings import Folders, Settings, load_settings

PROXY_PORT = 51890
_FOLDER = click.Path(file_okay=False, path_type=Path)
_PEM = click.Path(exists=True, dir_okay=False, path_type=Path)


class _Program(click.Group, Program):
    def invoke(self, ctx: click.Context) -> Any:
        try:
            return super().invoke(ctx)
        except ModuleNotFoundError as error:
            report("error", f"the package {error.name} is not installed")
            report("hint", f"run `{sys.executable} -m pip install '.[sso]'` in the sources of smegmesh")
        except SmegError as error:
            report_with_hint("error", problem_row(error.problem))
        sys.exit(FAILED)


@click.group(cls=_Program, context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--config-dir", type=_FOLDER, default=Folders().config, show_default=True, help="For the policy.")
@click.option("--state-dir", type=_FOLDER, default=Folders().state, show_default=True, help="For refresh tokens.")
@click.version_option(__version__, prog_name="smeg-sso")
@click.pass_context
def main(context: click.Context, config_dir: Path, state_dir: Path) -> None:
    """Let people join a mesh with single sign-on (OpenID Connect). Run this on an admin.

    `smeg-cli manual sso` is the guide.
    """
    context.obj = Folders(config_dir, state_dir)


@main.command()
@click.argument("url")
@click.option("--issuer", required=True, metavar="URL", help="The provider's issuer.")
@click.option("--client-id", required=True, metavar="ID", help="The client that you have registered there.")
@click.option("--secret-file", required=True, metavar="FILE", help="Its secret; - is standard input.")
@click.option("--scope", default="", help="The scopes to request. Default: those needed that the provider lists.")
@click.option("--certificate", type=_PEM, help="Serve HTTPS with this PEM file, instead of using a reverse proxy.")
@click.option("--key", type=_PEM, help="The private key of that certificate.")
@click.option(
    "--port", type=click.IntRange(1, 65535), help=f"Default: {PROXY_PORT}, or with --certificate that of URL."
)
@click.option("--mesh", metavar="MESH", help="The mesh to join, if there are several.")
@click.option("--socket", type=click.Path(path_type=Path), help="The control socket of smeg-node.")
@click.pass_obj
def setup(
    folders: Folders,
    url: str,
    issuer: str,
    client_id: str,
    secret_file: str,
    scope: str,
    certificate: Path | None,
    key: Path | None,
    port: int | None,
    mesh: str | None,
    socket: Path | None,
) -> None:
    """Check the provider, and start the service for URL, such as https://vpn.example.com.

    Run it again to change an option or the secret. The policy and the sign-ins stay.
    """
    from smeg.sso.setup import find_problems, find_warnings, install, read_secret

    if (certificate is None) != (key is None):
        raise click.UsageError("give both --certificate and --key, or neither")

    cli = CliSettings(socket)
    url = service_url(url)
    # Only the mesh's id is needed from this response. `mesh` may be its name.
    convergence = cli.ask(CONVERGE({"mesh": mesh or only_mesh(cli)}))
    mesh_id = convergence["mesh"]["id"]
    settings = Settings(
        url=url,
        mesh=mesh_id,
        socket=str(cli.control_socket.absolute()),
        issuer=issuer.strip(),
        client_id=client_id.strip(),
        client_secret=read_secret(secret_file),
        port=port or _default_port(url, certificate),
        scope=scope,
        certificate=str(certificate.absolute()) if certificate else None,
        key=str(key.absolute()) if key else None,
    )
    click.echo(f"Redirect URI: {settings.redirect_uri}")
    _exit_on("error", list(find_problems(cli.ask, settings)), FAILED)

    if install(cli, settings, folders):
        report("done", "smeg-sso is running, and will start at boot")
    else:
        report("next", "start `smeg-sso serve` with the same folders, as a user who may use the control socket")
    report("next", "allow the redirect URI for this client at the provider")
    if certificate is None:
        report("next", f"let a reverse proxy forward {url} to 127.0.0.1:{settings.port}")
    for warning in find_warnings(cli.ask, settings, folders):
        report("warning", warning)


def _default_port(url: str, certificate: Path | None) -> int:
    if certificate is None:  # A reverse proxy serves the URL.
        return PROXY_PORT
    return urlsplit(url).port or 443


@main.command()
@click.pass_obj
def serve(folders: Folders) -> None:
    """Run the service until it gets SIGTERM."""
    from smeg.sso import service

    service.serve(folders)


@main.command()
@click.pass_obj
def status(folders: Folders) -> None:
    """Test the service, the provider and the policy, and list the people who have signed in.

    The exit status is 3 if there is a problem, such as a person with access whom nobody checks.
    """
    from smeg.sso.status import show_status

    settings = load_settings(folders.settings)
    problems = show_status(CliSettings(Path(settings.socket)).ask, settings, folders)
    _exit_on("problem", problems, UNHEALTHY)
    report("done", f"{settings.url} and the provider answer")


def _exit_on(label: str, problems: list[Problem], exit_status: int) -> None:
    for problem in dict.fromkeys(problems):
        report_with_hint(label, problem_row(problem))
    if problems:
        sys.exit(exit_status)
