"""Starts `smeg-api`: parses its options, loads the API token, and runs the HTTP server."""

import os
import sys
import time
from contextlib import suppress
from ipaddress import IPv4Address, ip_address
from pathlib import Path

import click

from smeg import __version__
from smeg.commands.web import API_PORT
from smeg.config.values import private_address
from smeg.documents.keys import Secret
from smeg.edges.control import default_socket
from smeg.edges.disk.state_files import API_TOKEN
from smeg.edges.disk.volumes import state_folder
from smeg.edges.system.argument_types import BoundedInt, seconds
from smeg.edges.system.daemon_user import as_owner
from smeg.edges.system.interfaces import ipv4_addresses, ipv6_addresses
from smeg.edges.system.standard_streams import Program
from smeg.errors import LocalError, Problem, SmegError
from smeg.util.default_paths import default_folders


@click.command(cls=Program, context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--socket", type=click.Path(path_type=Path), metavar="PATH", help="The control socket of smeg-node.")
@click.option("--listen", "address", default="127.0.0.1", show_default=True, metavar="ADDRESS",
              help="The address to serve on: a loopback address, or one of this node in a mesh.")  # fmt: skip
@click.option("--port", type=BoundedInt(0, 65535), default=API_PORT, show_default=True, help="0 means any free port.")
@click.option("--token-file", type=click.Path(path_type=Path), metavar="FILE",
              help="The file with the token for clients. It is created if it does not exist.")  # fmt: skip
@click.option("--host-name", "names", multiple=True, metavar="NAME[:PORT]",
              help="Another name that clients use for this service, such as a proxy's; can be repeated.")  # fmt: skip
@click.option("--timeout", type=seconds, default="10", show_default=True, metavar="TIME",
              help="How long to wait for an answer from smeg-node.")  # fmt: skip
@click.version_option(__version__, prog_name="smeg-api")
def main(
    socket: Path | None, address: str, port: int, token_file: Path | None, names: tuple[str, ...], timeout: float
) -> None:
    """Serve the web UI and the REST API for smeg-node.

    Run it as the same user as smeg-node, or as a member of the controlGroup in its configuration. It needs no other
    privileges, and runs until it gets SIGTERM. `smeg-cli web` runs it as a service, and opens the UI to a mesh.
    """
    try:
        # These need the optional dependencies of the API, which may not be installed.
        from smeg.api.app import make_app
        from smeg.api.daemon import Daemon
        from smeg.api.guard import AccessPolicy, Guard
        from smeg.api.mesh_access import MeshAccess
        from smeg.api.mesh_listeners import MeshListeners
        from smeg.api.serving import listen, make_server
        from smeg.api.sign_ins import SignIns
        from smeg.api.token_file import read_or_create_token
    except ModuleNotFoundError as error:
        _report("error", f"the package {error.name} is not installed")
        _report("hint", f"run `{sys.executable} -m pip install fastapi uvicorn`")
        sys.exit(1)

    try:
        host = _listen_address(address)
        file = token_file or _default_token_file()
        # Root reads the file in a child process that runs as the daemon's user, and that can send back only bytes.
        token = Secret(as_owner(file, lambda: read_or_create_token(file).reveal(), result=bytes))
        sign_ins = SignIns(file.with_name(f"{file.name}.sign-ins"), token, time.time)
        try:
            sign_ins.load()
        except LocalError as error:
            _warn(error.problem)

        with listen(host, port) as listening:
            _report("warning", _listen_warning(host))
            bound_port = int(listening.getsockname()[1])
            policy = AccessPolicy(allowed_hosts(host, bound_port, names), token, loopback_names(host))
            daemon = Daemon(socket or default_socket(), timeout)
            access = MeshAccess(daemon, sign_ins, MeshListeners(bound_port), _warn)
            server = make_server(Guard(make_app(daemon, access), policy, access))
            access.attach(server)

            url_host = f"[{host}]" if ":" in host else host
            _report("serving", f"http://{url_host}:{bound_port}/ with the token in {file}")
            server.run([listening])
    except SmegError as error:
        _report("error", error.problem.message)
        _report("hint", error.problem.hint)
        sys.exit(1)


def _default_token_file() -> Path:
    state_dir, _runtime_dir = default_folders(os.geteuid() == 0, os.environ)
    return state_folder(state_dir) / API_TOKEN.name


def _report(label: str, text: str) -> None:
    if text:
        click.echo(f"{label}: {text}", err=True)


def _warn(problem: Problem) -> None:
    _report("warning", problem.message)


def allowed_hosts(address: str, port: int, names: tuple[str, ...]) -> frozenset[str]:
    """The allowed values of the `Host` header, in addition to `loopback_names` with any port."""
    own = f"[{address}]" if ":" in address else address
    hosts = {f"{host}:{port}" for host in (*loopback_names(address), own)}
    if port == 80:  # Clients leave out HTTP's default port.
        hosts |= {host.rpartition(":")[0] for host in hosts}
    return frozenset({*hosts, *(name.lower() for name in names)})


def loopback_names(address: str) -> frozenset[str]:
    return frozenset(("localhost", "127.0.0.1", "[::1]") if ip_address(address).is_loopback else ())


def _is_in_mesh(address: str) -> bool:
    own = ipv6_addresses() if ":" in address else ipv4_addresses()
    return any(each.in_mesh and each.address == ip_address(address) for each in own)


def _listen_warning(address: str) -> str:
    """A warning about listening at this address; empty if there is no risk."""
    if ip_address(address).is_loopback:
        return ""
    if not _is_in_mesh(address):
        return f"{address} is in no mesh of this machine, so the API token may cross a network unencrypted"
    if ip_address(address).version == 4:
        return f"another member can take the address {address}, and would then get the API token; IPv6 is safer"
    return ""


def _listen_address(text: str) -> str:
    """Parse `--listen`. Public addresses are refused, because the token would travel unencrypted."""
    with suppress(ValueError):
        ipv4 = str(IPv4Address(text.strip()))
        if _is_in_mesh(ipv4):
            return ipv4
    try:
        return str(private_address(text))
    except ValueError:
        message = f"will not listen on {text[:60]!r}: the token would be sent unencrypted"
        hint = "use a loopback address, an address of this node in a mesh, or a TLS proxy and --host-name"
        raise LocalError("bad-address", message, hint) from None


if __name__ == "__main__":
    main()
