"""Assembles the service, and runs its HTTP server and its checks."""

import logging
import socket
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from smeg.api.daemon import Daemon
from smeg.api.serving import Server, make_server
from smeg.client.codes.code_server import listen_on_all_addresses
from smeg.errors import LocalError
from smeg.sso.accounts import Accounts
from smeg.sso.app import make_app
from smeg.sso.checks import Checks
from smeg.sso.leases import Leases
from smeg.sso.people import People
from smeg.sso.policy import read_policy
from smeg.sso.provider import Provider
from smeg.sso.settings import Folders, Settings, load_settings

DAEMON_TIMEOUT = 60.0


def open_accounts(settings: Settings, folders: Folders, wall: Callable[[], float] = time.time) -> Accounts:
    leases = Leases(Daemon(Path(settings.socket), DAEMON_TIMEOUT).ask, settings.mesh, wall)
    people = People(folders.people)
    policy = partial(read_policy, folders.policy)
    return Accounts(Provider(settings), people, leases, policy, wall)


def http_server(settings: Settings, accounts: Accounts) -> Server:
    server = make_server(make_app(settings, accounts), settings.certificate, settings.key)
    try:
        server.config.load()
    except OSError as error:
        message = f"cannot use the certificate {settings.certificate} with the key {settings.key}: {error}"
        raise LocalError("bad-certificate", message, "give PEM files that the user smeg-sso can read") from error
    return server


def serve(folders: Folders) -> None:
    """Serve until SIGTERM. The provider and the daemon need not be up. Raises `LocalError`."""
    logging.basicConfig(level=logging.INFO, format="%(levelname)s: %(message)s")
    settings = load_settings(folders.settings)
    with _listen(settings) as listening:
        accounts = open_accounts(settings, folders)
        server = http_server(settings, accounts)
        server.background = Checks(accounts, folders.state).repeat
        server.run([listening])


def _listen(settings: Settings) -> socket.socket:
    try:
        if settings.certificate is None:
            return socket.create_server(("127.0.0.1", settings.port))
        return listen_on_all_addresses(settings.port)
    except OSError as error:
        message = f"cannot listen on TCP port {settings.port}: {error.strerror}"
        raise LocalError("cannot-listen", message, "choose another with `smeg-sso setup --port`") from error
