"""Adds a machine to a mesh over ssh: installs smegmesh if needed, joins it with a token, and tests the result.

The new node may be unable to dial any member, for example if the only member is a laptop behind NAT. So the token also
names a loopback port on the new node, which ssh forwards to this machine's daemon. After the join, the members know the
new node's endpoints, and dial it themselves.

Each step is idempotent, so a second run completes an interrupted one.
"""

import time
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_address
from threading import Event
from typing import Annotated, NotRequired, TypedDict

from msgspec import Meta, Struct, convert

from smeg.client.accepted_domains import domains_for_newcomers
from smeg.client.configuring import load_config
from smeg.client.granting import name_for_command, not_an_admin
from smeg.client.inviting import create_token, default_role_warnings
from smeg.client.polling import poll_for
from smeg.client.remote.daemon_reports import DaemonReport, describe_findings, unreachable_error
from smeg.client.remote.members import address_of, find_member, why_unreachable
from smeg.client.remote.new_machine import NewMachine
from smeg.client.remote.own_node import LocalNode
from smeg.client.ssh.destinations import MAX_PORT
from smeg.client.ssh.logins import read_login, save_login
from smeg.commands.admins import ADMIN_LIST
from smeg.commands.invitations import CANCEL_TOKEN, AdmissionArguments
from smeg.commands.members import MEMBERS, MemberRow
from smeg.commands.node import STATUS
from smeg.commands.values import MeshName
from smeg.documents.endpoints import Endpoint, parse_endpoint
from smeg.edges.underlay.addresses import may_be_overlay
from smeg.edges.underlay.remote_hosts import connect
from smeg.errors import LocalError, Problem, SmegError, suppress_codes
from smeg.model.settings.owners import has_owner
from smeg.problems.clock_check import utc_text
from smeg.util.dns_labels import label_or_text
from smeg.wire.ports import DEFAULT_WIREGUARD_PORT, in_words, peer_ports

TOKEN_SECONDS = 600
_UP_SECONDS = 540.0
"""On a slow machine, the start of the service alone may take 300 s."""
_FIRST_REPLY_SECONDS = 25.0
"""How long ssh stays open if the new node does not respond. Its daemon needs up to 20 s to report a dead tunnel."""
_REPLY_SECONDS = 45.0
"""How long a new member has to answer. A member that has failed to dial it tries again within 30 s."""
_STABLE_SECONDS = 10.0
"""How long a member that cannot be dialled from here has to keep responding. It may have been reachable only through
ssh's forwarded port, and the daemon needs some seconds to notice that this is gone."""
_DIAL_SECONDS = 3.0
_POLL_SECONDS = 0.5


class AddResult(TypedDict):
    name: str
    node: str
    address: str
    changed: bool
    problems: list[str]
    notes: list[str]
    ipv4: NotRequired[str | None]


class _UpOutput(Struct):
    """A part of the output of `smeg-cli up`. `already`: it was a member before. `closed`: firewall commands to run."""

    changed: bool
    at_boot: bool
    already: bool = False
    closed: tuple[str, ...] = ()
    ipv4: str | None = None
    accepted_names: tuple[str, ...] = ()
    refused_names: tuple[Problem, ...] = ()


class _GossipOutput(Struct):
    port: Annotated[int, Meta(ge=0, le=MAX_PORT)]


class _StatusOutput(DaemonReport, frozen=True, kw_only=True):
    node: str
    gossip: _GossipOutput


class _ConfigCheckOutput(Struct):
    set: dict[str, str]  # The settings that differ from the defaults.


def mesh_to_add_to(local: LocalNode, text: str) -> MeshName:
    """The mesh with this name or id. Raises `LocalError` if this node may not invite to it."""
    mesh = local.ask(MEMBERS({"mesh": text}))["mesh"]
    admins = local.ask(ADMIN_LIST({"mesh": mesh["id"]}))
    if not admins["root"] and not any(admin["self"] for admin in admins["admins"]):
        raise not_an_admin(local.ask, mesh)
    return mesh


