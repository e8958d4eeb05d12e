"""Provides what all smeg-cli commands share: the global options, error reporting and exit statuses.

No command exits with a traceback. Errors go to standard error as text and, with --json, to standard output as an
object. Join tokens are redacted from messages, in case one was passed as an argument by mistake.
"""

import atexit
import gc
import io
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import Any, NoReturn

import click
from click.exceptions import NoArgsIsHelpError

from smeg.cli.legacy_syntax import translate_legacy_syntax
from smeg.cli.output import print_labelled
from smeg.cli.parameters import one_of
from smeg.cli.sections import SectionedGroup
from smeg.cli.settings import FORMATS, MACHINE_FORMATS, CliSettings
from smeg.cli.suggestions import advice_for
from smeg.client.redaction import problem_fields, without_token
from smeg.commands.values import ProblemRow
from smeg.edges.system.argument_types import seconds
from smeg.edges.system.standard_streams import drop_unwritten, is_output_error, open_closed_streams
from smeg.errors import Problem, SmegError
from smeg.util.replacing import replace

FAILED = 1
USAGE = 2
UNHEALTHY = 3
"""The command ran, and found a problem."""
INTERRUPTED = 130
_COLOURS = {"error": "red", "hint": "cyan", "done": "green", "pending": "yellow"}
_DEFAULT_HINT = "`smeg-cli status` shows whether smeg-node has a problem"
_TARGET_IS_GONE = "unknown-node", "unknown-owner", "unknown-static", "not-an-admin"


def _store_option(context: click.Context, parameter: click.Parameter, value: object) -> None:
    settings = context.ensure_object(CliSettings)
    was_given = value is not None and value is not False
    if was_given and parameter.name is not None:
        setattr(settings, parameter.name, value)


def shared_options[F: Callable[..., Any]](command: F, formats: Sequence[str] = FORMATS) -> F:
    """Add --socket, --json, --format and --timeout to a command. Their values go to the context's `CliSettings`."""
    for option in (
        click.option("--timeout", type=seconds, metavar="TIME", expose_value=False,
                     callback=_store_option, help="How long to wait for smeg-node, such as 30s."),
        click.option("--format", type=one_of(formats), expose_value=False, callback=_store_option,
                     help="The output format."),
        click.option("--json", is_flag=True, expose_value=False, callback=_store_option, help="Print JSON."),
        click.option("--socket", type=click.Path(path_type=Path), metavar="PATH", expose_value=False,
                     callback=_store_option, help="The control socket of smeg-node."),
    ):  # fmt: skip
        command = option(command)
    return command


def with_settings(command: Callable[..., Any], formats: Sequence[str] = FORMATS) -> Callable[..., Any]:
    """Add the `shared_options` to a command, and pass their `CliSettings` as its first argument."""
    return shared_options(click.make_pass_decorator(CliSettings, ensure=True)(command), formats)


class UsageErrorWithHint(click.UsageError):
    def __init__(self, message: str, hint: str) -> None:
        super().__init__(message)
        self.hint = hint


class Program(SectionedGroup):
    """The top-level group. It translates legacy syntax, and turns exceptions into messages and exit statuses."""

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        is_completing = ctx.resilient_parsing  # click sets this during shell completion.
        advice = None if is_completing else advice_for(args)
        if advice:
            ctx.fail(advice)
        return super().resolve_command(ctx, args)

    def invoke(self, ctx: click.Context) -> Any:
        status = super().invoke(ctx)
        if not ctx.ensure_object(CliSettings).is_undelivered:
            return status
        # Imported late: a command that succeeds does not need it.
        from smeg.client.undelivered import undelivered_problem

        problem = undelivered_problem()
        report("problem", problem.message)
        report("hint", problem.hint)
        return UNHEALTHY

    def main(
        self,
        args: Sequence[str] | None = None,
        prog_name: str | None = None,
        complete_var: str | None = None,
        standalone_mode: bool = True,
        **extra: Any,
    ) -> Any:
        """Run a command, and exit. `standalone_mode` is ignored, because this method reports all errors itself."""
        # Skip the garbage collection at exit, which takes a tenth of a short command's run time.
        atexit.register(gc.freeze)
        open_closed_streams()
        for stream in (sys.stdout, sys.stderr):
            if isinstance(stream, io.TextIOWrapper):
                # Escape the characters that the terminal's encoding lacks, instead of raising.
                stream.reconfigure(errors="backslashreplace")

        words = list(sys.argv[1:] if args is None else args)
        settings = extra.setdefault("obj", CliSettings())
        try:
            translated = translate_legacy_syntax(words)
            status = super().main(translated, prog_name or "smeg-cli", complete_var, standalone_mode=False, **extra)
            sys.stdout.flush()
        except BrokenPipeError:
            _exit(FAILED)
        except click.Abort, KeyboardInterrupt:
            _exit(INTERRUPTED)
        except NoArgsIsHelpError as error:
            error.show()
            sys.exit(USAGE)
        except Exception as error:
            # The hint needs the settings, and click has closed the context of the command.
            with click.Context(self, obj=settings):
                _fail(error, settings, _machine_format(words))
        sys.exit(status if isinstance(status, int) else 0)


