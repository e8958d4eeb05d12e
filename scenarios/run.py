"""Implements `smeg-scenario`, which runs fault injection scripts and reports whether their expectations held.

The exit status is 0 if all expectations held, and 1 if one failed. It is 2 if a script is invalid; then none is run. It
is 3 if the testbed or the machine does not support a script, and everything else passed. It is 130 after Ctrl-C.

A testbed (to users, a world) runs the hosts, either simulated or as real daemons. A verdict says whether one
expectation held. `DEFECT_CODES` are the errors that indicate a bug in the daemon, so they fail the run.
"""

import sys
import time
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

import click

from scenarios.planned_runs import check_size, plan_runs
from scenarios.real.limits import probe_kernel
from scenarios.real.testbed import RealTestbed
from scenarios.reports import report as report_page
from scenarios.reports.run import RunData
from scenarios.runner import run_record
from scenarios.runner.exit_status import (
    FAILED,
    INTERRUPTED,
    PASSED,
    UNSUPPORTED_CODE,
    print_stderr,
    report_error,
    run_and_exit,
    worst,
)
from scenarios.runner.results import RunResult
from scenarios.runner.run_record import MAX_SEED, Run, check_writable
from scenarios.runner.scenario_runner import Progress, ScenarioRunner
from scenarios.runner.testbed import Limitation, Testbed
from scenarios.script.files import find, library, printable_path
from scenarios.script.model import MAX_NODES
from scenarios.script.names import check_hosts
from scenarios.script.reading import read
from scenarios.searching.attempt import DEFECT_CODES
from scenarios.searching.commands import SEED, BoundedFloat, draw_command, shrink_command, soak_command
from scenarios.simulated.testbed import SimulatedTestbed
from smeg import __version__
from smeg.cli.sections import SectionedGroup
from smeg.edges.system.argument_types import BoundedInt
from smeg.edges.system.standard_streams import Program
from smeg.errors import LocalError


def stage_for(run: Run) -> Testbed:
    """Create the testbed of a run, simulated or real (`--world`). Raises `LocalError`."""
    check_size(run)
    if run.world != "real":
        return SimulatedTestbed(run.script, run.nodes, run.seed)
    return RealTestbed(run.script, run.nodes, run.patience, probe_kernel(), run.logs)


def play(run: Run, quiet: bool = False) -> tuple[RunResult, list[Limitation]]:
    """Print the testbed's limitations, then run the script. Raises `LocalError`."""
    testbed = stage_for(run)
    try:
        limits = testbed.limits
        for limit in limits:
            where = printable_path(run.script.source)
            print_stderr(f"{where}:{limit.line}: not in the {run.world} world: {limit.what} ({limit.why})")
        if any(limit.fatal for limit in limits):
            hint = "play it in another world or on another machine, or leave out what is named above"
            raise LocalError(UNSUPPORTED_CODE, f"{run.script.name} needs what this world cannot do", hint)

        progress: Progress = (lambda now, text: None) if quiet else _progress
        runner = ScenarioRunner(run.script, testbed, run.nodes, run.seed, progress, run.patience)
        try:
            return runner.run(), limits
        except LocalError as error:
            if error.problem.code not in DEFECT_CODES or not runner.is_set_up:
                raise
            return runner.abort(error.problem.message), limits
    finally:
        testbed.close()


def show(run: Run, done: RunResult, limits: Sequence[Limitation], took: float) -> None:
    """Print each verdict (pass or fail) with what the testbed could not check for it, and a summary line."""
    unchecked = {(limit.line, limit.about): f" (not checked here: {limit.what})" for limit in limits}
    for verdict in done.verdicts:
        about = f"line {verdict.line}: {verdict.about}"
        caveat = unchecked.get((verdict.line, verdict.about), "")
        click.echo(f"  {_pass_or_fail(verdict.held)} {about} — {verdict.what}{caveat}")

    notes = ", ".join(f"{what} ({count} times)" for what, count in sorted(done.observations.note_counts.items()))
    if notes:
        click.echo(f"  noticed: {notes}")

    total_bytes = sum(volume for _, volume in done.sent.values())
    rate_per_host = total_bytes / max(1, len(done.hosts)) / max(1.0, done.seconds)
    trace = f", trace {done.trace}" if done.trace else ""
    mark = _pass_or_fail(done.held) if done.verdicts else "played"
    click.echo(
        f"{mark} {run.script.name}: {len(done.hosts)} hosts, seed {run.seed}, {done.seconds:.0f} s in "
        f"{took:.1f} s, {rate_per_host:.0f} bytes/s a host{trace}"
    )


