"""Defines the click parameter types and options that commands share, with tab completion of names from the daemon.

Some types are plain functions, which click accepts: each takes the typed text, and raises `click.BadParameter`.
An omitted MESH argument defaults to this node's only mesh; `only_mesh` finds it, or explains why there is none.
"""

import re
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial, wraps
from pathlib import Path
from shlex import quote
from typing import Any, cast

import click

from smeg.cli.settings import CliSettings, DaemonClient
from smeg.commands.declaration import Call, Fields
from smeg.commands.members import MACHINE_NAMES, MachineNames
from smeg.commands.meshes import DORMANT_MESHES, LIST_MESHES, MeshRow
from smeg.commands.node import STATUS
from smeg.commands.values import SHORT_ID_LENGTH, ProblemRow
from smeg.edges.system.argument_types import parse_argument
from smeg.errors import LocalError, SmegError
from smeg.problems.members import EVICTED, REPLACED_BY_RESTORE
from smeg.util import notation
from smeg.util.dns_labels import LABEL_RULE, label

FILE = click.Path(path_type=Path)
_COMPLETION_TIMEOUT_SECONDS = 1.0
_MAX_COMPLETIONS = 200
_MIN_ID_PREFIX = 4
"""During completion, a shorter word is not treated as the prefix of a mesh id."""
_FROM_COMMAND_LINE = click.core.ParameterSource.COMMANDLINE


def config_option[F: Callable[..., Any]](command: F) -> F:
    """Add the option --config to a command, as its argument `config_file`."""
    text = "The configuration file. Default: the one that smeg-node reads."
    return click.option("--config", "config_file", type=FILE, metavar="FILE", help=text)(command)


owner_option = click.option("--owner", metavar="NAME", help="The person who owns it, for `user:NAME` in the ACL.")
offline_option = click.option(
    "--offline", is_flag=True, help="Proceed even if no member answers, which may overwrite another admin's change."
)


def output_option[F: Callable[..., Any]](text: str) -> Callable[[F], F]:
    """The option --output with this help text. Its value is None for standard output."""

    def file_or_none(context: click.Context, parameter: click.Parameter, path: Path | None) -> Path | None:
        return None if str(path) == "-" else path

    file = click.Path(path_type=Path, allow_dash=True)
    return click.option("--output", type=file, metavar="FILE", callback=file_or_none, help=text)


def one_of(words: Sequence[str]) -> click.Choice[str]:
    return click.Choice(words, case_sensitive=False)


class Duration(click.types.IntParamType):
    """A duration such as `90s`, `1h30m` or `7d`, converted to whole seconds. The daemon checks the upper limit too, but
    only here can the error quote what the user typed."""

    name = "duration"

    def __init__(self, longest_seconds: int, may_be_zero: bool = False) -> None:
        self._longest_seconds = longest_seconds
        self._may_be_zero = may_be_zero

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> int:
        exact = parse_argument(notation.read_duration, value)
        if round(exact) < 1 and not (self._may_be_zero and exact == 0):
            self.fail(f"{value!r} is less than a second", param, ctx)
        if round(exact) > self._longest_seconds:
            typed = f"{param.opts[0]} {value}" if param is not None else value
            longest = notation.duration_text(self._longest_seconds)
            raise LocalError("bad-argument", f"{typed} is too long", f"give at most {longest}")
        return round(exact)


def name(text: str) -> str:
    """A valid name for a node or a mesh, unchanged."""
    try:
        label(text)
    except ValueError as error:
        raise click.BadParameter(f"it {error}; a name is {LABEL_RULE}") from None
    return text


