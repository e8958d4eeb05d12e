"""Implements the options of `smeg-cli up` for userspace networking, and `smeg-cli nc`."""

import os
import socket
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from threading import Event, Thread

import click

from smeg.cli.program import report, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.configuring import default_config, default_config_file, load_config
from smeg.client.overlay import Overlay
from smeg.config.userspace import check_userspace
from smeg.config.userspace_ports import local_forward, published_port
from smeg.documents.endpoints import Endpoint
from smeg.edges.netstack.building import build_if_missing
from smeg.edges.netstack.streams import receive
from smeg.edges.system.argument_types import BoundedInt, parse_argument
from smeg.errors import LocalError
from smeg.util.replacing import replace

_CONNECT_SECONDS = 30.0


def userspace_values(switch_on: bool, publish: Sequence[str], forward: Sequence[str]) -> dict[str, object]:
    """The configuration for these options. Raises `LocalError`."""
    config = load_config(None) if os.path.exists(default_config_file(own_only=True)) else default_config()
    values: dict[str, object] = {}
    if publish:
        ports = tuple(parse_argument(published_port, text) for text in publish if text != "none")
        config = replace(config, publish=ports)
        values["publish"] = config.publish
    if forward:
        forwards = tuple(parse_argument(local_forward, text) for text in forward if text != "none")
        config = replace(config, local_forward=forwards)
        values["localForward"] = config.local_forward
    if switch_on and config.backend != "netstack":
        build_if_missing(partial(report, "waiting"))
        config = replace(config, backend="netstack", socks_port=_free_port(config.socks_port))
        values |= {"backend": config.backend, "socksPort": config.socks_port}
        if os.geteuid() == 0:  # Root's daemon may run as another user.
            values["socksUsers"] = list(dict.fromkeys((0, *config.socks_users)))

    check_userspace(config)
    if publish and config.publish:
        report("warning", "a published service sees every caller as localhost, so it must not trust that address")
    return values


def _free_port(preferred: int) -> int:
    with suppress(OSError), socket.create_server(("127.0.0.1", preferred)):
        return preferred
    with socket.create_server(("127.0.0.1", 0)) as any_port:
        return int(any_port.getsockname()[1])


@click.command()
@click.argument("host")
@click.argument("port", type=BoundedInt(1, 65535))
@with_settings
def nc(settings: CliSettings, host: str, port: int) -> None:
    """Connect standard input and output to a TCP port.

    With userspace networking, this lets ssh reach members: ssh -o ProxyCommand='smeg-cli nc %h %p' HOST
    """
    to = Endpoint(host.strip("[]"), port)
    try:
        with Overlay(settings.ask).connect(to, settings.timeout_or(_CONNECT_SECONDS)) as connection:
            connection.settimeout(None)
            _copy_standard_streams(connection)
    except (OSError, UnicodeError) as error:
        reason = getattr(error, "strerror", None) or error
        message = f"the connection to {to} has failed: {reason}"
        hint = f"`smeg-cli why {to.host} --port {port}` shows the path and the rules"
        raise LocalError("not-reached", message, hint) from error


def _copy_standard_streams(connection: socket.socket) -> None:
    half_closed = Event()

    def send_input() -> None:
        with suppress(OSError):  # The receiving side reports it.
            while data := os.read(0, 65536):
                connection.sendall(data)
            half_closed.set()
            connection.shutdown(socket.SHUT_WR)

    Thread(target=send_input, daemon=True).start()
    while data := receive(connection, half_closed):
        try:
            click.echo(data, nl=False)
        except BrokenPipeError:
            return  # The reader of the output has finished.