def address_behind_nat(dialled: Endpoint | None, accepted_at: Endpoint | None) -> str | None:
    """The address that ssh has dialled, if it is the public side of a 1:1 NAT, as in a cloud. Otherwise None.

    `accepted_at` is where sshd has accepted the connection. A machine that owns the dialled address needs no
    `publicEndpoint`, and without one it can follow address changes. The address of a jump host or of a forwarded port
    does not lead to the machine's other ports.
    """
    if dialled is None or accepted_at is None:
        return None
    is_only_address_translated = dialled.port == accepted_at.port and dialled.host != accepted_at.host
    if not is_only_address_translated:
        return None
    address = ip_address(dialled.host)
    return None if address.is_loopback or address.is_link_local else dialled.host


@dataclass(frozen=True, slots=True)
class AddRequest:
    """The options that all machines of one `smeg-cli add` share. `admission` has the options of their tokens."""

    local: LocalNode
    mesh: MeshName
    admission: AdmissionArguments
    name: str | None
    ipv4_address: str | None = None

    @property
    def is_for_clients(self) -> bool:
        """Nobody dials a client, so a client needs no public address and no open ports."""
        return self.admission.get("role") == "client"


class AddJob:
    """Adds one machine over its open ssh connection, and collects notes for the user on the way."""

    def __init__(self, request: AddRequest, new_machine: NewMachine) -> None:
        self._request = request
        self._local = request.local
        self._mesh = request.mesh["id"]
        self._new_machine = new_machine
        self._machine = new_machine.machine
        self._progress = new_machine.progress
        self._interrupted = Event()
        self._notes: list[str] = []

    def interrupt(self) -> None:
        """Make `run` cancel its token and fail soon. Call this from another thread."""
        self._interrupted.set()
        self._machine.connection.interrupt()

    def run(self) -> AddResult:
        """Install, join and test. After a success the ssh connection is closed. Raises `SmegError`."""
        was_installed = self._new_machine.install()
        up = self._start_as_member() if self._is_member() else self._join()
        ipv4_changed = self._set_ipv4_address()

        has_replied = self._await_first_reply()
        remote_status = self._status()
        login = read_login(self._machine.connection)
        self._machine.connection.close()

        self._progress("testing the connection without ssh")
        member = self._await_stable_replies(remote_status, up)
        try:
            save_login(login, member["node"], address_of(self._mesh, member))
        except LocalError as error:
            self._notes.append(f"the login is not remembered for `smeg-cli upgrade`: {error}")

        # If the node only responded after its status was read, the symptoms (unreachable members) in it are stale.
        report = remote_status if has_replied else remote_status.without_symptoms()
        return AddResult(
            name=member["name"],
            node=member["node"],
            address=member["address"],
            changed=up.changed or was_installed or ipv4_changed,
            problems=describe_findings(report.problems),
            notes=[*describe_findings(report.notes), *self._notes, *self._final_notes(member, up)],
            ipv4=member.get("ipv4"),
        )

    def _is_member(self) -> bool:
        """Whether both daemons list the machine as a member."""
        status = None
        with suppress_codes("daemon-not-running", "not-ready"):
            status = self._machine.status()
        if status is None or all(mesh.id != self._mesh for mesh in status.meshes):
            return False
        return find_member(self._local, self._mesh, status.node) is not None

    def _start_as_member(self) -> _UpOutput:
        self._progress("it is a member already")
        return self._run_up(f"--mesh={self._request.mesh['name']}")

    def _join(self) -> _UpOutput:
        self._progress(f"joining {self._request.mesh['name']}")
        forwarded = self._machine.connection.forward_to(self._local_gossip_endpoint())
        via = [] if forwarded is None else [str(forwarded)]
        admission = self._request.admission
        token = create_token(self._local.ask, {**admission, "uses": 1, "expires": TOKEN_SECONDS, "via": via})
        for warning in token["warnings"]:
            self._progress(warning["message"])
        for warning in default_role_warnings(admission, token):
            self._progress(f"{warning['message']}; {warning['hint']}")

        is_token_used = False
        try:
            domains = () if token["guest"] else domains_for_newcomers(self._local.ask, self._mesh)
            options = (f"--accept-names={domain}" for domain in domains)
            up = self._run_up("-", *options, token=token["token"])  # "-" reads the token from standard input.
            is_token_used = not up.already
        except LocalError as error:
            if forwarded is None and error.problem.code == "no-answer":
                message = f"its sshd refuses to forward a port, and it reaches no member: {error.problem.message}"
                alternative = "or first add a server that allows it"
                hint = f"allow forwarding there (AllowTcpForwarding in sshd_config), {alternative}"
                raise LocalError("no-forwarding", message, hint) from None
            raise
        finally:
            if not is_token_used:
                self._cancel_token(token["id"])
        if up.accepted_names:
            self._notes.append(f"it accepts the mesh's names in {', '.join(up.accepted_names)}")
        self._notes += [problem.message for problem in up.refused_names]
        return up

    def _cancel_token(self, token: str) -> None:
        try:
            cancelled = self._local.ask(CANCEL_TOKEN({"mesh": self._mesh, "token": token}))
        except SmegError as error:
            hint = f"run `smeg-cli cancel-token {self._mesh} {token}`"
            self._progress(f"its token could not be cancelled: {error.problem.message}; {hint}")
        else:
            scope = "" if cancelled.get("delivered", True) else " here, but no other member has confirmed that yet"
            self._progress(f"its token is cancelled{scope}")

    def _local_gossip_endpoint(self) -> Endpoint:
        host = "127.0.0.1"
        with suppress(LocalError, ValueError):  # The configuration may be unreadable, or have the default `*`.
            address = ip_address(load_config(None).gossip_address)
            host = host if address.is_unspecified else str(address)
        return Endpoint(host, int(self._local.ask(STATUS({}))["gossip"]["port"]))

    def _run_up(self, *given: str, token: str = "") -> _UpOutput:
        arguments = ["up", "--no-invite", *given]
        if self._request.name:
            arguments.append(f"--name={self._request.name}")
        # The new node must not ping first: the local NAT would drop that, and the tunnel would fall back to TCP.
        arguments.append("--no-ping")
        address = self._public_endpoint()
        if address:
            arguments.append(f"--public-endpoint={address}")
        up = self._machine.cli(_UpOutput, *arguments, stdin=token, seconds=_UP_SECONDS)
        if address:
            self._notes.append(f"it is behind NAT, so its publicEndpoint is now {address}")
        return up

    def _set_ipv4_address(self) -> bool:
        """Configure the requested IPv4 address, if any. Returns whether the new node's configuration has changed."""
        if (address := self._request.ipv4_address) is None:
            return False
        options = f"--mesh={self._request.mesh['name']}", f"--ipv4-address={address}"
        try:
            up = self._machine.cli(_UpOutput, "up", "--no-invite", "--no-ping", *options, seconds=_UP_SECONDS)
        except LocalError as error:
            self._notes.append(f"its IPv4 address is not set to {address}: {error}")
            return False
        if up.ipv4:
            self._notes.append(f"its IPv4 address is {up.ipv4}")
        return up.changed

    def _status(self) -> _StatusOutput:
        return self._machine.cli(_StatusOutput, "status", self._mesh)

    def _await_first_reply(self) -> bool:
        """Wait for the new node to respond while ssh is still open. The daemons may need the forwarded port to exchange
        their records, and an unreachable node can report its problems only through ssh."""
        self._progress("waiting for its first answer")
        node = self._status().node
        for _ in poll_for(_FIRST_REPLY_SECONDS, _POLL_SECONDS):
            if self._interrupted.is_set():
                break
            if why_unreachable(self._local, self._mesh, node) is None:
                return True
        return False

    def _public_endpoint(self) -> str | None:
        """The `publicEndpoint` to set, if any. An existing value is never overwritten."""
        connection = self._machine.connection
        address = address_behind_nat(connection.dialled, connection.accepted_at)
        if address is None or self._request.is_for_clients or may_be_overlay(address):  # It may be inside a VPN.
            return None
        with suppress_codes("config-unreadable"):
            if "publicEndpoint" in self._machine.cli(_ConfigCheckOutput, "config", "check").set:
                return None
        return address

    def _await_stable_replies(self, status: _StatusOutput, up: _UpOutput) -> MemberRow:
        """Wait until the new member responds without ssh. Raises `LocalError` with a diagnosis if it does not."""
        dialled = None if self._request.is_for_clients else self._machine.connection.dialled
        dial_error = None if dialled is None else _dial_error(Endpoint(dialled.host, status.gossip.port))
        is_dialable = dialled is not None and dial_error is None
        stable_for = 0.0 if is_dialable else _STABLE_SECONDS

        last_failure = time.monotonic()
        reason = "the test was interrupted"
        for _ in poll_for(_REPLY_SECONDS + stable_for, _POLL_SECONDS):
            if self._interrupted.is_set():
                break
            if failure := why_unreachable(self._local, self._mesh, status.node):
                last_failure = time.monotonic()
                reason = failure
                continue
            is_stable = time.monotonic() >= last_failure + stable_for
            if not is_stable:
                continue
            if member := find_member(self._local, self._mesh, status.node):
                if dial_error:
                    self._notes.append(dial_error)
                return member

        observation = f"it has joined, but {reason}"
        if dial_error:
            observation += f"; {dial_error}"
        local = convert(self._local.ask(STATUS({"mesh": self._mesh})), DaemonReport)
        raise unreachable_error(observation, status, local, self._port_advice(status, up), dial_error is not None)

    def _port_advice(self, remote_status: _StatusOutput, up: _UpOutput) -> list[str]:
        if self._request.is_for_clients:
            return []
        member = find_member(self._local, self._mesh, remote_status.node)
        endpoints = member["endpoints"] if member else []
        wireguard_port = parse_endpoint(endpoints[0]).port if endpoints else DEFAULT_WIREGUARD_PORT
        ports = in_words(peer_ports(remote_status.gossip.port, [wireguard_port]))
        if not endpoints:
            ports += ", unless its WireGuard uses another port"
        return [f"its firewall, and that of its cloud or router, must allow {ports}", *_firewall_advice(up)]

    def _final_notes(self, member: MemberRow, up: _UpOutput) -> Iterator[str]:
        if not self._request.is_for_clients:
            yield from _firewall_advice(up)
        if member.get("path") == "tcp":
            yield "its tunnel runs over TCP for now, which is slower; `smeg-cli doctor` on that machine tests UDP"
        if ends := member["ends"]:
            yield f"its access ends on {utc_text(ends)}"
        if not up.at_boot:
            yield "smeg-node will not start at boot there: run `smeg-cli up` on that machine after every boot"
        missing = _missing_grant_options(self._request.admission, member) if up.already else []
        if missing:
            mesh = self._request.mesh
            name = name_for_command(self._local.ask, mesh["id"], member["node"])
            grant = f"smeg-cli grant {mesh['name']} {name} {' '.join(missing)}"
            yield f"a member keeps its tags and permissions; to change them, run `{grant}`"
        if self._request.admission.get("ephemeral") and not member["ephemeral"]:
            yield "it is not ephemeral, because it was a member already"