def _machine_format(words: Sequence[str]) -> str | None:
    """`json` or `yaml` if the command line asks for it. This works even if click cannot parse the line."""
    if "--json" in words:
        return "json"
    words = [word.lower() for word in words]
    for name in MACHINE_FORMATS:
        if f"--format={name}" in words or ("--format", name) in pairwise(words):
            return name
    return None


def _fail(error: Exception, settings: CliSettings, machine_format: str | None) -> NoReturn:
    problem, status = _problem_and_exit_status(error)
    if problem.code in ("internal", "unknown-command"):
        # Imported late: a command that succeeds does not need it.
        from smeg.cli.older_daemon import older_daemon_problem

        problem = older_daemon_problem(settings) or problem
    if problem.code in _TARGET_IS_GONE and settings.has_asked:
        from smeg.client.undelivered import with_undelivered_changes

        with suppress(SmegError):  # The command's own error is reported in any case.
            problem = with_undelivered_changes(problem, settings.ask)
    # If standard output has failed, another write could flush the rest of the buffered result.
    if machine_format is not None and not is_output_error(error):
        with suppress(OSError):
            CliSettings(format=machine_format).write({"error": problem_fields(problem)})
    with suppress(OSError):
        report_error(problem)
    _exit(status)


def _problem_and_exit_status(error: Exception) -> tuple[Problem, int]:
    match error:
        case SmegError():
            return replace(error.problem, hint=error.problem.hint or _DEFAULT_HINT), FAILED
        case UsageErrorWithHint():
            return Problem("usage", error.message, error.hint), USAGE
        case click.ClickException():
            context = error.ctx if isinstance(error, click.UsageError) else None
            name = context.command_path if context is not None else "smeg-cli"
            # click lists the possible values on separate lines, with tabs.
            message = " ".join(error.format_message().split())
            return Problem("usage", message, f"see `{name} --help`"), error.exit_code
        case OSError(strerror=str(reason)) if is_output_error(error):
            message = f"cannot write the output: {reason}"
            return Problem("output-failed", message, "redirect the output elsewhere"), FAILED
        case OSError(strerror=str(reason)):
            message = f"{reason}: {error.filename}" if error.filename else reason
            return Problem("system", message, "`smeg-cli doctor` checks this host for problems"), FAILED
        case _:
            # The text of the exception may contain secrets from the input.
            hint = "after an upgrade, run `smeg-cli service restart` first; if that does not help, please report it"
            return Problem("internal", f"smeg-cli has a bug: {type(error).__name__}", hint), FAILED


def report(label: str, text: str) -> None:
    """Print `label: text` on standard error, with join tokens redacted and control characters escaped."""
    if label == "done" and _is_undelivered():
        label = "pending"
    print_labelled(label, without_token(text), _COLOURS.get(label, "cyan"), err=True)


def _is_undelivered() -> bool:
    context = click.get_current_context(silent=True)
    settings = context.find_object(CliSettings) if context else None
    return settings is not None and settings.is_undelivered


def show_warning(settings: CliSettings, warning: str | None) -> None:
    """Print the warning in a result, if it has one. Output for scripts contains it already."""
    if warning and settings.machine_format is None:
        report("warning", warning)


def show_done(settings: CliSettings, result: Mapping[str, object], message: str) -> None:
    """Print `result` in a machine-readable format if one was chosen, and otherwise `done: message`."""
    settings.show(result, lambda _: report("done", message))


def report_with_hint(label: str, problem: ProblemRow) -> None:
    report(label, problem["message"])
    report("hint", problem["hint"])


def report_error(problem: Problem) -> None:
    report("error", problem.message)
    if problem.hint:
        report("hint", problem.hint)


def _exit(status: int) -> NoReturn:
    drop_unwritten()
    sys.exit(status)
