"""`smeg-node`, the program: its command line options and its error messages."""

from __future__ import annotations

import faulthandler
import gc
import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NoReturn

import click

from smeg import __version__
from smeg.edges.system.down_marker import down_error, is_daemon_of_machine, is_down
from smeg.edges.system.late_imports import refuse_replaced_files
from smeg.edges.system.standard_streams import Program, exit_on_output_error
from smeg.errors import LocalError, Problem
from smeg.problems.members import REPLACED, SECOND_DAEMON

SWITCH_INTERVAL = 0.001
"""Seconds that a thread waits for the interpreter's lock while another thread computes. The Gossip actor gives the lock
up for each frame of a message. With Python's 5 ms, it then sends only a fraction of what it could."""


@click.command(cls=Program, context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--config", "path", type=click.Path(path_type=Path), metavar="FILE",
              help="The configuration file. Default: /etc/smegmesh/node.yaml, or without root"
              " ~/.config/smegmesh/node.yaml.")  # fmt: skip
@click.option(
    "--state-dir", type=click.Path(path_type=Path), help="The folder for keys and meshes, instead of stateDir."
)
@click.option("--check", is_flag=True, help="Check the configuration and exit.")
@click.option("--clean-up", is_flag=True, help="Remove the interfaces that a stopped daemon left behind, and exit.")
@click.option("--restore-block", is_flag=True, help="Restore the kill switch of an exit node after a boot, and exit.")
@click.version_option(__version__, prog_name="smeg-node")
def main(path: Path | None, state_dir: Path | None, check: bool, clean_up: bool, restore_block: bool) -> None:
    """Run the daemon that keeps this machine in its WireGuard meshes.

    It runs in the foreground until SIGINT or SIGTERM. After SIGTERM its tunnels stay up for 10 seconds, so that a
    restart loses no packets. `smeg-cli up` starts it as a service.
    """
    faulthandler.enable()
    if restore_block:
        if (problem := _restore_block(path, state_dir)) is not None:
            _fail(problem)
        return
    if not (check or clean_up) and os.geteuid() == 0 and is_daemon_of_machine(path, state_dir) and is_down():
        _stay_down(path)
    environ = dict(os.environ)
    # Whatever is imported before the root helper is forked takes memory in that process, too.
    with _without_collection():
        from smeg.config.variables import TOKEN_VARIABLE
        from smeg.edges.as_root.privilege_separation import NOT_SEPARATED, separate_privileges
        from smeg.edges.disk.lock import early_lock, refuse_if_locked
        from smeg.edges.disk.volumes import state_folder
        from smeg.edges.system import root_helper
        from smeg.edges.system.config_source import ConfigSource, config_source
    # The programs that the daemon starts must not inherit the token.
    os.environ.pop(TOKEN_VARIABLE, None)
    try:
        refuse_replaced_files("actors", "smeg")
        split = NOT_SEPARATED if check else separate_privileges(ConfigSource(path, state_dir, environ), clean_up)
        with ExitStack() as loading:
            if not check:
                source = config_source(path, state_dir, environ)
                folder = state_folder(source.parse(source.read()).state_dir)
                if clean_up:
                    refuse_if_locked(folder)
                else:
                    loading.enter_context(early_lock(folder))
            loading.enter_context(_without_collection())
            from actors.node.config_file import ConfigFile

            file = ConfigFile(path, state_dir, environ)
            if check:
                for note in file.check():
                    click.echo(f"note: {note}", err=True)
                click.echo("the configuration is valid")
                return
            config = file.read()
            from actors.daemon import run
    except LocalError as error:
        _fail(error.problem)
    sys.setswitchinterval(SWITCH_INTERVAL)
    problem = run(config, file.read_again, clean_up, split)
    if problem is not None and problem.code in (REPLACED.code, SECOND_DAEMON.code):
        # Another machine has the same keys as this one. The next start makes new keys here.
        os.execve(sys.executable, [sys.executable, *sys.orig_argv[1:]], environ | root_helper.variables_for_exec())
    if problem is not None:
        _fail(problem)


@contextmanager
def _without_collection() -> Iterator[None]:
    """Imports make nearly no garbage, and their objects stay. So the collector need not look at them, now or later."""
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()


def _restore_block(path: Path | None, state_dir: Path | None) -> Problem | None:
    """If the configuration cannot be read, the default one is used, and the problem is returned all the same."""
    from smeg.edges.disk.volumes import state_folder
    from smeg.edges.host_setup.kill_switch import restore_after_boot
    from smeg.edges.system.config_source import ConfigSource, ConfigText
    from smeg.replacing import replace

    source = ConfigSource(path, state_dir, os.environ)
    try:
        config = source.parse(ConfigText())
        try:
            config = source.parse(source.read())
        finally:
            restore_after_boot(replace(config, state_dir=state_folder(config.state_dir)))
    except LocalError as error:
        return error.problem
    return None


def _stay_down(path: Path | None) -> NoReturn:
    """End without a failure, so that systemd neither reports one nor starts the daemon again.

    The kill switch is restored first. Since smeg-exit.service has run, the host has got its networks, and a network
    manager or a firewall may have removed either half."""
    from smeg.edges.system.sd_notify import READY, notify

    if (problem := _restore_block(path, None)) is not None:
        click.echo(f"warning: {problem.message}", err=True)
    problem = down_error().problem
    click.echo(f"note: {problem.message}\nhint: {problem.hint}", err=True)
    notify(READY)
    sys.exit(0)


def _fail(problem: Problem) -> NoReturn:
    with exit_on_output_error():
        click.echo(f"error: {problem.message}", err=True)
        if problem.hint:
            click.echo(f"hint: {problem.hint}", err=True)
    sys.exit(1)