class KnownName(click.types.StringParamType):
    """The name of a mesh, member or the like. Any text is accepted; `list_names` supplies the tab completions."""

    name = "text"

    def __init__(self, list_names: Callable[[click.Context], list[str]]) -> None:
        self._list_names = list_names

    def shell_complete(
        self, ctx: click.Context, param: click.Parameter, incomplete: str
    ) -> list[click.shell_completion.CompletionItem]:
        # Imported late: only tab completion needs it.
        from click.shell_completion import CompletionItem

        try:
            names = self._list_names(ctx)
        except SmegError:
            return []
        # A shell would split a name with spaces into several words, and could misinterpret special characters.
        shell_safe = (name for name in dict.fromkeys(names) if re.fullmatch(r"[\w.-]+", name))
        return [CompletionItem(name) for name in shell_safe if name.startswith(incomplete)][:_MAX_COMPLETIONS]


def _mesh_names(context: click.Context) -> list[str]:
    return [row["name"] for row in _ask_for_completion(context, LIST_MESHES({}))["meshes"]]


def _chosen_meshes(context: click.Context) -> list[str]:
    mesh = context.params.get("mesh")
    return [mesh] if isinstance(mesh, str) else _mesh_names(context)


def _machine_names(context: click.Context) -> list[MachineNames]:
    return [_ask_for_completion(context, MACHINE_NAMES({"mesh": mesh})) for mesh in _chosen_meshes(context)]


def _member_names(context: click.Context) -> list[str]:
    return [name for each in _machine_names(context) for name in each["members"]]


def _device_names(context: click.Context) -> list[str]:
    return [name for each in _machine_names(context) for name in each["devices"]]


def _member_and_device_names(context: click.Context) -> list[str]:
    return [name for each in _machine_names(context) for name in (*each["members"], *each["devices"])]


def _token_ids(context: click.Context) -> list[str]:
    # Imported late: only tab completion needs it.
    from smeg.client.token_list import fetch_tokens

    ask = partial(_ask_for_completion, context)
    token_lists = (fetch_tokens(ask, mesh, everything=False) for mesh in _chosen_meshes(context))
    return [row["id"] for each in token_lists for row in each["tokens"]]


def known_meshes(context: click.Context) -> list[MeshRow]:
    """This node's meshes; empty if the daemon does not respond."""
    try:
        return _ask_for_completion(context, LIST_MESHES({}))["meshes"]
    except SmegError:
        return []


def _ask_for_completion[R: Fields](context: click.Context, call: Call[R]) -> R:
    return (context.find_object(CliSettings) or CliSettings()).ask(call, _COMPLETION_TIMEOUT_SECONDS)


