"""`smeg-cli invite`, `list-tokens` and `cancel-token`: manage the tokens and short codes with which nodes join.

The daemon signs a token. A short code stands for a token that this machine hands out once, to whoever knows the code
(`smeg/edges/serving/code_offering.py`). `joining.py` has the other machine's part.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from smeg.cli.files import PRIVATE, new_file
from smeg.cli.network_parameters import prefix, tag
from smeg.cli.parameters import Whole, duration, mesh_argument, one_of, output_option
from smeg.cli.program import Ask, report, show_done, with_settings
from smeg.cli.qr import print_qr_code
from smeg.cli.settings import CliSettings, default_socket, only_set
from smeg.cli.tables import Cell, local_time, rows_of, show_rows
from smeg.documents.endpoints import is_private, parse_endpoint
from smeg.edges.serving.code_offering import offer_token, open_at_router
from smeg.edges.serving.control_group import group_of
from smeg.errors import LocalError, RemoteError
from smeg.local.codes import Code, easiest_endpoint, lan_endpoint
from smeg.requests import TOKEN_HOURS

CODE_SECONDS = 600
"""Seconds for which a code is valid."""
_CODE_TOKEN_SECONDS = 3600
"""Seconds for which the token behind a code is valid. This is longer, because the clocks of two machines may differ by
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
              help="With client, the new node can never become a peer.")  # fmt: skip
@click.option(
    "--prefix", "prefixes", type=prefix, multiple=True, help="A route that the new node may advertise; can be repeated."
)
@click.option("--exit", "exit_", is_flag=True, help="Let the new node be an exit to the internet.")
@click.option("--tag", "tags", type=tag, multiple=True, help="A tag for the new node, which rules can name.")
@output_option("Write the token to a new file that only you can read.")
@with_settings
def invite(
    settings: CliSettings,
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
    rights = {"role": role, "prefixes": list(prefixes), "exit": exit_, **only_set(tags=tags)}
    if as_code:
        sources = (click.get_current_context().get_parameter_source(name) for name in ("uses", "expires", "output"))
        if any(source is not ParameterSource.DEFAULT for source in sources):
            raise click.UsageError(_CODE_EXCLUDES)
        _show_code(settings, mesh, rights, qr)
        return
    if qr:
        raise click.UsageError("--qr needs --code: a token is too long for a readable QR code")
    arguments = {"mesh": mesh, "uses": uses, "expires": expires, **rights}
    if output is None:
        token = new_token(settings.ask, arguments)
        settings.show({"token": token}, lambda _: click.echo(token))
        return
    with new_file(output, PRIVATE) as write:
        write(f"{new_token(settings.ask, arguments)}\n")
    message = f"the token is in {output}; delete the file after use"
    show_done(settings, {"file": str(output)}, message)


def new_token(ask: Ask, arguments: Mapping[str, Any]) -> str:
    match ask("invite", arguments):
        case {"token": str(token)} if token.isascii() and token.isprintable():
            return token
    raise RemoteError("bad-reply", "smeg-node sent no token", "use the same release of smeg-cli and smeg-node")


def _show_code(settings: CliSettings, mesh: str, rights: Mapping[str, Any], qr: bool) -> None:
    code = new_code(settings.ask, mesh, rights, settings.socket)
    settings.show({"code": str(code), "seconds": CODE_SECONDS}, lambda _: click.echo(str(code)))
    if settings.machine_format is None:
        if qr:
            print_qr_code(str(code))
        report("next", f"on the other machine: smeg-cli up {code}")
        report("hint", "the code works once, for ten minutes, while this machine is running")
        if note := private_address_note(settings.ask, code):
            report("hint", note)


def new_code(ask: Ask, mesh: str, rights: Mapping[str, Any], control: Path | None = None) -> Code:
    """Create a code with which one node can join a mesh. Raises `LocalError`.

    `rights` are those of a request to invite. `control` is the control socket of smeg-node: the members of its group
    can offer codes on the same port at the same time.
    """
    token = new_token(ask, {"mesh": mesh, "uses": 1, "expires": _CODE_TOKEN_SECONDS, **rights})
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
    """Whether the configuration lets smeg-node ask the router for ports. The actor `port-mapping` exists only then."""
    return any(each.get("name") == "port-mapping" for each in rows_of(ask("status", {}), "actors"))


def may_belong_to_code(token: Mapping[str, Any]) -> bool:
    """Whether a row of `list-tokens` may be the token behind a short code."""
    return bool(token["uses"] == 1 and token["expires"] - token["made"] <= _CODE_TOKEN_SECONDS)


def private_address_note(ask: Ask, code: Code) -> str:
    """If the address in a code is private: how a machine in another network can use the code. Otherwise empty."""
    host, port = code.endpoint.host, code.endpoint.port
    if not is_private(host):
        return ""
    gossip = (ask("status", {}).get("gossip") or {}).get("port")
    return (
        f"{host} is a private address. For a machine in another network, type after the @ the address by which `ssh` "
        f"reaches this machine from there. Any router in between has to forward TCP ports {gossip} and "
        f"{port}, and UDP port {port}"
    )


@click.command()
@mesh_argument
@click.option("--all", "everything", is_flag=True, help="Show expired, cancelled and used tokens, too.")
@with_settings
def list_tokens(settings: CliSettings, mesh: str, everything: bool) -> None:
    """List the tokens with which nodes can still join MESH.

    Run this on the admin that created them: other nodes know only the tokens that have been used. The token behind a
    short code is listed for an hour, because clocks may differ; the code itself works for ten minutes.
    """
    settings.show(tokens_of(settings.ask, mesh, everything), _show_tokens)


def tokens_of(ask: Ask, mesh: str, everything: bool) -> dict[str, Any]:
    """The daemon's answer to `list-tokens`: all tokens, or only the valid ones."""
    result = ask("list-tokens", {"mesh": mesh})
    rows = [row for row in rows_of(result, "tokens") if everything or row.get("state") == "valid"]
    return {**result, "tokens": rows}


def _show_tokens(result: Mapping[str, Any]) -> None:
    columns: dict[str, Cell] = {
        "TOKEN": "id",
        "STATE": "state",
        "EXPIRES": lambda row: local_time(row.get("expires")),
        "USED": lambda row: f"{len(row.get('used_by') or ())} of {row.get('uses')}",
        "BY": lambda row: ", ".join(row.get("used_by") or ()),
    }
    show_rows(result["tokens"], columns)
    if not result["tokens"]:
        report("note", "no valid token is known here; only the admin that created a token knows it before it is used")


@click.command()
@mesh_argument
@click.argument("token", metavar="ID")
@with_settings
def cancel_token(settings: CliSettings, mesh: str, token: str) -> None:
    """Cancel the token with this ID, as `list-tokens` shows it.

    Nobody can join with it any more. Nodes that have joined stay.
    """
    result = settings.ask("cancel-token", {"mesh": mesh, "token": token})
    show_done(settings, result, f"nobody can join {mesh} with the token {result.get('id')} any more")
