"""The step of `smeg-cli up` that gets this machine into a mesh: by an invitation, by the daemon's configured token, or
by creating one."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Collection
from contextlib import suppress
from functools import partial
from typing import Any, TypeVar

from smeg.cli.membership.join import has_inviter, report_clock_skew
from smeg.cli.membership.mesh_name_conflict import handle_mesh_name_conflict
from smeg.cli.membership.token_cache import (
    caching_token_on_failure,
    join_request_for,
    remove_cached_token,
    try_cache_token,
)
from smeg.cli.parameters import eviction_message
from smeg.cli.settings import CliSettings
from smeg.commands.invitations import LIST_TOKENS
from smeg.commands.members import MEMBERS
from smeg.commands.meshes import JOIN_MESH, LEAVE_MESH, LIST_MESHES, JoinMeshRequest, MeshRow
from smeg.commands.node import STATUS
from smeg.commands.values import InMesh
from smeg.config.variables import TOKEN_VARIABLE
from smeg.documents.tokens import read_token
from smeg.errors import LocalError, SmegError
from smeg.local.codes.short_codes import Code
from smeg.problems.members import NOT_JOINED, STAYS_OUT
from smeg.replacing import replace
from smeg.steps.inviting import may_belong_to_code
from smeg.steps.new_mesh import create_mesh
from smeg.steps.polling import poll_for, poll_until

DEFAULT_MESH = "home"
"""The default name of a new mesh."""
_START_TIMEOUT_SECONDS = 30.0
"""For a mesh that the daemon is starting."""
_CONTACT_TIMEOUT_SECONDS = 10.0
"""For a daemon that has just started to hear from a member."""
_RETRY_INTERVAL_SECONDS = 1.0
_T = TypeVar("_T")


def join(settings: CliSettings, invitation: str | Code, deadline: float | None) -> dict[str, Any]:
    """Join a mesh. If the code is used up, but its machine is a living member of a mesh here, returns that mesh.

    Until the monotonic time `deadline`, this is tried again while nobody answers. Without one, it is tried once.
    """

    def arguments() -> JoinMeshRequest | str:
        try:
            return join_request_for(settings.ask, invitation)
        except LocalError as error:
            is_used_code = error.problem.code in ("code-over", "code-unanswered")
            if is_used_code and isinstance(invitation, Code) and (name := _mesh_joined_with(settings, invitation)):
                return name
            raise

    request = _repeated(arguments, ("code-unanswered",), deadline or 0.0)
    if isinstance(request, str):
        return find_or_create_mesh(settings, request, deadline)

    def ask() -> dict[str, Any]:
        timeout = None if deadline is None else max(round(deadline - time.monotonic()), _RETRY_INTERVAL_SECONDS)
        return {"did": "joined", **replace(settings, timeout=timeout).ask(JOIN_MESH(request))}

    # If this node is already in the mesh, its daemon may still be starting.
    passing = ("mesh-not-ready",) if deadline is None else ("mesh-not-ready", "no-answer")
    with caching_token_on_failure(invitation, request):
        left = _leave_empty(settings, request["token"])
        handle_mesh_name_conflict(settings, request["token"])
        membership = _repeated(ask, passing, deadline or time.monotonic() + _START_TIMEOUT_SECONDS)
    if membership.get("already"):
        # The daemon has only begun to dial the token's contacts. `up` forgets the token when a member answers.
        try_cache_token(invitation, request)
    else:
        remove_cached_token(invitation)
    report_clock_skew(request["token"])
    return {**membership, "left": left}


def _repeated(step: Callable[[], _T], passing: Collection[str], deadline: float) -> _T:
    """Take a step again until the deadline, while it fails with one of the codes `passing`. Raises the last error."""
    failure: LocalError | None = None
    for _ in poll_until(deadline, _RETRY_INTERVAL_SECONDS):
        try:
            return step()
        except LocalError as error:
            if error.problem.code == "timeout" and failure is not None:
                # The time ran out during an attempt. The one before says more.
                break
            if error.problem.code not in passing:
                raise
            failure = error
    assert failure is not None
    raise failure


def _await_configured_join(settings: CliSettings, deadline: float | None) -> bool:
    """Wait while the daemon joins by its configured token. Returns whether it was doing so. Raises `LocalError` with
    the daemon's reason if it does not succeed in time."""
    waited = False

    def check() -> None:
        nonlocal waited
        for problem in settings.ask(STATUS({})).get("problems", []):
            if problem["code"] in (NOT_JOINED.code, STAYS_OUT.code):
                waited = True
                raise LocalError(problem["code"], problem["message"], problem["hint"])

    _repeated(check, (NOT_JOINED.code,), deadline or time.monotonic() + JOIN_MESH.timeout_seconds)
    return waited