def _pass_or_fail(held: bool) -> str:
    return click.style("holds", fg="green") if held else click.style("FAILS", fg="red")


def _progress(now: float, text: str) -> None:
    if text or sys.stderr.isatty():
        print_stderr(f"{now:8.1f} s  {text}")


_FOLDER = click.Path(path_type=Path, file_okay=False)
_PATIENCE = "Multiplies every time limit, for slow machines. The faults stay the same."


class Commands(Program, SectionedGroup):
    """The commands of `smeg-scenario`. They end without a traceback if the output cannot be written."""


@click.group(cls=Commands, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(__version__, prog_name="smeg-scenario")
def main() -> None:
    """Play scenarios of network faults, simulated or with real daemons."""


for command in (draw_command, shrink_command, soak_command):
    main.add_command(command)


@main.command("run")
@click.argument("files", nargs=-1, required=True)
@click.option("--world", type=click.Choice(["simulated", "real"]), default="simulated", show_default=True)
@click.option("--nodes", type=BoundedInt(2, MAX_NODES), help="How many hosts. Default: what the scenario says.")
@click.option("--seed", type=SEED, default=1, show_default=True, help="The seed for everything random.")
@click.option("--seeds", type=BoundedInt(1, 1000), default=1, help="Run this many times, each with the next seed.")
@click.option("--report", type=_FOLDER, help="Write a record and an HTML page of each run here.")
@click.option("--patience", type=BoundedFloat(1, 100), default=1.0, show_default=True, help=_PATIENCE)
@click.option("--quiet", is_flag=True, help="Print only the verdicts.")
def run_command(
    files: Sequence[str],
    world: str,
    nodes: int | None,
    seed: int,
    seeds: int,
    report: Path | None,
    patience: float,
    quiet: bool,
) -> None:
    """Play scenarios: files, or names from `smeg-scenario list`."""
    if seed + seeds - 1 > MAX_SEED:
        raise click.BadParameter(f"the last of {seeds} would be larger than {MAX_SEED}", param_hint="--seeds")
    run_and_exit(lambda: _run_all(plan_runs(files, world, nodes, range(seed, seed + seeds), report, patience), quiet))


def _run_all(scripts: Sequence[Sequence[Run]], quiet: bool) -> int:
    """Execute the runs of each script, one for each seed. Returns the worst exit status."""
    statuses: Counter[int] = Counter()
    for runs in scripts:
        for run in runs:
            try:
                _, status = _run_and_report(run, quiet)
                if status == FAILED:
                    print_stderr(f"again: {run.again}")
            except LocalError as error:
                # The error is caused by the testbed or the machine, so other seeds would fail too.
                statuses[report_error(error)] += 1
                break
            except KeyboardInterrupt:
                name = f"{run.script.name} (seed {run.seed})"
                print_stderr(f"interrupted during {name}; before that, {_summarise(statuses)}")
                return INTERRUPTED
            statuses[status] += 1
    if statuses.total() > 1:
        click.echo(_summarise(statuses))
    return worst(statuses)


def _summarise(statuses: Counter[int]) -> str:
    """Summarise how many runs passed, failed or were skipped. An unsupported script counts once for all seeds."""
    skipped = statuses.total() - statuses[PASSED] - statuses[FAILED]
    return f"{statuses[PASSED]} held, {statuses[FAILED]} failed" + (f", {skipped} not played" if skipped else "")


def _run_and_report(run: Run, quiet: bool) -> tuple[RunResult | None, int]:
    """Execute a run, print its result and write its record. Returns the result and the exit status.

    The result is None if the run failed during setup. Raises `LocalError` if the testbed does not support the script.
    """
    began = time.monotonic()
    try:
        result, limits = play(run, quiet)
    except LocalError as error:
        if error.problem.code not in DEFECT_CODES:
            raise
        click.echo(f"{_pass_or_fail(False)} {run.script.name}: {error.problem.message}")
        return None, FAILED
    show(run, result, limits, time.monotonic() - began)
    status = PASSED if result.held else FAILED
    if run.record is not None:
        try:
            replaced_other = run_record.write(run.record, run, limits, result)
            note = " (it replaces that of another run)" if replaced_other else ""
            page = report_page.write(run.record, RunData(run, limits, result))
            print_stderr(f"recorded in {run.record}{note}, to look at in {page}")
        except LocalError as error:
            status = worst([status, report_error(error)])
    return result, status


@main.command("list")
def list_command() -> None:
    """List the scenarios that come with smegmesh."""
    for path in library():
        script, _ = read(path)
        click.echo(f"{path.stem:28} {script.about}")


@main.command("check")
@click.argument("files", nargs=-1, required=True)
def check_command(files: Sequence[str]) -> None:
    """Check scenarios for mistakes without playing them."""
    status = PASSED
    for file in files:
        try:
            script, _ = read(find(file))
            check_hosts(script, script.nodes)
            counts = f"events: {len(script.timeline)}, expectations: {len(script.expect)}"
            click.echo(f"{printable_path(file)} is right ({counts})")
        except LocalError as error:
            status = report_error(error)
    sys.exit(status)


@main.command("replay")
@click.argument("record", type=click.Path(path_type=Path))
@click.option("--report", type=_FOLDER, help="Write a record and an HTML page of the new run here.")
@click.option("--quiet", is_flag=True, help="Print only the verdicts.")
def replay_command(record: Path, report: Path | None, quiet: bool) -> None:
    """Play a recorded run again and compare the two."""
    run_and_exit(lambda: _replay(record, report, quiet))


def _replay(path: Path, report: Path | None, quiet: bool) -> int:
    """Repeat the run that is recorded at `path`, and compare the two. Returns the exit status."""
    recorded = run_record.read(path)
    run = recorded.origin
    check_size(run)
    if report is not None:
        # The new record is compared with the old one, so it must not replace it.
        run = run.recorded_in(report / f"{path.stem}-again.json")
        check_writable(report / f"{path.stem}-again.json")
    result, status = _run_and_report(run, quiet)
    same, text = _compare_with_record(recorded, result)
    click.echo(f"{_pass_or_fail(same)} {text}")
    if not same:
        return FAILED
    # A run that failed in the same way as the recorded one is a successful replay.
    return worst({status} - {FAILED})


def _compare_with_record(recorded: run_record.RecordedRun, result: RunResult | None) -> tuple[bool, str]:
    """Whether a replay equals the recorded run, and a description of the comparison."""
    if result is None:
        return False, "the run fails before it begins, unlike the recorded one"
    same = tuple((verdict.line, verdict.about, verdict.held) for verdict in result.verdicts) == recorded.verdicts
    verdicts = "the same verdicts" if same else "other verdicts"
    if recorded.origin.world == "real":
        return same, f"it has {verdicts}; two real runs are never identical"

    # `marks` has a digest of the simulator's events after each second.
    if result.marks == recorded.marks:
        return same, "it is the same run, byte for byte" + ("" if same else ", but its verdicts differ now")
    if recorded.version != __version__:
        origin = f"the record is from version {recorded.version}, and its messages differ"
        return same, f"it has {verdicts}; {origin}: to compare every byte, use that version or record the run again"

    diverges_at = len(recorded.marks)
    for second, (replayed, original) in enumerate(zip(result.marks, recorded.marks, strict=False), start=1):
        if replayed != original:
            diverges_at = second
            break
    return False, f"the run differs from second {diverges_at} on: the code has changed"


if __name__ == "__main__":
    main()
