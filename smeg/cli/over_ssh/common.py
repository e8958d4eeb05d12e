"""Provides the options, the sudo password prompt and the progress output that `smeg-cli add` and `upgrade` share."""

import getpass
import os
from threading import Lock

import click

from smeg.cli.parameters import FILE, MESH
from smeg.cli.program import report, report_error
from smeg.cli.settings import CliSettings
from smeg.client.remote.own_node import LocalNode
from smeg.client.ssh.destinations import MAX_PORT
from smeg.client.ssh.settings import Setting, key_file
from smeg.errors import Problem
from smeg.util.replacing import replace

_DAEMON_TIMEOUT_SECONDS = 30.0
_print_lock = Lock()

mesh_option = click.option("--mesh", type=MESH, metavar="MESH", help="The mesh, if this node is in several.")
package_option = click.option(
    "--package", "packages", type=FILE, metavar="FILE", multiple=True,
    help="A tar file from `make release`, to send instead of this machine's installation. Repeat the option for each "
        "CPU architecture.",
)  # fmt: skip
port_option = click.option(
    "-p", "--port", type=click.IntRange(1, MAX_PORT), metavar="PORT",
    help="The port of sshd, for the machines that you name without :PORT.",
)  # fmt: skip


def _key_settings(context: click.Context, parameter: click.Parameter, files: tuple[str, ...]) -> list[Setting]:
    if not all(file.isprintable() for file in files):
        raise click.BadParameter("the name of the file has a control character")
    # The path is saved for `upgrade`, which may run in another working directory.
    return [key_file(os.path.abspath(file)) for file in files]


identity_option = click.option(
    "-i", "--identity", "keys", type=click.Path(exists=True, dir_okay=False, readable=False), metavar="FILE",
    multiple=True, callback=_key_settings, help="A private key for ssh; can be repeated.",
)  # fmt: skip


def own_node(settings: CliSettings) -> LocalNode:
    return LocalNode(settings.control_socket, settings.timeout_or(_DAEMON_TIMEOUT_SECONDS))


def has_terminal() -> bool:
    try:
        os.close(os.open("/dev/tty", os.O_RDWR | os.O_NOCTTY))
    except OSError:
        return False
    return True


def ask_password(destination: str) -> str | None:
    """None if there is no terminal, because getpass would then read standard input."""
    return getpass.getpass(f"Password for sudo on {destination}: ") if has_terminal() else None


def report_progress(machine: str, text: str, label: str = "step") -> None:
    with _print_lock:
        report(label, f"{machine}: {text}")


def report_failure(machine: str, problem: Problem) -> None:
    with _print_lock:
        report_error(replace(problem, message=f"{machine}: {problem.message}"))
