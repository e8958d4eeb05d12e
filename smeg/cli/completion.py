"""Implements `smeg-cli completion`, which prints click's tab completion script for a shell."""

import click
from click.shell_completion import ShellComplete, get_completion_class

from smeg.cli.program import with_settings
from smeg.cli.settings import CliSettings

SHELLS = ("bash", "zsh", "fish")


@click.command()
@click.argument("shell", type=click.Choice(SHELLS))
@with_settings
def completion(settings: CliSettings, shell: str) -> None:
    """Print a script for tab completion in SHELL.

    To install the script, run the line for your shell:

        smeg-cli completion bash > /etc/bash_completion.d/smeg-cli

        smeg-cli completion zsh > "${fpath[1]}/_smeg-cli"

        smeg-cli completion fish > ~/.config/fish/completions/smeg-cli.fish
    """
    shell_class = get_completion_class(shell)
    assert shell_class is not None, "click knows these three"
    completer = shell_class(click.Group(), {}, "smeg-cli", "_SMEG_CLI_COMPLETE")
    # The `source` method of the subclass would start the shell to find out its version.
    settings.show_text("script", ShellComplete.source(completer))
