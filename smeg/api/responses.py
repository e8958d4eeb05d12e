"""Makes responses: JSON as the daemon sent it, and errors in the form `{"error": {"code", "message", "hint"}}`."""

from __future__ import annotations

import re
from typing import Any

import orjson
from fastapi import FastAPI, Request, Response
from fastapi.exceptions import RequestValidationError
from fastapi.routing import APIRoute
from starlette.exceptions import HTTPException

from smeg.api.daemon import status_of
from smeg.errors import Problem, SmegError
from smeg.notation import short_repr
from smeg.steps.redaction import problem_fields

PREDECESSOR_PREFIX = "/api/v1"
_SECRETS = ("token", "bootstrap", "secret")
"""The fields whose values no message repeats."""
_MAX_MISTAKES = 5
"""The most mistakes of one request that are reported."""


def json(content: object, status: int = 200) -> Response:
    return Response(orjson.dumps(content), status, media_type="application/json")


def error_response(status: int, problem: Problem) -> Response:
    return json({"error": problem_fields(problem)}, status)


def _predecessor_error(problem: Problem) -> Response:
    """An error in the predecessor's form, `{"error": "…"}`."""
    status = 400 if problem.code == "no-token" else status_of(problem)
    return json({"error": str(Problem(**problem_fields(problem)))}, status)


def install_error_handlers(app: FastAPI) -> None:

    @app.exception_handler(SmegError)
    def smeg_error(request: Request, error: SmegError) -> Response:
        if request.url.path.startswith(f"{PREDECESSOR_PREFIX}/"):
            return _predecessor_error(error.problem)
        return error_response(status_of(error.problem), error.problem)

    @app.exception_handler(RequestValidationError)
    def invalid_request(request: Request, error: RequestValidationError) -> Response:
        message = "; ".join(_describe(mistake) for mistake in error.errors()[:_MAX_MISTAKES])
        return error_response(422, Problem("bad-request", message, "see /api/openapi.json for the expected form"))

    @app.exception_handler(HTTPException)
    def http_error(request: Request, error: HTTPException) -> Response:
        code = {404: "unknown-path", 405: "bad-method"}.get(error.status_code, "bad-request")
        if error.status_code == 400 and isinstance(error.__cause__, UnicodeDecodeError):
            # Report this like a body that is not JSON.
            position = error.__cause__.start
            return error_response(
                422, Problem(code, f"body: is not UTF-8 from byte {position} on", "send JSON in UTF-8")
            )
        status = 422 if error.status_code == 400 else error.status_code
        response = error_response(status, Problem(code, str(error.detail), "see /api/openapi.json for all routes"))
        for name, value in (error.headers or {}).items():
            response.headers[name] = value
        return response

    @app.exception_handler(Exception)
    def internal(request: Request, error: Exception) -> Response:
        # The text of the exception may contain secrets from the request.
        message = f"smeg-api itself failed: {type(error).__name__}"
        return error_response(500, Problem("internal", message, "please report this"))


def reject_unknown_parameters(request: Request) -> None:
    """A dependency of all operations that rejects unknown query parameters. Otherwise a misspelt one would be
    ignored."""
    route = request.scope["route"]
    assert isinstance(route, APIRoute), "it is used for operations only"
    known = {field.alias for field in route.dependant.query_params}
    for name in request.query_params:
        if name not in known:
            raise RequestValidationError([{"loc": ("query", name), "type": "extra_forbidden", "msg": ""}])


def _describe(mistake: Any) -> str:
    """The field with a mistake, the value that was sent, and what is wrong with it."""
    place, *inner = mistake["loc"]
    reason = str((mistake.get("ctx") or {}).get("error", "")) or mistake["msg"]
    match mistake["type"]:
        case "json_invalid":
            return f"{place}: is not valid JSON at character {inner[-1]}: {reason}"
        case "missing":
            return f"{inner[0] if inner else place} is missing"
        case "extra_forbidden":
            return f"{short_repr(inner[0])} is not known"
        case "too_long" if inner:
            return f"{inner[0]}: {len(mistake['input'])} are too many; at most {mistake['ctx']['max_length']} fit"
    if not inner or inner[0] in _SECRETS:
        return f"{inner[0] if inner else place}: {reason}"
    # pydantic begins with the kind of the value, as in "Input should be", and the parsers with a verb or the value.
    reason, sent = re.sub("^(Input|String|List) (?=should)", "", reason), short_repr(mistake["input"])
    reason = reason.replace(f"is {sent}, which ", f"{sent} ")
    lacks_value = re.match("(should|is|has) ", reason) and sent not in reason
    return f"{inner[0]}: {sent} {reason}" if lacks_value else f"{inner[0]}: {reason}"
