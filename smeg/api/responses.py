"""Builds JSON responses, and turns exceptions and invalid requests into `{"error": {"code", "message", "hint"}}`."""

import re
from collections.abc import Mapping
from typing import Any

import orjson
from fastapi import FastAPI, Request, Response
from fastapi.exceptions import RequestValidationError
from fastapi.routing import APIRoute
from starlette.exceptions import HTTPException

from smeg.api.advice import with_action
from smeg.api.daemon import http_status
from smeg.client.redaction import problem_fields, redacted
from smeg.errors import FieldProblem, Problem, SmegError
from smeg.util.notation import short_repr

V1_PREFIX = "/api/v1"
_SECRET_FIELDS = ("token", "bootstrap", "secret", "url")
"""The fields whose values must not appear in error messages."""
_MAX_REPORTED_ERRORS = 5


def json_response(content: object, status: int = 200) -> Response:
    return Response(orjson.dumps(content), status, media_type="application/json")


def error_response(status: int, problem: Problem, reasons: Mapping[str, str] | None = None) -> Response:
    """`reasons` says what is wrong with each field of the request."""
    if isinstance(problem, FieldProblem):
        reasons = {problem.field: problem.reason}
    fields = {"fields": {redacted(name): redacted(reason) for name, reason in reasons.items()}} if reasons else {}
    return json_response({"error": {**with_action(problem_fields(problem)), **fields}}, status)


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
        errors = error.errors()[:_MAX_REPORTED_ERRORS]
        message = "; ".join(map(_validation_message, errors))
        reasons = {_field_of(each): _reason(each) for each in reversed(errors) if _is_about_value(each)}
        # A reason says all about a value, and a form shows it to people who never see the request.
        hint = "" if all(map(_is_about_value, errors)) else "see /api/openapi.json for the expected form"
        problem = Problem("bad-request", message, hint)
        return error_response(422, problem, reasons)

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


def _field_of(error: Any) -> str:
    """The field of a pydantic validation error, or else the part of the request, such as `body`."""
    location, *field_path = error["loc"]
    return str(field_path[0] if field_path else location)


def _is_about_value(error: Any) -> bool:
    return len(error["loc"]) > 1 and error["type"] not in ("json_invalid", "missing", "extra_forbidden")


def _validation_message(error: Any) -> str:
    """Format a pydantic validation error: the field, the value that was sent, and what is wrong with it."""
    field = _field_of(error)
    match error["type"]:
        case "json_invalid":
            return f"{error['loc'][0]}: is not valid JSON at character {error['loc'][-1]}: {_reason(error)}"
        case "missing":
            return f"{field} is missing"
        case "extra_forbidden":
            return f"{short_repr(field)} is not known"
    return f"{field}: {_reason(error)}"


def _reason(error: Any) -> str:
    context = error.get("ctx") or {}  # Its `error` is the exception of a validator or of the JSON parser.
    reason = str(context.get("error", "")) or str(error["msg"])
    if not _is_about_value(error):
        return reason
    if error["type"] == "too_long":
        return f"{len(error['input'])} are too many; at most {context['max_length']} fit"
    if _field_of(error) in _SECRET_FIELDS:
        return reason
    return _with_value_first(reason, short_repr(error["input"]))


def _with_value_first(reason: str, value: str) -> str:
    """Make the value the subject: pydantic's "Input should be …" becomes "5 should be …", and our validators'
    "is 5, which is …" and "is …" become "5 is …". Any other reason stays, and is only less fluent.
    The validators are shared with the configuration file, whose errors have the key as their subject."""
    reason = re.sub("^(Input|String|List) (?=should)", "", reason)
    reason = reason.replace(f"is {value}, which ", f"{value} ")
    lacks_subject = reason.startswith(("should ", "is ", "has ")) and value not in reason
    return f"{value} {reason}" if lacks_subject else reason
