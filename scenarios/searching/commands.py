"""Implements the commands of `smeg-scenario` that search for failures: `draw` prints a random script, `soak` runs many
of them, and `shrink` minimises a failing one."""

import time
from math import isnan
from pathlib import Path
from typing import Any

import click

from scenarios.runner import run_record
from scenarios.runner.exit_status import FAILED, INTERRUPTED, PASSED, print_stderr, run_and_exit
from scenarios.runner.run_record import MAX_SEED, Run, check_writable
from scenarios.script.files import find, printable_path
from scenarios.script.model import MAX_NODES
from scenarios.script.reading import read
from scenarios.script.writing import write
from scenarios.searching.attempt import attempt
from scenarios.searching.random_scripts import draw
from scenarios.searching.shrinking import Shrinker, header_comment
from scenarios.searching.soaking import STATE_FILE, SoakLimits, SoakState, load, soak
from smeg.edges.system.argument_types import BoundedInt
from smeg.errors import LocalError
from smeg.util.replacing import replace


class BoundedFloat(click.FloatRange):
    """A number in a range. Click itself accepts NaN in every range."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        number = super().convert(value, param, ctx)
        if isnan(number):
            self.fail(f"{value} is not a number.", param, ctx)
        return number


SEED = BoundedInt(-MAX_SEED, MAX_SEED)
SCRIPT_SEED = BoundedInt(0, MAX_SEED)
_MINUTES = BoundedFloat(0, 60 * 24 * 30)
_FOLDER = click.Path(path_type=Path, file_okay=False)


@click.command("draw")
@click.argument("seed", type=SCRIPT_SEED)
def draw_command(seed: int) -> None:
    """Print the random scenario that `soak` plays for a seed."""
    click.echo(write(draw(seed)), nl=False)


@click.command("shrink")
@click.argument("file")
@click.option("--nodes", type=BoundedInt(2, MAX_NODES), help="How many hosts. Default: what FILE says.")
@click.option("--seed", type=SEED, help="A seed that fails. Default: the one in the record, or 1.")
@click.option("--seeds", type=BoundedInt(1, 1000), default=1, help="Try up to this many seeds until one fails.")
@click.option("--tries", type=BoundedInt(1, 100_000), default=200, show_default=True, help="The limit on runs.")
@click.option("--out", type=click.Path(path_type=Path, dir_okay=False), help="Where to write the smaller scenario.")
def shrink_command(file: str, nodes: int | None, seed: int | None, seeds: int, tries: int, out: Path | None) -> None:
    """Reduce a failing scenario to the least that still fails.

    FILE is a scenario or the record of a run. The result has as few hosts and events as possible.
    """
    source = find(file)
    run_and_exit(lambda: _shrink(source, _first_run(source, nodes, seed), seeds, tries, out))


def _first_run(path: Path, nodes: int | None, seed: int | None) -> Run:
    if path.suffix == ".json":
        run = run_record.read(path).origin
        if run.world == "real":
            print_stderr(f"{printable_path(path)} is the record of a real run, and is shrunk in the simulated world")
            run = replace(run, world="simulated", patience=1.0)
        return replace(run, nodes=nodes or run.nodes, seed=run.seed if seed is None else seed)
    script, _ = read(path)
    return Run(script, nodes or script.nodes, 1 if seed is None else seed, "simulated")


def _shrink(source: Path, first: Run, seeds: int, tries: int, out: Path | None) -> int:
    path = out or Path(f"{first.script.name}-shrunk.yaml")
    if path.exists() and path.samefile(source):
        raise LocalError("own-script", f"{printable_path(path)} is the script itself", "name another file by --out")
    run_record.check_writable(path)

    for seed in range(first.seed, first.seed + seeds):
        run = replace(first, seed=seed)
        outcome = attempt(run)
        if outcome.failures:
            break
        print_stderr(f"everything holds with seed {seed}")
    else:
        hint = "name a seed with which it fails (--seed), or try more of them (--seeds)"
        raise LocalError("does-not-fail", f"{first.script.name} does not fail", hint)
    for description in outcome.failures.values():
        print_stderr(f"seed {run.seed}: {description}")

    shrunk = Shrinker(run, outcome, attempt, tries, print_stderr).shrink()
    text = write(shrunk.run.script, header_comment(shrunk, run, path))
    run_record.write_file(path, text.encode(), "name another one by --out")

    smallest = shrunk.run
    size = f"{smallest.nodes} hosts, {len(smallest.script.timeline)} events, seed {smallest.seed}"
    click.echo(f"{printable_path(path)}: {size}, after {shrunk.runs} runs")
    if shrunk.exhausted:
        print_stderr(f"the limit on runs was reached: with --tries {tries * 2} the scenario may become smaller")
    if shrunk.interrupted:
        print_stderr("interrupted: the scenario may become smaller")
    return INTERRUPTED if shrunk.interrupted else PASSED


@click.command("soak")
@click.option("--minutes", type=_MINUTES, default=10.0, show_default=True, help="Stop after this much real time.")
@click.option("--hours", type=BoundedFloat(0, 1e6), default=0.0, help="Stop after this much simulated time.")
@click.option("--seed", type=SCRIPT_SEED, default=1, show_default=True, help="The seed of the first scenario.")
@click.option(
    "--jobs", type=BoundedInt(1, 256), default=1, show_default=True, help="How many scenarios to run in parallel."
)
@click.option("--keep", type=_FOLDER, help="A folder for failures. The next soak with it continues.")
@click.option("--tries", type=BoundedInt(1, 10_000), default=60, show_default=True, help="Runs to reduce one failure.")
def soak_command(minutes: float, hours: float, seed: int, jobs: int, keep: Path | None, tries: int) -> None:
    """Play random scenarios in the simulator to find failures."""
    limits = SoakLimits(minutes, hours, jobs, tries)
    run_and_exit(lambda: _soak(seed, limits, keep))


def _soak(seed: int, limits: SoakLimits, keep: Path | None) -> int:
    if keep is None:
        state = SoakState(seed, seed)
    else:
        state = load(keep, seed)
        check_writable(keep / STATE_FILE)

    began = time.monotonic()
    before = state.scripts
    if before:
        print_stderr(f"continues with seed {state.following}: {state.hours:.1f} virtual hours so far")
    interrupted = False
    try:
        soak(state, limits, keep, print_stderr)
    except KeyboardInterrupt:
        interrupted = True
        print_stderr("interrupted")
    took = time.monotonic() - began

    _print_soak_summary(state, keep, state.scripts - before, took)
    if interrupted:
        return INTERRUPTED
    return FAILED if state.failed else PASSED


def _print_soak_summary(state: SoakState, keep: Path | None, new_scripts: int, took: float) -> None:
    for number, failures in state.failed.items():
        for description in failures.values():
            click.echo(f"{click.style('FAILS', fg='red')} drawn-{number}: {description}")
        click.echo(f"  again: smeg-scenario draw {number} > drawn-{number}.yaml, then run it with --seed {number}")
        if keep is not None:
            click.echo(f"  shrunk: {keep / f'drawn-{number}-shrunk.yaml'}")
    if state.unkept:
        click.echo(f"and {state.unkept} more, which were not saved")
    click.echo(", ".join(f"{verb} {count}" for verb, count in state.acts.items()))
    click.echo(
        f"{state.hours:.2f} virtual hours, {state.faults} faults, {state.scripts} scripts "
        f"(seeds {state.first} to {state.following - 1}), {len(state.failed) + state.unkept} failed; "
        f"{new_scripts} scripts in {took:.0f} s"
    )
