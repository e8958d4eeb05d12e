"""Generates FastAPI routes from type hints: for each command with `http`, and for each function with `@operation`."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from inspect import Parameter, Signature, getdoc, signature
from typing import Annotated, Any, TypeVar, get_type_hints

from fastapi import APIRouter, Path, Query, Request, Response

from smeg.api.daemon import Daemon, DaemonParam
from smeg.api.request_types import request_type
from smeg.api.responses import json
from smeg.api.schemas import body_model, field_documentation, response_type
from smeg.commands.catalogue import COMMANDS
from smeg.commands.checking import fields_of
from smeg.commands.declaration import A, Command, Http, R

T = TypeVar("T")
Function = Callable[[Daemon, A], T]
F = TypeVar("F", bound=Callable[..., object])


def declared_operations() -> APIRouter:
    """The operations that only forward one command to the daemon, and return its response."""
    router = APIRouter()
    for command in COMMANDS:
        if command.http is not None:
            name, forward = command.name.replace("-", "_"), _forwarder(command)
            _add_route(router, command.http, name, command.summary, command.arguments, command.answer, forward)
    return router


def _forwarder(command: Command[A, R]) -> Function[A, R]:
    return lambda daemon, arguments: daemon.ask(command(arguments))


def operation(router: APIRouter, http: Http) -> Callable[[F], F]:
    """A decorator that registers a function as an operation, described by its name, its docstring and its type hints.
    The function takes `daemon` and `arguments`, and optionally `request`."""

    def add(function: F) -> F:
        hints, summary = get_type_hints(function), getdoc(function) or ""
        _add_route(router, http, function.__name__, summary, hints["arguments"], hints["return"], function)
        return function

    return add


def _add_route(
    router: APIRouter, http: Http, name: str, summary: str, arguments: type, answer: type, function: Callable[..., Any]
) -> None:
    """Register `function` as a route. `arguments` and `answer` are the types of its request and its response."""
    takes_request = "request" in signature(function).parameters

    def endpoint(daemon: Daemon, request: Request, body: Any = None, **parameters: object) -> Response:
        values = {name.removesuffix("_"): value for name, value in parameters.items() if value is not None}
        if body is not None:
            values |= body.model_dump(exclude_none=True)
        return json(function(daemon, values, *([request] if takes_request else [])), http.status)

    # FastAPI takes the inputs of an operation from its signature.
    endpoint.__signature__ = Signature(list(_parameters(http, arguments)))  # type: ignore[attr-defined]
    router.add_api_route(
        http.path,
        endpoint,
        methods=[http.method],
        name=http.name or name,
        description=summary,
        status_code=http.status,
        response_model=response_type(answer),
    )


def _parameters(http: Http, arguments: type) -> Iterator[Parameter]:
    def parameter(name: str, annotation: Any, is_required: bool = True) -> Parameter:
        default = Parameter.empty if is_required else None
        return Parameter(name, Parameter.KEYWORD_ONLY, annotation=annotation, default=default)

    yield parameter("daemon", DaemonParam)
    yield parameter("request", Request)
    in_body = []
    for name, field in fields_of(arguments).items():
        if f"{{{name}}}" in http.path:
            yield parameter(name, Annotated[request_type(field.type), Path(**field_documentation(arguments, name))])
        elif http.method in ("GET", "DELETE") or name in http.query:
            # The name may be a keyword of Python, such as `for`.
            query = Query(alias=name, **field_documentation(arguments, name))
            yield parameter(f"{name}_", Annotated[request_type(field.type), query], field.is_required)
        else:
            in_body.append(name)
    if in_body:
        yield parameter("body", body_model(arguments, in_body))
