"""`smeg-cli invite`: creates a token, or a short code that is exchanged for one. Also reads both on the invited
machine."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from click.core import ParameterSource

from smeg.cli.files import PRIVATE, new_file
from smeg.cli.parameters import Whole, duration, mesh_argument, name, one_of, output_option, prefix
from smeg.cli.program import Ask, report, shared_options
from smeg.cli.qr import qr_code
from smeg.cli.settings import CliSettings, default_socket
from smeg.cli.tables import rows_of
from smeg.cli.tokens import read_token
from smeg.errors import LocalError, RemoteError
from smeg.requests import TOKEN_HOURS

if TYPE_CHECKING:
    from smeg.local.codes import Code

JOIN_TIMEOUT = 60.0
"""seconds. The daemon gives up earlier, and reports the reason."""
CODE_SECONDS = 600
"""seconds for which a code is valid."""
_CODE_TOKEN_SECONDS = 3600
"""seconds for which the token behind a code is valid. This is longer, because the clocks of two machines may differ by
minutes."""
_CODE_EXCLUDES = "a code works once and for ten minutes, so --code excludes --uses, --expires and --output"


@click.command()
@mesh_argument
@click.option(
    "--code", "as_code", is_flag=True, help="Create a short code that is easy to type. It works once, for ten minutes."
)
@click.option("--qr", is_flag=True, help="Show the short code as a QR code, too.")
@click.option("--uses", type=Whole(1), default=1, show_default=True, help="How many nodes can join with the token.")
@click.option(
    "--expires",
    type=duration,
    default=f"{TOKEN_HOURS}h",
    show_default=True,
    help="How long the token works, such as 10m or 7d.",
)
@click.option("--role", type=one_of(["peer", "client"]), default="peer", show_default=True,
              help="With client, the new node can only be a client.")  # fmt: skip
@click.option(
    "--prefix", "prefixes", type=prefix, multiple=True, help="A route that the new node may advertise; can be repeated."
)
@click.option("--exit", "exit_", is_flag=True, help="Let the new node be an exit to the internet.")
@click.option("--tag", "tags", type=name, multiple=True, help="A tag for the new node, which rules can name.")
@output_option("Write the token to a new file that only you can read.")
@shared_options
@click.pass_context
def invite(
    context: click.Context,
    mesh: str,
    as_code: bool,
    qr: bool,
    uses: int,
    expires: int,
    role: str,
    prefixes: tuple[str, ...],
    exit_: bool,
    tags: tuple[str, ...],
    output: Path | None,
) -> None:
    """Create a token or short code for another node to join.

    On the other machine, run `smeg-cli up CODE` or `smeg-cli up FILE`. Anyone with the token can join, so keep it
    secret.
    """
    settings = context.ensure_object(CliSettings)
    rights = {"role": role, "prefixes": list(prefixes), "exit": exit_, **({"tags": list(tags)} if tags else {})}
    if as_code:
        given = (context.get_parameter_source(name) for name in ("uses", "expires", "output"))
        if any(source is not ParameterSource.DEFAULT for source in given):
            raise click.UsageError(_CODE_EXCLUDES)
        _show_code(settings, mesh, rights, qr)
        return
    if qr:
        raise click.UsageError("--qr needs --code: a token is too long for a readable QR code")
    arguments = {"mesh": mesh, "uses": uses, "expires": expires, **rights}
    if output is None:
        token = _new_token(settings.ask, arguments)
        settings.show({"token": token}, lambda _: click.echo(token))
        return
    with new_file(output, PRIVATE) as write:
        write(f"{_new_token(settings.ask, arguments)}\n")
    message = f"the token is in {output}; delete the file after use"
    settings.show({"file": str(output)}, lambda _: report("done", message))


def _new_token(ask: Ask, arguments: Mapping[str, Any]) -> str:
    match ask("invite", arguments):
        case {"token": str(token)} if token.isascii() and token.isprintable():
            return token
    raise RemoteError("bad-reply", "smeg-node sent no token", "use the same release of smeg-cli and smeg-node")


def _show_code(settings: CliSettings, mesh: str, rights: Mapping[str, Any], qr: bool) -> None:
    draw = qr_code() if qr else None
    code = new_code(settings.ask, mesh, rights, settings.socket)
    settings.show({"code": str(code), "seconds": CODE_SECONDS}, lambda _: click.echo(str(code)))
    if settings.machine_format is None:
        if draw is not None:
            draw(str(code))
        report("next", f"on the other machine: smeg-cli up {code}")
        report("hint", "the code works once, for ten minutes, while this machine is running")
        if note := private_address_note(settings.ask, code):
            report("hint", note)


def new_code(ask: Ask, mesh: str, rights: Mapping[str, Any], control: Path | None = None) -> Code:
    """Create a code with which one node can join a mesh. `rights` are the same as in a request to invite. `control` is
    the control socket of smeg-node: everybody who may use it can create codes at the same time. Raises `LocalError`."""
    # Slow to import.
    from smeg.documents.endpoints import is_private, parse_endpoint
    from smeg.edges.serving.code_client import offer_token, open_at_router
    from smeg.edges.serving.control_group import group_of
    from smeg.local.codes import Code, easiest_endpoint, lan_endpoint

    token = _new_token(ask, {"mesh": mesh, "uses": 1, "expires": _CODE_TOKEN_SECONDS, **rights})
    rows = rows_of(ask("members", {"mesh": mesh}), "members")
    published = (str(each) for row in rows if row.get("self") is True for each in row.get("endpoints") or [])
    endpoints = list(map(parse_endpoint, published))
    endpoint = easiest_endpoint(endpoints)
    if endpoint is None:
        hint = "set publicEndpoint in the configuration, or create a token with `smeg-cli invite --output FILE`"
        raise LocalError("no-endpoint", "this node does not know an address where others can reach it", hint)
    inner = lan_endpoint(endpoints, endpoint)
    own = inner or endpoint
    number, words = offer_token(token, CODE_SECONDS, own.port, group_of(control or default_socket()))
    if is_private(own.host) and _uses_port_mapping(ask) and (outer := open_at_router(own.port)) is not None:
        return Code(number, words, outer, own)
    return Code(number, words, endpoint, inner)


def _uses_port_mapping(ask: Ask) -> bool:
    """Whether smeg-node may ask the router for ports, by its configuration. Only then does it have an actor for
    that."""
    return any(each.get("name") == "port-mapping" for each in rows_of(ask("status", {}), "actors"))


def may_belong_to_code(token: Mapping[str, Any]) -> bool:
    """Whether a row of `list-tokens` may be the token behind a short code."""
    return bool(token["uses"] == 1 and token["expires"] - token["made"] <= _CODE_TOKEN_SECONDS)


def private_address_note(ask: Ask, code: Code) -> str:
    """If the address in a code is private: how a machine in another network can use the code. Otherwise empty."""
    # Slow to import.
    from smeg.documents.endpoints import is_private

    host, port = code.endpoint.host, code.endpoint.port
    if not is_private(host):
        return ""
    gossip = (ask("status", {}).get("gossip") or {}).get("port")
    return (
        f"{host} is a private address. For a machine in another network, type after the @ the address by which `ssh` "
        f"reaches this machine from there. Any router in between has to forward TCP ports {gossip} and "
        f"{port}, and UDP port {port}"
    )


def read_invitation(source: str | None) -> str | Code:
    """The short code `source`, or else the token that `read_token` finds there. Raises the same errors as
    `read_token`."""
    if source is not None and ("@" in source or not os.path.exists(source)):
        # Slow to import.
        from smeg.local.codes import is_code, parse_code

        if is_code(source):
            return parse_code(source)
    return read_token(source)


def join_arguments(ask: Ask, invitation: str | Code) -> dict[str, str]:
    """The arguments of `join-mesh`. A short code is exchanged for its token. Raises `SmegError`."""
    if isinstance(invitation, str):
        return {"token": invitation}
    # Slow to import.
    from smeg.edges.serving.code_client import fetch_token

    # A code works only once, so check first that the daemon runs.
    ask("status", {})
    token, endpoint = fetch_token(invitation)
    return {"token": token, "given_at": str(endpoint)}


def invited_by(code: Code, members: Iterable[Mapping[str, Any]]) -> bool:
    """Whether one of these members created a code."""
    hosts = {endpoint.host for endpoint in code.dial_endpoints}
    others = [row for row in members if row.get("self") is not True]
    endpoints = (str(each) for row in others for each in (row.get("found_at"), *(row.get("endpoints") or [])))
    return any(endpoint.rpartition(":")[0].strip("[]") in hosts for endpoint in endpoints)