def _leave_empty(settings: CliSettings, token: str) -> list[dict[str, Any]]:
    """Leave an empty mesh that an earlier `up` without a code created here by mistake.

    Such a mesh has the same name as the one to join, and this node is its only member. It has no devices, and no valid
    tokens except those behind short codes.
    """
    wanted = read_token(token)
    left = []
    for mesh in settings.ask(LIST_MESHES({})).get("meshes", []):
        reference: InMesh = {"mesh": mesh["id"]}
        if mesh["id"] == wanted.mesh or mesh.get("name") != wanted.name or mesh.get("members") != 1:
            continue
        tokens = settings.ask(LIST_TOKENS(reference)).get("tokens", [])
        invited = any(each["state"] == "valid" and not may_belong_to_code(each) for each in tokens)
        if not invited and not settings.ask(MEMBERS({"mesh": mesh["id"]})).get("statics"):
            left.append({"id": mesh["id"], "name": mesh["name"], **settings.ask(LEAVE_MESH(reference))})
    return left


def _mesh_joined_with(settings: CliSettings, code: Code) -> str | None:
    """The name of this node's mesh that has a living member at the address in a code, if there is one. If that member
    does not answer, the user needs the new code, and has to learn why it has failed."""
    with suppress(SmegError):
        for mesh in _active_meshes(settings, None):
            for _ in poll_for(_CONTACT_TIMEOUT_SECONDS):
                rows = settings.ask(MEMBERS({"mesh": mesh["id"]})).get("members", [])
                if has_inviter(code, (row for row in rows if row.get("state") == "alive")):
                    return str(mesh["name"])
                if not has_inviter(code, (row for row in rows if row.get("state") == "unknown")):
                    break
    return None


def find_or_create_mesh(settings: CliSettings, name: str | None, deadline: float | None) -> dict[str, Any]:
    """The mesh of this name, or any mesh if `name` is None. Creates one if there is none, and no token is
    configured."""
    has_joined = name is None and _await_configured_join(settings, deadline)
    meshes = _active_meshes(settings, name)
    if not meshes:
        if name is None:
            # Someone who runs the command again after an eviction expects the old mesh, not a new one.
            check_not_evicted(settings)
            # A daemon that systemd has started does not see the environment of this command.
            if token := os.environ.get(TOKEN_VARIABLE, "").strip():
                return join(settings, token, deadline)
        created = create_mesh(partial(settings.ask, timeout=JOIN_MESH.timeout_seconds), name or DEFAULT_MESH)
        return {"did": "made", **created}
    mesh = meshes[0]
    reference = {"name": mesh.get("name"), "id": mesh.get("id")}
    outcome = {"did": "joined"} if has_joined else {"already": True}
    return {"mesh": reference, "address": mesh.get("address"), "interface": mesh.get("interface"), **outcome}


def check_not_evicted(settings: CliSettings) -> None:
    """Raise `LocalError` if this node was evicted from a mesh."""
    if reason := eviction_message(settings):
        hint = "ask an admin for a code, or create a mesh of your own with `smeg-cli up --mesh NAME`"
        raise LocalError("evicted", reason, hint)


def _active_meshes(settings: CliSettings, name: str | None) -> list[MeshRow]:
    """The meshes of this name, or all. Waits until the first of them is active, because the daemon may be starting."""
    for _ in poll_for(_START_TIMEOUT_SECONDS):
        rows = [row for row in settings.ask(LIST_MESHES({})).get("meshes", []) if name in (None, row.get("name"))]
        if not rows or rows[0].get("state") == "active":
            break
    return rows
