"""Implements `smeg-cli manual`, which builds the man page from click's help texts, or prints a page of the docs."""

import inspect
import re
import sys
from collections.abc import Iterator
from importlib import resources
from importlib.resources.abc import Traversable

import click

from smeg import __version__
from smeg.cli.parameters import KnownName
from smeg.cli.program import with_settings
from smeg.cli.sections import first_sentence, subcommands
from smeg.cli.settings import CliSettings

_PROGRAM = "smeg-cli"
_SHARED_OPTIONS = ("socket", "json", "format", "timeout", "help")
_FILES = (
    ("/etc/smegmesh/node.yaml", "The configuration of smeg-node. Without root: ~/.config/smegmesh/node.yaml."),
    ("/var/lib/smegmesh/node.yaml", "The configuration of smeg-node where /etc is read-only."),
    ("/run/smegmesh/control.sock", "The socket of smeg-node. Without root: it is in $XDG_RUNTIME_DIR/smegmesh."),
)


def _pages() -> dict[str, Traversable]:
    """The pages of the folder docs by name. Installed packages have that folder as `smeg/pages`."""
    top = resources.files("smeg") / "pages"
    folders = [entry for entry in (top, *top.iterdir()) if entry.is_dir()]
    pages = {}
    for folder in folders:
        for file in folder.iterdir():
            if file.name.endswith(".md"):
                pages[file.name.removesuffix(".md")] = file
    return pages


@click.command()
@click.argument("page", type=KnownName(lambda _: sorted(_pages())), required=False)
@with_settings
@click.pass_context
def manual(context: click.Context, settings: CliSettings, page: str | None) -> None:
    """Show the manual, or a PAGE of the documentation, such as dns.

    In a pipe, the output is a man page: `smeg-cli manual | man -l -`.
    """
    root = context.find_root().command
    assert isinstance(root, click.Group)
    if settings.machine_format is None and sys.stdout.isatty():
        click.echo_via_pager(_manual_text(root) if page is None else _documentation(page))
    else:
        settings.show_text("manual", manual_page(root, _PROGRAM) if page is None else _documentation(page))


def _manual_text(program: click.Group) -> str:
    """The help of all commands as plain text. The shared options are listed only once."""
    formatter = click.HelpFormatter()

    def write(command: click.Command, context: click.Context) -> None:
        with formatter.section(context.command_path):
            formatter.write_usage(context.command_path, " ".join(command.collect_usage_pieces(context)))
            command.format_help_text(context, formatter)
            options = command.params if command is program else _own_options(command)
            records = []
            for option in options:
                if record := option.get_help_record(context):
                    records.append(record)
            if records:
                with formatter.section("Options"):
                    formatter.write_dl(records)
        if isinstance(command, click.Group):
            for name, subcommand in subcommands(command).items():
                write(subcommand, click.Context(subcommand, info_name=name, parent=context))

    write(program, click.Context(program, info_name=_PROGRAM))
    formatter.write_paragraph()
    formatter.write_text(f"`{_PROGRAM} manual PAGE` shows one of these pages: {', '.join(sorted(_pages()))}.")
    return formatter.getvalue()


def _own_options(command: click.Command) -> list[click.Parameter]:
    options = [parameter for parameter in command.params if isinstance(parameter, click.Option)]
    return [option for option in options if option.name not in _SHARED_OPTIONS and not option.hidden]


def _documentation(page: str) -> str:
    pages = _pages()
    if page not in pages:
        raise click.BadParameter(f"there is no page {page!r}; the pages are {', '.join(sorted(pages))}")
    return pages[page].read_text(encoding="utf-8")


def manual_page(program: click.Group, name: str) -> str:
    """The manual page of a group of commands, from their help texts. The format is that of man(7), groff_char(7)."""
    context = click.Context(program, info_name=name)
    summary = first_sentence(program).rstrip(".")
    lines = [
        f'.TH {name.upper()} 1 "" "smegmesh {__version__}" "User Commands"',
        ".SH NAME",
        f"{_escaped(name)} \\- {_escaped(summary[:1].lower() + summary[1:])}",
        ".SH SYNOPSIS",
        f".B {_escaped(name)}",
        "[\\fIOPTIONS\\fR] \\fICOMMAND\\fR [\\fIARGUMENTS\\fR]",
        ".SH DESCRIPTION",
        *_help_lines(program),
        ".SH COMMANDS",
    ]
    for command_name, command in subcommands(program).items():
        lines += _command_lines(command, click.Context(command, info_name=command_name, parent=context), command_name)
    lines += [".SH OPTIONS OF EVERY COMMAND", "They can come before or after the command."]
    for option in program.params:
        lines += _option_lines(option, context)
    lines.append(".SH FILES")
    for path, meaning in _FILES:
        lines += [".TP", f"\\fI{_escaped(path)}\\fR", _escaped(meaning)]
    lines += [".SH ENVIRONMENT", ".TP", "\\fBNO_COLOR\\fR", "Set it to turn colours off; see no\\-color.org."]
    return "\n".join([*lines, ""])


def _command_lines(command: click.Command, context: click.Context, name: str) -> Iterator[str]:
    arguments = [p.make_metavar(context) for p in command.params if isinstance(p, click.Argument)]
    own = _own_options(command)
    options = " [\\fIOPTIONS\\fR]" if own else ""
    yield f".SS {_escaped(' '.join([name, *arguments]))}{options}"
    yield from _help_lines(command)
    for option in own:
        yield from _option_lines(option, context)
    if isinstance(command, click.Group):
        for subname, subcommand in subcommands(command).items():
            subcontext = click.Context(subcommand, info_name=subname, parent=context)
            yield from _command_lines(subcommand, subcontext, f"{name} {subname}")


def _option_lines(option: click.Parameter, context: click.Context) -> Iterator[str]:
    if record := option.get_help_record(context):
        names, help_text = record
        yield from (".TP", f"\\fB{_escaped(names)}\\fR", _escaped(" ".join(help_text.split())) or "\\&")


def _help_lines(command: click.Command) -> Iterator[str]:
    paragraphs = re.split(r"\n\s*\n", inspect.cleandoc(command.help or ""))
    for number, paragraph in enumerate(paragraphs):
        if number > 0:
            yield ".PP"
        yield _escaped(" ".join(paragraph.split())) or "\\&"


def _escaped(text: str) -> str:
    """Escape text so that roff prints it unchanged. Dashes stay ASCII dashes, which can be copied into a shell."""
    escaped = text.replace("\\", "\\e").replace("-", "\\-").replace("'", "\\(aq").replace("`", "\\(ga")
    escaped = escaped.replace("^", "\\(ha").replace("~", "\\(ti")
    return f"\\&{escaped}" if escaped.startswith(".") else escaped
