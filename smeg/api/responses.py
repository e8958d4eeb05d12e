"""Builds JSON responses, and turns exceptions and invalid requests into `{"error": {"code", "message", "hint"}}`."""

from __future__ import annotations

import re
from typing import Any

import orjson
from fastapi import FastAPI, Request, Response
from fastapi.exceptions import RequestValidationError
from fastapi.routing import APIRoute
from starlette.exceptions import HTTPException

from smeg.api.daemon import http_status
from smeg.client.redaction import problem_fields
from smeg.errors import Problem, SmegError
from smeg.util.notation import short_repr

V1_PREFIX = "/api/v1"
_SECRET_FIELDS = ("token", "bootstrap", "secret", "url")
"""The fields whose values must not appear in error messages."""
_MAX_REPORTED_ERRORS = 5


def json_response(content: object, status: int = 200) -> Response:
    return Response(orjson.dumps(content), status, media_type="application/json")


def error_response(status: int, problem: Problem) -> Response:
    return json_response({"error": problem_fields(problem)}, status)


def install_error_handlers(app: FastAPI) -> None:
    @app.exception_handler(SmegError)
    def smeg_error(request: Request, error: SmegError) -> Response:
        problem = error.problem
        status = http_status(error.problem)
        if request.url.path.startswith(f"{V1_PREFIX}/"):  # The errors of the predecessor's API are plain strings.
            text = str(Problem(**problem_fields(problem)))
            return json_response({"error": text}, 400 if problem.code == "no-token" else status)
        return error_response(status, problem)

    @app.exception_handler(RequestValidationError)
    def invalid_request(request: Request, error: RequestValidationError) -> Response:
        message = "; ".join(_validation_message(each) for each in error.errors()[:_MAX_REPORTED_ERRORS])
        return error_response(422, Problem("bad-request", message, "see /api/openapi.json for the expected form"))

    @app.exception_handler(HTTPException)
    def http_error(request: Request, error: HTTPException) -> Response:
        code = {404: "unknown-path", 405: "bad-method"}.get(error.status_code, "bad-request")
        if error.status_code == 400 and isinstance(error.__cause__, UnicodeDecodeError):
            # Report this like a body that is not JSON.
            message = f"body: is not UTF-8 from byte {error.__cause__.start} on"
            return error_response(422, Problem(code, message, "send JSON in UTF-8"))
        status = 422 if error.status_code == 400 else error.status_code
        response = error_response(status, Problem(code, str(error.detail), "see /api/openapi.json for all routes"))
        response.headers.update(error.headers or {})
        return response

    @app.exception_handler(Exception)
    def internal(request: Request, error: Exception) -> Response:
        # The text of the exception may contain secrets from the request.
        message = f"smeg-api itself failed: {type(error).__name__}"
        return error_response(500, Problem("internal", message, "please report this"))


def reject_unknown_parameters(request: Request) -> None:
    """A dependency of all operations. FastAPI would silently ignore a misspelt query parameter."""
    route = request.scope["route"]
    assert isinstance(route, APIRoute), "it is used for operations only"
    known = {field.alias for field in route.dependant.query_params}
    for name in request.query_params:
        if name not in known:
            raise RequestValidationError([{"loc": ("query", name), "type": "extra_forbidden", "msg": ""}])


def _validation_message(error: Any) -> str:
    """Format a pydantic validation error: the field, the value that was sent, and what is wrong with it."""
    location, *field_path = error["loc"]
    field = field_path[0] if field_path else location
    context = error.get("ctx") or {}  # Its `error` is the exception of a validator or of the JSON parser.
    reason = str(context.get("error", "")) or error["msg"]
    match error["type"]:
        case "json_invalid":
            return f"{location}: is not valid JSON at character {field_path[-1]}: {reason}"
        case "missing":
            return f"{field} is missing"
        case "extra_forbidden":
            return f"{short_repr(field)} is not known"
        case "too_long" if field_path:
            return f"{field}: {len(error['input'])} are too many; at most {error['ctx']['max_length']} fit"
    if not field_path or field in _SECRET_FIELDS:
        return f"{field}: {reason}"
    return f"{field}: {_with_value_first(reason, short_repr(error['input']))}"


def _with_value_first(reason: str, value: str) -> str:
    """Make the value the subject: pydantic's "Input should be …" becomes "5 should be …", and our validators'
    "is 5, which is …" and "is …" become "5 is …". Any other reason stays, and is only less fluent.
    The validators are shared with the configuration file, whose errors have the key as their subject."""
    reason = re.sub("^(Input|String|List) (?=should)", "", reason)
    reason = reason.replace(f"is {value}, which ", f"{value} ")
    lacks_subject = reason.startswith(("should ", "is ", "has ")) and value not in reason
    return f"{value} {reason}" if lacks_subject else reason
