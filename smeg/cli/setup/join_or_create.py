"""Joins a mesh for `smeg-cli up`, by an invitation or the daemon's configured token, or else creates one.

An invitation is a join token, or a join code that is exchanged for a token at the inviting machine. A code
has the primary address of that machine, and may have a second one for machines on the same LAN.
"""

import os
import time
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any, Literal, NamedTuple, NotRequired

from smeg.cli.membership import token_cache
from smeg.cli.membership.join import report_clock_skew
from smeg.cli.membership.mesh_name_conflict import handle_mesh_name_conflict
from smeg.cli.parameters import eviction_problem
from smeg.cli.settings import CliSettings
from smeg.cli.setup.mesh_wait import START_TIMEOUT_SECONDS, await_active_meshes
from smeg.client.codes.short_codes import Code
from smeg.client.inviting import may_belong_to_code
from smeg.client.new_mesh import create_mesh
from smeg.client.polling import poll_for, poll_until
from smeg.commands.invitations import LIST_TOKENS
from smeg.commands.members import MEMBERS, MemberRow
from smeg.commands.meshes import JOIN_MESH, LEAVE_MESH, LIST_MESHES, JoinedMesh, JoinMeshRequest, MeshRow
from smeg.commands.node import STATUS
from smeg.commands.values import InMesh, MeshName
from smeg.config.variables import TOKEN_VARIABLE
from smeg.documents.tokens import read_token
from smeg.errors import LocalError, SmegError, suppress_codes
from smeg.problems.daemon import MESH_DAMAGED, MESH_FORMAT_TOO_NEW, STORE_FAILED
from smeg.problems.members import AUTO_JOIN_DISABLED, NOT_JOINED
from smeg.util.replacing import replace

DEFAULT_MESH = "home"
_CONTACT_TIMEOUT_SECONDS = 10.0
"""How long a daemon that has just started may take to hear from a member."""
_RETRY_INTERVAL_SECONDS = 1.0
_RESTART_TIMEOUT_SECONDS = 10.0
_RESTART_CODES = ("daemon-not-running", "daemon-stopping", "not-ready")


class MeshSetup(JoinedMesh):
    did: NotRequired[Literal["made", "joined"]]  # May be missing if this node was a member before (`already`).
    left: NotRequired[list[dict[str, Any]]]  # The empty meshes of the same name that this node left before it joined.


class _AlreadyJoined(NamedTuple):
    mesh: MeshRow


def join(settings: CliSettings, invitation: str | Code, deadline: float | None) -> MeshSetup:
    """Join a mesh. If the code is used up, but its issuer is alive in a mesh of this node, return that mesh.

    While no member responds, this retries until the monotonic time `deadline`. With None, it retries only while the
    daemon is still starting the mesh.
    """
    # First get the token. For a code, this asks the inviting machine.
    attempt = partial(_request_or_joined_mesh, settings, invitation)
    request = _retry(attempt, ("code-unanswered",), deadline or time.monotonic())  # Without a deadline, try once.
    if isinstance(request, _AlreadyJoined):
        return existing_mesh(request.mesh, has_joined=False)

    def send_join() -> JoinedMesh:
        timeout: float | None = None
        if deadline is not None:
            seconds_left = round(deadline - time.monotonic())
            timeout = max(seconds_left, _RETRY_INTERVAL_SECONDS)
        return replace(settings, timeout=timeout).ask(JOIN_MESH(request))

    # If this node is already in the mesh, its daemon may still be starting.
    transient_codes = ("mesh-not-ready",) if deadline is None else ("mesh-not-ready", "no-answer")
    with token_cache.caching_token_on_failure(invitation, request):
        left = _leave_empty_meshes_of_same_name(settings, request["token"])
        handle_mesh_name_conflict(settings, request["token"])
        retry_until = deadline or time.monotonic() + START_TIMEOUT_SECONDS
        membership = _retry(send_join, transient_codes, retry_until)

    if membership.get("already"):
        # The daemon has only begun to connect to the token's peers. `up` removes the cached token once one replies.
        token_cache.try_cache_token(invitation, request)
    else:
        token_cache.remove_cached_token(invitation)
        report_clock_skew(request["token"])
    return {"did": "joined", **membership, "left": left}