def _dial_error(endpoint: Endpoint) -> str | None:
    try:
        connect(endpoint, _DIAL_SECONDS).close()
    except OSError as error:
        return f"TCP port {endpoint.port} of {endpoint.host} cannot be reached from here ({error.strerror or error})"
    return None


def _firewall_advice(up: _UpOutput) -> list[str]:
    return [f"to open its own firewall, run there: `{' && '.join(up.closed)}`"] if up.closed else []


def _missing_grant_options(wanted: AdmissionArguments, member: MemberRow) -> list[str]:
    """The options of `smeg-cli grant` for the requested tags and permissions that the member lacks."""
    rights = member["rights"]
    owner = wanted.get("owner")

    options = [f"--tag {tag}" for tag in wanted.get("tags", ()) if tag not in member["tags"]]
    options += [f"--prefix {prefix}" for prefix in wanted.get("prefixes", ()) if prefix not in rights["prefixes"]]
    if wanted.get("exit") and not rights["exit"]:
        options.append("--exit")
    if "role" in wanted and wanted["role"] != rights["role"]:
        options.append(f"--role {wanted['role']}")
    if "lasts" in wanted:
        options.append(f"--lasts {wanted['lasts']}s")
    if owner and not has_owner(member["tags"], label_or_text(owner.removeprefix("user:"))):
        options.append(f"--owner {owner}")
    return options
