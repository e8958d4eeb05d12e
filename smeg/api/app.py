"""Builds the FastAPI application: the REST API (v1 is that of the predecessor, smegd), OpenAPI, and the web UI."""

from pathlib import Path
from typing import Any, NotRequired, TypedDict

from fastapi import Depends, FastAPI, Security
from fastapi.security import HTTPBearer

from smeg import __version__
from smeg.api import (
    admins,
    bridges,
    devices,
    diagnostics,
    events,
    exits,
    graph,
    guests,
    history,
    invitations,
    members,
    meshes,
    people,
    profile,
    rules,
    setup,
    shares,
    v1,
    web,
)
from smeg.api.daemon import Daemon
from smeg.api.deltas import Deltas
from smeg.api.idempotency import Outcomes
from smeg.api.mesh_access import MeshAccess
from smeg.api.operations import declared_operations
from smeg.api.page_files import PageFiles
from smeg.api.responses import V1_PREFIX, install_error_handlers, reject_unknown_parameters
from smeg.api.schemas import response_model
from smeg.commands.values import ProblemRow

WEB_UI_FOLDER = Path(__file__).parent / "page"
_ROUTE_MODULES = (
    diagnostics, meshes, members, invitations, admins, profile, devices, graph, exits, shares, rules, events, web,
    people, guests, bridges, setup, history,
)  # fmt: skip
_ERROR_STATUSES = {
    400: "An argument is invalid.",
    401: "The token is missing or invalid.",
    403: "The request comes from another site or names another host, or its link or token does not allow this.",
    404: "There is no such mesh, node, service or path.",
    408: "The body did not arrive in time.",
    409: "The current state does not allow this.",
    413: "The body is too long.",
    415: "The body is not JSON.",
    422: "The request does not match the schema.",
    429: "Too many requests or streams.",
    501: "A tool that this needs is not installed.",
    502: "The daemon's answer cannot be read, because it runs another version.",
    503: "The daemon is not running, or is not ready.",
    504: "The daemon did not answer in time.",
}


class RequestProblem(ProblemRow):
    fields: NotRequired[dict[str, str]]
    """What is wrong with each field of the request, if the error is about fields."""


class Failure(TypedDict):
    error: RequestProblem


def make_app(daemon: Daemon, mesh_access: MeshAccess | None = None) -> FastAPI:
    app = FastAPI(
        title="smegmesh",
        version=__version__,
        summary="The meshes of a node: everything that smeg-cli can do.",
        openapi_url="/api/openapi.json",
        docs=None,
        redirect_slashes=False,
        generate_unique_id_function=lambda route: route.name,
    )
    app.state.daemon = daemon
    app.state.mesh_access = mesh_access
    app.state.outcomes = Outcomes()
    errors = _error_responses()
    # The middleware in `guard.py` checks the token. This dependency only documents it in OpenAPI.
    token = Security(HTTPBearer(auto_error=False, description="The API token, or the token of a sign-in."))
    checks = [token, Depends(reject_unknown_parameters)]
    for router in (*(module.router for module in _ROUTE_MODULES), declared_operations()):
        app.include_router(router, prefix="/api/v2", responses=errors, dependencies=checks)
    v1_errors: dict[int | str, dict[str, Any]] = {code: errors[code] for code in (401, 403, 408, 413, 415, 422, 429)}
    app.include_router(v1.router, prefix=V1_PREFIX, responses=v1_errors, dependencies=checks, tags=["predecessor"])
    install_error_handlers(app)
    app.add_middleware(Deltas)
    app.mount("/", PageFiles(WEB_UI_FOLDER))
    return app


def _error_responses() -> dict[int | str, dict[str, Any]]:
    """The OpenAPI entries of the errors that every operation can return.

    FastAPI builds a validator for each `model` of each operation, which would take half a second for all statuses. So
    only status 400 names the model, and the others refer to its schema by `$ref`.
    """
    content = {"application/json": {"schema": {"$ref": "#/components/schemas/Failure"}}}
    errors: dict[int | str, dict[str, Any]] = {
        code: {"description": meaning, "content": content} for code, meaning in _ERROR_STATUSES.items()
    }
    errors[400] = {"description": _ERROR_STATUSES[400], "model": response_model(Failure)}
    return errors