def _request_or_joined_mesh(settings: CliSettings, invitation: str | Code) -> JoinMeshRequest | _AlreadyJoined:
    """The request to join, or the mesh that this node has already joined with this code."""
    try:
        return token_cache.join_request_for(settings.ask, invitation)
    except LocalError as error:
        may_be_used_up = error.problem.code in ("code-over", "code-unanswered")  # The inviter stops serving it then.
        if may_be_used_up and isinstance(invitation, Code):
            mesh = _mesh_of_inviter(settings, invitation)
            if mesh:
                return _AlreadyJoined(mesh)
        raise


def _retry[T](attempt: Callable[[], T], transient_codes: Collection[str], deadline: float) -> T:
    """Call `attempt` until the deadline, as long as it fails with one of `transient_codes`. Raises the last error."""
    failure: LocalError | None = None
    for _ in poll_until(deadline, _RETRY_INTERVAL_SECONDS):
        try:
            return attempt()
        except LocalError as error:
            if error.problem.code == "timeout" and failure is not None:
                # The deadline interrupted this attempt. The previous error is more informative.
                break
            if error.problem.code not in transient_codes:
                raise
            failure = error
    assert failure is not None
    raise failure


def _await_configured_join(settings: CliSettings, deadline: float | None) -> bool:
    """Wait while the daemon joins with its configured token. Returns whether such a join was pending. Raises
    `LocalError` with the daemon's reason if it does not succeed in time."""
    failure: LocalError | None = None
    for _ in poll_until(deadline or time.monotonic() + JOIN_MESH.timeout_seconds, _RETRY_INTERVAL_SECONDS):
        try:
            problems = settings.ask(STATUS({}))["problems"]
        except LocalError as error:
            if error.problem.code == "timeout" and failure is not None:
                break  # The daemon's last reason is more informative.
            raise

        join_problems = (each for each in problems if each["code"] in (NOT_JOINED.code, AUTO_JOIN_DISABLED.code))
        problem = next(join_problems, None)
        if problem is None:
            was_pending = failure is not None
            return was_pending
        failure = LocalError(problem["code"], problem["message"], problem["hint"])
        if problem["code"] == AUTO_JOIN_DISABLED.code:
            break
    assert failure is not None
    raise failure


def _leave_empty_meshes_of_same_name(settings: CliSettings, token: str) -> list[dict[str, Any]]:
    """Leave the empty meshes that have the name of the token's mesh, and return them.

    `up` creates such a mesh if it is run without a code by mistake. Empty means no other member, no device
    (`statics`), and no valid token except those behind short codes.
    """
    parsed_token = read_token(token)
    left = []
    for mesh in settings.ask(LIST_MESHES({}))["meshes"]:
        reference: InMesh = {"mesh": mesh["id"]}
        is_other_of_same_name = mesh["id"] != parsed_token.mesh and mesh["name"] == parsed_token.name
        if not is_other_of_same_name or mesh["members"] != 1:
            continue

        tokens = settings.ask(LIST_TOKENS(reference))["tokens"]
        has_valid_token = any(each["state"] == "valid" and not may_belong_to_code(each) for each in tokens)
        if not has_valid_token and not settings.ask(MEMBERS({"mesh": mesh["id"]}))["statics"]:
            left.append({"id": mesh["id"], "name": mesh["name"], **settings.ask(LEAVE_MESH({"mesh": mesh["id"]}))})
    return left


