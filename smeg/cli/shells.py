"""`smeg-cli completion` and `manual`: prints completion scripts for shells, the manual page, and the documentation."""

from __future__ import annotations

from importlib import resources

import click

from smeg.cli.program import with_settings
from smeg.cli.sections import Sections
from smeg.cli.settings import CliSettings

SHELLS = ("bash", "zsh", "fish")
_PROGRAM, _VARIABLE = "smeg-cli", "_SMEG_CLI_COMPLETE"


@click.command()
@click.argument("shell", type=click.Choice(SHELLS))
@with_settings
def completion(settings: CliSettings, shell: str) -> None:
    """Print a script for tab completion in SHELL.

    bash: smeg-cli completion bash > /etc/bash_completion.d/smeg-cli

    zsh: smeg-cli completion zsh > "${fpath[1]}/_smeg-cli"

    fish: smeg-cli completion fish > ~/.config/fish/completions/smeg-cli.fish
    """
    # Slow to import.
    from click.shell_completion import ShellComplete, get_completion_class

    shell_class = get_completion_class(shell)
    assert shell_class is not None, "click knows these three"
    completer = shell_class(click.Group(), {}, _PROGRAM, _VARIABLE)
    # The `source` method of the subclass would start the shell to find out its version.
    text = ShellComplete.source(completer)
    settings.show({"script": text}, lambda _: click.echo(text, nl=False))


@click.command()
@click.argument("page", required=False)
@with_settings
@click.pass_context
def manual(context: click.Context, settings: CliSettings, page: str | None) -> None:
    """Print the manual page, or a PAGE of the documentation, such as dns.

    To read the manual page, type: smeg-cli manual | man -l -
    """
    root = context.find_root().command
    assert isinstance(root, Sections)
    from smeg.cli.manual import manual_page

    text = manual_page(root, _PROGRAM) if page is None else _documentation(page)
    settings.show({"manual": text}, lambda _: click.echo(text, nl=False))


def _documentation(page: str) -> str:
    """A page of the folder docs. Installed packages have it as `smeg/pages`."""
    pages = {file.name.removesuffix(".md"): file for file in (resources.files("smeg") / "pages").iterdir()
             if file.name.endswith(".md")}  # fmt: skip
    if page not in pages:
        raise click.BadParameter(f"there is no page {page!r}, but these: {', '.join(sorted(pages))}")
    return pages[page].read_text(encoding="utf-8")
