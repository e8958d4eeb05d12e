"""Implements the REST operations that create one-time login links, and manage the browser sessions (sign-ins)."""

from collections.abc import Iterable
from typing import Annotated

import anyio
from fastapi import APIRouter, Depends, Path, Request, Response
from pydantic import Field

from smeg.api.daemon import Daemon, DaemonParam
from smeg.api.mesh_access import SIGN_IN, MeshAccess
from smeg.api.mesh_listeners import has_mesh_address
from smeg.api.request_types import MeshInPath
from smeg.api.responses import json_response
from smeg.api.schemas import Body, response_model
from smeg.api.sign_ins import LINK_SECONDS, SignIn
from smeg.commands.members import MEMBERS, MemberList
from smeg.commands.rules import ALLOWED, RULES_BRIEF
from smeg.commands.web import EndedSignIns, NewSignIn, RemovedSignIns, SignInRow, WebLink, WebState
from smeg.errors import LocalError

router = APIRouter()

MAX_ACL_CHECKS = 50
"""For how many members and devices a new link is checked against the access rules."""


def _access_of(request: Request) -> MeshAccess:
    access = request.app.state.mesh_access
    if not isinstance(access, MeshAccess):
        raise LocalError("no-links", "this application was made without links", "run `smeg-api`")
    return access


AccessParam = Annotated[MeshAccess, Depends(_access_of)]


@router.post("/meshes/{mesh}/web-links", name="web", status_code=201, response_model=response_model(WebLink))
async def create_web_link(daemon: DaemonParam, access: AccessParam, mesh: MeshInPath) -> Response:
    """Serve the web UI at this node's address in a mesh, and create a link that signs in one browser."""
    members = await anyio.to_thread.run_sync(daemon.ask, MEMBERS({"mesh": mesh}))
    mesh_id = members["mesh"]["id"]
    name = members["mesh"]["name"]
    address = next((row["address"] for row in members["members"] if row["self"]), None)
    if address is None or not has_mesh_address(address):
        message = f"this machine has no interface with its address in {name}"
        raise LocalError("no-mesh-address", message, "see `smeg-cli status`")

    port = access.listeners.port
    blocked, skipped = await anyio.to_thread.run_sync(_blocked_machines, daemon, members, address, port)
    secret = access.sign_ins.new_link(mesh_id)
    await access.listen_at({address: mesh_id})  # If this fails, the UI stays enabled, and `MeshAccess` retries.
    link = f"http://{access.listeners.host(address)}/#link={secret}"
    response = WebLink(
        mesh=members["mesh"], link=link, seconds=LINK_SECONDS, closed_for=blocked, unchecked=skipped, changed=True
    )
    return json_response(response, 201)


def _blocked_machines(daemon: Daemon, members: MemberList, address: str, port: int) -> tuple[list[str], int]:
    """The names of the machines that the access rules block from the port, and how many were not checked."""
    mesh = members["mesh"]["id"]
    if daemon.ask(RULES_BRIEF({"mesh": mesh}))["text"] is None:
        return [], 0
    devices = members["statics"]  # The released name for devices.
    others = [(row["name"], row["address"]) for row in devices if not row["disabled"]]
    others += [(row["name"], row["address"]) for row in members["members"] if not row["self"]]

    blocked = []
    for name, source in others[:MAX_ACL_CHECKS]:
        verdict = daemon.ask(ALLOWED({"source": source, "destination": address, "port": str(port)}))
        if not verdict["allowed"]:
            blocked.append(name)
    return blocked, len(others[MAX_ACL_CHECKS:])


@router.get("/web", response_model=response_model(WebState))
async def web_list(access: AccessParam) -> Response:
    """Where the web UI is served in meshes, and the browsers that have signed in with a link."""
    # Ignore errors: sign-ins must be listable and removable while the daemon is down.
    await access.refetch_machines()
    pages = sorted(f"http://{access.listeners.host(address)}/" for address in access.listeners.addresses)
    return json_response(WebState(pages=pages, sign_ins=_rows(access, access.sign_ins.current())))


@router.delete("/web", response_model=response_model(EndedSignIns))
async def web_off(access: AccessParam) -> Response:
    """Stop serving the web UI in meshes, and end all links and sign-ins."""
    ended = access.sign_ins.current()
    changed = bool(access.sign_ins.meshes)
    try:
        access.sign_ins.end_all()
    finally:
        await access.listen_at({})
    return json_response(EndedSignIns(ended=_rows(access, ended), changed=changed))


@router.delete("/web/sign-ins/{name:path}", response_model=response_model(RemovedSignIns))
async def web_remove(
    access: AccessParam,
    name: Annotated[str, Path(max_length=128, description="The id of a sign-in, or the name of its machine.")],
) -> Response:
    """End a sign-in, or all sign-ins of a member or device, also those from before it was renamed."""
    # Refetching revokes the sign-ins of removed machines. The response must list those too.
    before = access.sign_ins.current()
    problems = await access.refetch_machines()
    ended = access.matching_sign_ins(name, (*before, *access.sign_ins.current()))
    # Even with an empty list, this retries the write of an earlier revocation that has failed.
    access.sign_ins.end(ended)
    if not ended:
        message = f"no sign-in has the id or name {name!r}"
        if problem := next(iter(problems.values()), None):
            message += f", but the current names are not known: {problem.message}"
        raise LocalError("unknown-sign-in", message, "see `smeg-cli web list`")

    # Where the current names are not known, a remaining sign-in may belong to a machine with this name.
    matched_by_id = all(each.id == name.lower() for each in ended)
    uncertain = [] if matched_by_id else [each for each in access.sign_ins.current() if each.mesh in problems]
    return json_response(RemovedSignIns(ended=_rows(access, ended), unchecked=_rows(access, uncertain), changed=True))


class SigningInBody(Body):
    secret: Annotated[str, Field(max_length=128, description="The part of the link after `#link=`.")]


@router.post("/sign-in", status_code=201, response_model=response_model(NewSignIn))
async def sign_in(access: AccessParam, request: Request, body: SigningInBody) -> Response:
    """Exchange the secret of a link for a token that works only from the sender's address. Needs no token."""
    token, session = await access.redeem(body.secret, request.scope)
    return json_response(NewSignIn(token=token, expires=session.expires, changed=True), 201)


@router.delete("/sign-in", response_model=response_model(EndedSignIns))
async def sign_out(access: AccessParam, request: Request) -> Response:
    """End the sign-in whose token this request has. With the API token, nothing changes."""
    own = request.scope.get(SIGN_IN)
    ended = [own] if own else []
    access.sign_ins.end(ended)
    return json_response(EndedSignIns(ended=_rows(access, ended), changed=bool(ended)))


def _rows(access: MeshAccess, sign_ins: Iterable[SignIn]) -> list[SignInRow]:
    return [
        SignInRow(id=s.id, name=access.machine_of(s).name, address=s.address, created=s.created, expires=s.expires)
        for s in sign_ins
    ]