def _mesh_of_inviter(settings: CliSettings, code: Code) -> MeshRow | None:
    """This node's mesh in which the issuer of `code` is a live member, if any. An offline issuer does not
    count: then the user really needs the new code, and must see why it failed."""
    meshes = await_active_meshes(settings.ask, None)
    with suppress(SmegError):
        for mesh in meshes:
            for _ in poll_for(_CONTACT_TIMEOUT_SECONDS):
                rows = settings.ask(MEMBERS({"mesh": mesh["id"]}))["members"]
                if has_inviter(code, (row for row in rows if row["state"] == "alive")):
                    return mesh
                # A daemon that has just started has not heard from the inviter yet. Only then is it worth waiting.
                if not has_inviter(code, (row for row in rows if row["state"] == "unknown")):
                    break
    return None


def has_inviter(code: Code, members: Iterable[MemberRow]) -> bool:
    """Whether one of `members` has issued `code`, judging by the code's primary address. Its LAN address is ignored,
    because many home networks use the same ones. `found_at` is the endpoint in the code that this node joined by."""
    others = [row for row in members if not row["self"]]
    for row in others:
        endpoints = row["endpoints"]
        for endpoint in (row.get("found_at"), *endpoints):
            host = str(endpoint).rpartition(":")[0].strip("[]")
            if host == code.endpoint.host:
                return True
    return False


def find_or_create_mesh(settings: CliSettings, name: str | None, deadline: float | None) -> MeshSetup:
    """This node's mesh called `name`, or any mesh if `name` is None. If there is none, joins with the configured token
    or, without one, creates a mesh."""
    has_joined = name is None and _await_configured_join(settings, deadline)
    meshes = await_active_meshes(settings.ask, name)
    if meshes:
        return existing_mesh(meshes[0], has_joined)
    if name is None:
        # Someone who runs the command again after an eviction expects the old mesh, not a new one.
        check_not_evicted(settings)
        # A daemon that systemd has started does not see the environment of this command.
        if TOKEN_VARIABLE in os.environ:
            return join(settings, _token_from_environment(), deadline)
        _check_no_damaged_mesh(settings)
    created = create_mesh(partial(settings.ask, timeout=JOIN_MESH.timeout_seconds), name or DEFAULT_MESH)
    return {"did": "made", **created, "left": []}


def _token_from_environment() -> str:
    """Raises `LocalError` if it is empty, which is what CI services make of a missing secret."""
    token = os.environ[TOKEN_VARIABLE].strip()
    if not token:
        hint = "set it to a token from `smeg-cli invite`; to create a mesh, unset it or give --mesh NAME"
        raise LocalError("bad-argument", f"{TOKEN_VARIABLE} is set, but empty", hint)
    return token


def existing_mesh(row: MeshRow, has_joined: bool) -> MeshSetup:
    mesh = MeshName(name=row["name"], id=row["id"])
    setup = MeshSetup(mesh=mesh, address=row["address"], interface=row["interface"], changed=has_joined)
    return {**setup, "did": "joined"} if has_joined else {**setup, "already": True}


def check_not_evicted(settings: CliSettings) -> None:
    if evicted := eviction_problem(settings):
        hint = f"{evicted['hint']}; or create a mesh of your own with `smeg-cli up --mesh NAME`"
        raise LocalError("evicted", evicted["message"], hint)


@contextmanager
def explaining_loss_of_mesh(settings: CliSettings, further_codes: Collection[str] = ()) -> Iterator[None]:
    """A daemon that has just started may learn at any moment that it was evicted or replaced. It then drops the mesh,
    and may restart with new keys. This raises that cause in place of the errors that it brings about."""
    try:
        yield
    except LocalError as error:
        if error.problem.code in ("unknown-mesh", *_RESTART_CODES, *further_codes):
            for _ in poll_for(_RESTART_TIMEOUT_SECONDS):
                with suppress_codes(*_RESTART_CODES):
                    check_not_evicted(settings)
        raise


def _check_no_damaged_mesh(settings: CliSettings) -> None:
    """A mesh whose files cannot be read is not listed, but its user expects no new one."""
    for problem in settings.ask(STATUS({}))["problems"]:
        if problem["code"] in (MESH_DAMAGED.code, MESH_FORMAT_TOO_NEW.code, STORE_FAILED.code):
            raise LocalError(problem["code"], problem["message"], problem["hint"])
