"""Runs a command in a guest whose kernel has WireGuard: `python -m tests.kernel.run -- COMMAND`."""

import os
import random
import sys

import click

from tests.kernel.debian import NoGuestError
from tests.kernel.emulated import emulated
from tests.kernel.guest import LAPTOP, run_in_guest
from tests.kernel.user_mode import user_mode


@click.command()
@click.option("--quick-clock", is_flag=True, help="The guest's clock is slow while it computes, and jumps over waits.")
@click.option("--qemu", is_flag=True, help="Use QEMU instead of User-Mode Linux.")
@click.option("--laptop", is_flag=True, help="Set the guest up like a laptop that runs Docker and smeg-node.")
@click.option("--seconds", default=86400, show_default=True, help="End the guest after so many of the host's seconds.")
@click.argument("command", nargs=-1, required=True)
def main(quick_clock: bool, qemu: bool, laptop: bool, seconds: int, command: tuple[str, ...]) -> None:
    """Run COMMAND as root in a guest whose kernel has WireGuard and netem, and end with its exit status.

    The guest sees this machine's files. Of what it writes, only the repository's folder build/ is kept.
    """
    if qemu and quick_clock:
        raise click.UsageError("only User-Mode Linux has the quick clock")
    if laptop:
        command = (str(LAPTOP), *command)
    processor = random.choice(sorted(os.sched_getaffinity(0)))
    try:
        boot = emulated() if qemu else user_mode(quick_clock=quick_clock, processor=processor)
        sys.exit(run_in_guest(boot, command, lambda output: click.echo(output, nl=False), seconds))
    except NoGuestError as error:
        raise click.ClickException(str(error)) from error


if __name__ == "__main__":
    main()
