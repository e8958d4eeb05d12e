"""Generates FastAPI routes from type hints: for each command with `http`, and for each function with `@operation`."""

from collections.abc import Callable, Iterator, Mapping
from functools import partial
from inspect import Parameter, Signature, getdoc, signature
from typing import Annotated, Any, get_type_hints

from fastapi import APIRouter, Path, Query, Request, Response

from smeg.api.advice import with_advice
from smeg.api.daemon import Daemon, DaemonParam
from smeg.api.idempotency import fingerprint
from smeg.api.request_types import request_type
from smeg.api.responses import json_response
from smeg.api.schemas import body_model, field_documentation, response_type
from smeg.commands.catalogue import COMMANDS
from smeg.commands.checking import fields_of
from smeg.commands.declaration import Command, Fields, Http

type Function[A: Fields, T] = Callable[[Daemon, A], T]
_QUERY_SUFFIX = "_"
"""Turns the name of a query parameter into an identifier, because it may be a keyword of Python, such as `for`."""


def declared_operations() -> APIRouter:
    """The operations that only forward one command to the daemon, and return its response."""
    router = APIRouter()
    for command in COMMANDS:
        if command.http is not None:
            name = command.name.replace("-", "_")
            hints = {"arguments": command.arguments, "return": command.answer}
            _add_route(router, command.http, _forwarder(command), hints, name=name, summary=command.summary)
    return router


def _forwarder[A: Fields, R: Fields](command: Command[A, R]) -> Function[A, R]:
    return lambda daemon, arguments: daemon.ask(command(arguments))


def operation[F: Callable[..., object]](router: APIRouter, http: Http) -> Callable[[F], F]:
    """A decorator that registers a function as an operation, described by its name, its docstring and its type hints.
    The function takes `daemon` and `arguments`, and optionally `request`."""

    def add(function: F) -> F:
        name = function.__name__
        summary = getdoc(function) or ""
        _add_route(router, http, function, get_type_hints(function), name=name, summary=summary)
        return function

    return add


def _add_route(
    router: APIRouter, http: Http, function: Callable[..., Any], hints: Mapping[str, Any], *, name: str, summary: str
) -> None:
    """Register `function` as a route. `hints` has the types of its `arguments` and of its `return` value."""
    takes_request = "request" in signature(function).parameters

    def endpoint(daemon: Daemon, request: Request, body: Any = None, **parameters: object) -> Response:
        values = {key.removesuffix(_QUERY_SUFFIX): value for key, value in parameters.items() if value is not None}
        if body is not None:
            values |= body.model_dump(exclude_none=True)
        act = partial(function, daemon, values, request) if takes_request else partial(function, daemon, values)
        result = request.app.state.outcomes.once(fingerprint(request, values), act)
        return json_response(with_advice(result), http.status)

    # FastAPI takes the inputs of an operation from its signature.
    endpoint.__signature__ = Signature(list(_parameters(http, hints["arguments"])))  # type: ignore[attr-defined]
    router.add_api_route(
        http.path,
        endpoint,
        methods=[http.method],
        name=http.name or name,
        description=summary,
        status_code=http.status,
        response_model=response_type(hints["return"]),
    )


def _parameters(http: Http, arguments: type) -> Iterator[Parameter]:
    """The signature of an endpoint. Each field of `arguments` goes into the path, the query or the body."""

    def parameter(name: str, annotation: Any, is_required: bool = True) -> Parameter:
        default = Parameter.empty if is_required else None
        return Parameter(name, Parameter.KEYWORD_ONLY, annotation=annotation, default=default)

    yield parameter("daemon", DaemonParam)
    yield parameter("request", Request)
    in_body = []
    for name, field in fields_of(arguments).items():
        if name in http.internal:
            continue
        if f"{{{name}}}" in http.path:
            in_path = Path(**field_documentation(arguments, name))
            yield parameter(name, Annotated[request_type(field.type), in_path])
        elif http.method in ("GET", "DELETE") or name in http.query:
            query = Query(alias=name, **field_documentation(arguments, name))
            yield parameter(name + _QUERY_SUFFIX, Annotated[request_type(field.type), query], field.is_required)
        else:
            in_body.append(name)
    if in_body:
        yield parameter("body", body_model(arguments, in_body))
