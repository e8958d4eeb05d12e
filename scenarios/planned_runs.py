"""Expands the arguments of `smeg-scenario run` into one `Run` per script and seed, and validates them up front."""

from collections.abc import Iterable, Sequence
from pathlib import Path

from scenarios.real.testbed import DEFAULT_HOSTS, MAX_HOSTS
from scenarios.runner.exit_status import report_error
from scenarios.runner.run_record import Run, check_writable
from scenarios.script.files import find
from scenarios.script.names import check_hosts
from scenarios.script.reading import read
from smeg.errors import LocalError

__all__ = ["Run", "check_size", "plan_runs"]  # `docs/reference/api.md` imports `Run` from here.


def check_size(run: Run) -> None:
    """Raises `LocalError` if the run has more hosts than its testbed supports, or fewer than its script needs."""
    check_hosts(run.script, run.nodes)
    if run.world == "real" and run.nodes > MAX_HOSTS:
        message = f"{run.script.name}: {run.nodes} hosts are too many for real daemons on one machine"
        raise LocalError("too-many-nodes", message, f"at most --nodes {MAX_HOSTS}; the simulated world takes more")


def plan_runs(
    files: Sequence[str], world: str, nodes: int | None, seeds: Iterable[int], report: Path | None, patience: float
) -> list[list[Run]]:
    """Return the runs of each script, with JSON records in the folder `report`. `patience` multiplies all timeouts.

    If scripts are invalid, raises the `LocalError` of the last one, and prints the errors of the others.
    """
    scripts: list[list[Run]] = []
    errors: list[LocalError] = []
    for file in files:
        try:
            script, _ = read(find(file))
            default_nodes = min(script.nodes, DEFAULT_HOSTS) if world == "real" else script.nodes
            runs = [Run(script, nodes or default_nodes, seed, world, patience) for seed in seeds]
            check_size(runs[0])
        except LocalError as error:
            errors.append(error)
            continue
        if report:
            runs = [run.recorded_in(report / f"{run.name}.json") for run in runs]
        scripts.append(runs)

    for other in errors[:-1]:
        report_error(other)
    if errors:
        raise errors[-1]
    _check_records([run for runs in scripts for run in runs])
    return scripts


def _check_records(runs: Sequence[Run]) -> None:
    """Raises `LocalError` if a record cannot be written, or if two runs would write the same one."""
    sources: dict[Path, str] = {}
    for run in runs:
        if run.record is None:
            continue
        if run.record in sources:
            message = f"{sources[run.record]} and {run.script.source} would both write {run.record}"
            raise LocalError("same-record", message, "rename one of them, or run each with a folder of its own")
        sources[run.record] = run.script.source
        check_writable(run.record)