class _MeshName(KnownName):
    """Records the mesh that the user has named, for the messages of the command."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        mesh: str = super().convert(value, param, ctx)
        if ctx is not None:
            ctx.ensure_object(CliSettings).mesh = mesh
        return mesh


MESH = _MeshName(_mesh_names)
NODE = KnownName(_member_names)
DEVICE = KnownName(_device_names)
NODE_OR_DEVICE = KnownName(_member_and_device_names)
_MACHINES = (NODE, DEVICE, NODE_OR_DEVICE)
TOKEN_ID = KnownName(_token_ids)


class FileOrText(click.types.StringParamType):
    """Any text, unchanged. A shell completes it as the name of a file."""

    def shell_complete(
        self, ctx: click.Context, param: click.Parameter, incomplete: str
    ) -> list[click.shell_completion.CompletionItem]:
        return FILE.shell_complete(ctx, param, incomplete)


class ReplaceableArgument(click.Argument):
    """A last argument that is required, unless `is_replaced` holds for the parameter names of the given options."""

    def __init__(self, param_decls: Sequence[str], is_replaced: Callable[[Container[str]], bool], **attrs: Any) -> None:
        super().__init__(param_decls, **attrs)
        self.is_replaced = is_replaced

    def handle_parse_result(
        self, ctx: click.Context, opts: Mapping[str, Any], args: list[str]
    ) -> tuple[Any, list[str]]:
        name = str(self.name)
        if self.is_replaced(opts) and not isinstance(opts.get(name), str):
            ctx.params[name] = None
            return None, args
        return super().handle_parse_result(ctx, opts, args)


class MeshArgument(click.Argument):
    """An optional first argument, usually MESH, that precedes required arguments.

    click assigns words to arguments from left to right. If one word is missing, this shifts all values to the right.
    """

    def handle_parse_result(
        self, ctx: click.Context, opts: Mapping[str, Any], args: list[str]
    ) -> tuple[Any, list[str]]:
        later = _arguments(ctx)[1:]
        if args and later and self.type is MESH and not ctx.resilient_parsing:
            ctx.fail(f"{_takes(ctx, later)} after MESH; unexpected extra argument: {' '.join(args)}")
        names = [str(each.name) for each in _arguments(ctx) if not _is_replaced(each, opts)]
        *earlier, last = (opts.get(name) for name in names)
        last_is_unset = not isinstance(last, str)  # It is then click's marker for "no value".
        if last_is_unset and self._is_omitted(ctx, earlier):
            # This argument takes the marker. Mutate `opts` in place: click passes it on to the later arguments.
            cast("dict[str, Any]", opts).update(zip(names, [last, *earlier], strict=True))
        return super().handle_parse_result(ctx, opts, args)

    def _is_omitted(self, ctx: click.Context, values: Sequence[object]) -> bool:
        """Whether this argument was omitted, given the `values` of all arguments but the last, which got no word."""
        if not ctx.resilient_parsing:
            return _arguments(ctx)[-1].required and all(isinstance(each, str) for each in values)
        # During completion the word count says nothing, so check whether the first word names a mesh.
        first_word = values[0] if values else None
        if self.type is not MESH or not isinstance(first_word, str):
            return False
        return not any(names_mesh(first_word, mesh) for mesh in known_meshes(ctx))

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[click.shell_completion.CompletionItem]:
        """If MESH was omitted, or this node has only one mesh, complete the next argument instead."""
        later = _arguments(ctx)[1:] if self.type is MESH else []
        missing = [each for each in later if ctx.get_parameter_source(str(each.name)) is not _FROM_COMMAND_LINE]
        if missing != later:  # MESH was omitted, so the typed words have been shifted to the later arguments.
            return missing[0].shell_complete(ctx, incomplete) if missing else []
        if missing and len(known_meshes(ctx)) <= 1:
            return missing[0].shell_complete(ctx, incomplete) or super().shell_complete(ctx, incomplete)
        return super().shell_complete(ctx, incomplete)


def names_mesh(word: str, mesh: MeshRow) -> bool:
    is_id_prefix = len(word) >= _MIN_ID_PREFIX and mesh["id"].startswith(word)
    return word == mesh["name"] or is_id_prefix


def _arguments(context: click.Context) -> list[click.Argument]:
    return [each for each in context.command.params if isinstance(each, click.Argument)]


def _is_replaced(argument: click.Argument, opts: Mapping[str, Any]) -> bool:
    return isinstance(argument, ReplaceableArgument) and argument.is_replaced(opts)


def _takes(context: click.Context, given: Sequence[click.Argument]) -> str:
    """Say that the command takes one of each of the arguments that were `given` after MESH."""
    nouns = ["machine" if each.type in _MACHINES else each.human_readable_name for each in given]
    takes = " and ".join(f"one {noun}" for noun in nouns) or "no machine"
    condition = "" if given == _arguments(context)[1:] else " with these options"
    return f"`{context.command_path.partition(' ')[2]}` takes {takes}{condition}"


@contextmanager
def explaining_surplus_word(word: str) -> Iterator[None]:
    """If the `word` in the place of MESH is no mesh, say what the command takes: it may be one argument too many."""
    try:
        yield
    except LocalError as error:
        context = click.get_current_context()
        if error.problem.code != "unknown-mesh":
            raise
        if len(_arguments(context)) == 1:
            on = next((each for each in context.command.params if "--on" in each.opts), None)
            if on is None or context.params[str(on.name)] is not None:
                raise
            command = f"smeg-cli {context.command_path.partition(' ')[2]} --on {quote(word)}"
            message = f"{word!r} was read as MESH, but this node has no such mesh"
            raise LocalError(error.problem.code, message, f"for a machine, run `{command}`") from None
        given = [each for each in _arguments(context)[1:] if context.params[str(each.name)] is not None]
        message = f"{_takes(context, given)}, so {word!r} was read as MESH, but this node has no such mesh"
        raise LocalError(error.problem.code, message, error.problem.hint) from None


def _default_mesh(settings: CliSettings, values: Mapping[str, Any]) -> str:
    mesh = only_mesh(settings)
    settings.has_one_mesh = True
    return mesh


def mesh_argument[F: Callable[..., Any]](
    command: F, default: Callable[[CliSettings, Mapping[str, Any]], str] = _default_mesh
) -> F:
    """Add the optional argument MESH to a command. `default` gets the values of the other parameters."""

    @wraps(command)
    def with_mesh(*args: Any, mesh: str | None, **kwargs: Any) -> Any:
        settings = click.get_current_context().ensure_object(CliSettings)
        if mesh is None:
            return command(*args, mesh=default(settings, kwargs), **kwargs)
        with explaining_surplus_word(mesh):
            return command(*args, mesh=mesh, **kwargs)

    return cast("F", click.argument("mesh", cls=MeshArgument, type=MESH, required=False)(with_mesh))


def mesh_or_dormant_argument[F: Callable[..., Any]](command: F) -> F:
    """Like `mesh_argument`. On a node that is in no mesh, MESH defaults to the one from which it was evicted."""
    return mesh_argument(command, _default_or_dormant_mesh)


def _default_or_dormant_mesh(settings: CliSettings, values: Mapping[str, Any]) -> str:
    meshes = settings.ask(LIST_MESHES({}))["meshes"]
    names: list[str] = []
    if not meshes:
        names = sorted(each["name"] for each in settings.ask(DORMANT_MESHES({}))["meshes"])
    if len(names) > 1:
        raise click.UsageError(f"this node was evicted from {len(names)} meshes; choose one of {', '.join(names)}")
    mesh = names[0] if names else only_mesh_of(settings, meshes)
    settings.has_one_mesh = True
    return mesh


def mesh_labels(meshes: Sequence[MeshRow]) -> list[str]:
    """The word that selects each mesh: its name or, if another mesh has that too, its short id."""
    names = [mesh["name"] for mesh in meshes]
    return [mesh["name"] if names.count(mesh["name"]) == 1 else mesh["id"][:SHORT_ID_LENGTH] for mesh in meshes]


def only_mesh(daemon: DaemonClient) -> str:
    """The name of this node's only mesh. Raises `UsageError`, `LocalError`."""
    return only_mesh_of(daemon, daemon.ask(LIST_MESHES({}))["meshes"])


def only_mesh_of(daemon: DaemonClient, meshes: Sequence[MeshRow]) -> str:
    names = [mesh["name"] for mesh in meshes]
    if len(names) == 1:
        return names[0]
    if names:
        labelled = zip(names, mesh_labels(meshes), strict=True)
        choices = [name if name == label else f"{name} ({label})" for name, label in labelled]
        raise click.UsageError(f"this node is in {len(names)} meshes; choose one of {', '.join(sorted(choices))}")

    if evicted := eviction_problem(daemon):
        raise LocalError("unknown-mesh", f"this node is not in a mesh: {evicted['message']}", evicted["hint"])
    hint = "create one with `smeg-cli new-mesh NAME`, or join one with `smeg-cli up CODE`"
    raise LocalError("unknown-mesh", "this node is not in a mesh", hint)


def eviction_problem(daemon: DaemonClient) -> ProblemRow | None:
    """The problem in `status` if this node was evicted or replaced by another machine, and has not joined again."""
    problems = daemon.ask(STATUS({}))["problems"]
    codes = (EVICTED.code, REPLACED_BY_RESTORE.code)
    return next((each for each in problems if each["code"] in codes), None)
