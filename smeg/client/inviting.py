"""Creates join tokens, and serves short codes: one-time passwords with which a new node fetches a token."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from smeg.client.codes.code_offering import offer_token, request_port_mapping
from smeg.client.codes.short_codes import Code, easiest_endpoint, lan_endpoint
from smeg.client.guests import add_reach
from smeg.client.rules_wait import await_guests_left_out
from smeg.commands.declaration import Ask
from smeg.commands.invitations import (
    CANCEL_TOKEN,
    INVITE,
    AdmissionArguments,
    InviteRequest,
    NewToken,
    TokenRow,
)
from smeg.commands.members import MEMBERS
from smeg.commands.node import STATUS
from smeg.commands.values import ProblemRow, problem_row
from smeg.documents.endpoints import Endpoint, is_private, parse_endpoint
from smeg.edges.control import default_socket
from smeg.edges.control_socket.control_group import group_of
from smeg.errors import LocalError, RemoteError, SmegError
from smeg.wire.ports import in_words, inviter_ports

CODE_SECONDS = 600
CODE_TOKEN_SECONDS = 3600
"""The lifetime of the token that a code fetches. It is longer, to allow for clock skew."""


def create_token(ask: Ask, arguments: InviteRequest) -> NewToken:
    """A guest's token is returned only once the online members leave guests out. Raises `SmegError`."""
    created = ask(INVITE(arguments))
    if not (created["token"].isascii() and created["token"].isprintable()):
        raise RemoteError("bad-reply", "smeg-node sent a malformed token", "please report it")
    if created["guest"]:
        with cancelled_on_failure(ask, arguments["mesh"], created):
            created["warnings"] += map(problem_row, await_guests_left_out(ask, arguments["mesh"]))
    return created


@contextmanager
def handing_over(ask: Ask, admission: AdmissionArguments, created: NewToken) -> Iterator[None]:
    """Deliver a token or its code in the `with` block. Then its `reach` is added. Raises `SmegError`."""
    with cancelled_on_failure(ask, admission["mesh"], created):
        yield
        add_reach(ask, admission)


@contextmanager
def cancelled_on_failure(ask: Ask, mesh: str, created: NewToken) -> Iterator[None]:
    try:
        yield
    except BaseException as cause:
        try:
            ask(CANCEL_TOKEN({"mesh": mesh, "token": created["id"]}))
        except SmegError as error:
            message = f"{str(cause) or 'interrupted'}; and the token could not be cancelled: {error.problem.message}"
            hint = f"run `smeg-cli cancel-token {mesh} {created['id']}`"
            raise LocalError(error.problem.code, message, hint) from cause
        raise


def default_role_warnings(admission: AdmissionArguments, created: NewToken) -> Iterator[ProblemRow]:
    """Warn that a temporary member may be a peer, unless the user has chosen its role."""
    if "lasts" in admission and "role" not in admission and created["role"] == "peer":
        message = "the new machine can become a peer, which relays for others and adds devices"
        yield {"code": "default-role", "message": message, "hint": "an invitation with `--role client` rules that out"}


def create_code(ask: Ask, permissions: AdmissionArguments, control_socket: Path | None) -> tuple[Code, NewToken]:
    """Create a single-use token, and start serving it under a new short code. Raises `LocalError`.

    `permissions` go into the token. `control_socket` is the daemon's control socket: all users in the socket's Unix
    group can serve codes on the same port at the same time.
    """
    endpoints = _own_endpoints(ask, permissions["mesh"])
    advertised = easiest_endpoint(endpoints)  # The easiest to type: a DNS name, else IPv4, else IPv6.
    if advertised is None:
        hint = "set publicEndpoint in the configuration, or create a token with `smeg-cli invite --output FILE`"
        raise LocalError("no-endpoint", "this node does not know an address where others can reach it", hint)

    created = create_token(ask, {**permissions, "uses": 1, "expires": CODE_TOKEN_SECONDS})
    lan = lan_endpoint(endpoints, advertised)
    listening = lan or advertised
    group = group_of(control_socket or default_socket())
    with cancelled_on_failure(ask, permissions["mesh"], created):
        number, words = offer_token(created["token"], CODE_SECONDS, listening.port, group)

    if is_private(listening.host) and _uses_port_mapping(ask):
        mapped = request_port_mapping(listening.port)
        if mapped:
            return Code(number, words, endpoint=mapped, lan=listening), created
    return Code(number, words, endpoint=advertised, lan=lan), created


def _own_endpoints(ask: Ask, mesh: str) -> list[Endpoint]:
    own_rows = (row for row in ask(MEMBERS({"mesh": mesh}))["members"] if row["self"])
    return [parse_endpoint(str(each)) for row in own_rows for each in row["endpoints"]]


def _uses_port_mapping(ask: Ask) -> bool:
    """Whether the configuration lets smeg-node ask the router for ports. The actor `port-mapping` exists only then."""
    return any(each["name"] == "port-mapping" for each in ask(STATUS({}))["actors"])


def may_belong_to_code(token: TokenRow) -> bool:
    return bool(token["uses"] == 1 and token["expires"] - token["made"] <= CODE_TOKEN_SECONDS)


def private_address_note(ask: Ask, code: Code) -> str:
    """If the code has a private address, advice on using the code from another network. Otherwise empty."""
    host = code.endpoint.host
    port = code.endpoint.port
    if not is_private(host):
        return ""
    gossip = ask(STATUS({}))["gossip"]["port"]
    return (
        f"{host} is a private address. For a machine in another network, type after the @ the address by which `ssh` "
        f"reaches this machine from there. Any router in between has to forward {in_words(inviter_ports(gossip, port))}"
    )
