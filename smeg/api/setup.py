"""Implements the REST operations that show, compare and apply a mesh's set-up file."""

from typing import Annotated, NotRequired

from fastapi import APIRouter, Request

from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.api.rules import open_connection
from smeg.client.setup.applying import AppliedSetup, apply_setup, check_can_apply, check_is_harmless
from smeg.client.setup.preview import Preview, SetupDiff, preview_setup
from smeg.client.setup.writing import Setup, show_setup
from smeg.commands.declaration import Http
from smeg.commands.rules import Rebinding
from smeg.commands.values import Constraints, InMesh, MayBeOffline

router = APIRouter()


@operation(router, Http("GET /meshes/{mesh}/setup"))
def setup_show(daemon: Daemon, arguments: InMesh) -> Setup:
    """The access rules, services, DNS records and split DNS domains as one file."""
    return show_setup(daemon.ask, arguments["mesh"])


class SetupText(InMesh, Rebinding):
    text: Annotated[str, Constraints(example="records: {}")]
    """The set-up in YAML. A section that it leaves out stays untouched."""


@operation(router, Http("POST /meshes/{mesh}/setup/diff"))
def setup_diff(daemon: Daemon, arguments: SetupText, request: Request) -> SetupDiff:
    """Find errors in a set-up, what it would change, and who would gain or lose access. Nothing is changed."""
    return _preview(daemon, arguments, request, offline=True).diff


class NewSetup(SetupText, MayBeOffline):
    replace: NotRequired[bool]
    """Overwrite the later changes of other admins."""
    confirmed: NotRequired[bool]
    """Accept the `risks` of the diff, such as removals."""


@operation(router, Http("PUT /meshes/{mesh}/setup"))
def setup_apply(daemon: Daemon, arguments: NewSetup, request: Request) -> AppliedSetup:
    """Check a whole set-up, and then apply it. Needs the mesh's admin key on this node."""
    offline = arguments.get("offline", False)
    replace = arguments.get("replace", False)
    preview = _preview(daemon, arguments, request, offline=offline)
    check_can_apply(preview.diff, replace=replace)
    if not arguments.get("confirmed"):
        check_is_harmless(preview.diff)
    return apply_setup(daemon.ask, arguments["mesh"], preview, replace=replace, offline=offline)


def _preview(daemon: Daemon, arguments: SetupText, request: Request, *, offline: bool) -> Preview:
    rebind = arguments.get("rebind", [])
    return preview_setup(
        daemon.ask, arguments["mesh"], arguments["text"], rebind, open_connection(request), offline=offline
    )
