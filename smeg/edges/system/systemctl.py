"""Runs systemctl, and follows a start job for as long as systemd makes progress with it."""

import re
import subprocess
import time
from collections.abc import Callable, Sequence

from smeg.edges.system.commands import run
from smeg.errors import LocalError

_TIMEOUT = 60.0
STALL_TIMEOUT = 360.0
"""Seconds without any change in systemd's jobs. smeg-node's unit may take 50 s to stop and 300 s to start."""
REPORT_AFTER = 15.0
"""Seconds between two looks at the jobs. An ordinary start ends before the first."""
_JOB = re.compile(r"^ *\d+ +(\S+) +\S+ +(running|waiting)", re.MULTILINE)

OnWait = Callable[[str], None]
"""Tells the user what a command is waiting for."""


def run_job(verb: str, unit: str, on_wait: OnWait) -> None:
    """Run `systemctl start` or `restart`, which ends when the unit is ready. Raises `LocalError`."""
    command = ("systemctl", verb, unit)
    try:
        process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    except OSError as error:
        raise _cannot_run(command, error) from error
    with process:
        try:
            errors = _follow_job(process, command, on_wait)
        finally:
            process.kill()
    _check(subprocess.CompletedProcess(command, process.returncode, "", errors))


def _follow_job(process: subprocess.Popen[str], command: Sequence[str], on_wait: OnWait) -> str:
    """Returns the standard error of the process."""
    unit = command[-1]
    jobs = ""
    said = ""
    changed_at = time.monotonic()
    while time.monotonic() < changed_at + STALL_TIMEOUT:
        try:
            return process.communicate(timeout=REPORT_AFTER)[1]
        except subprocess.TimeoutExpired:
            before, jobs = jobs, _list_jobs()
        if jobs != before:
            changed_at = time.monotonic()
        others = ", ".join(_jobs_ahead(unit, jobs))
        text = f"{unit} is queued while systemd is busy with {others}" if others else f"{unit} is still starting"
        if text != said:
            on_wait(said := text)
    raise timeout_error(command, jobs, STALL_TIMEOUT)


def _list_jobs() -> str:
    return run(["systemctl", "list-jobs", "--no-legend", "--full"]).output


def _jobs_ahead(unit: str, listed_jobs: str) -> list[str]:
    """The running jobs, if the job of this unit is queued."""
    states = dict(_JOB.findall(listed_jobs))
    return [name for name, state in states.items() if state == "running" and states.get(unit) == "waiting"]


def systemctl(*argv: str) -> None:
    _check(run_systemd_tool(("systemctl", *argv)))


def _check(process: subprocess.CompletedProcess[str]) -> None:
    if process.returncode:
        output = " ".join(process.stderr.split()) or f"exit status {process.returncode}"
        message = f"{' '.join(process.args)} failed: {output}"
        raise LocalError("systemctl-failed", message, "see `journalctl --catalog`")


def systemctl_output(*argv: str) -> str:
    return run_systemd_tool(("systemctl", *argv)).stdout.strip()


def run_systemd_tool(command: Sequence[str]) -> subprocess.CompletedProcess[str]:
    try:
        return subprocess.run(command, capture_output=True, text=True, timeout=_TIMEOUT, check=False)
    except subprocess.TimeoutExpired:
        raise timeout_error(command, _list_jobs()) from None
    except OSError as error:
        raise _cannot_run(command, error) from error


def _cannot_run(command: Sequence[str], error: OSError) -> LocalError:
    return LocalError("systemctl-failed", f"cannot run {command[0]}: {error.strerror}", "see `journalctl --catalog`")


def timeout_error(command: Sequence[str], listed_jobs: str, seconds: float = _TIMEOUT) -> LocalError:
    """Explain a timeout by the queued jobs: a job waits for the units ordered before it. smeg-node follows
    network-online.target, for which systemd-networkd-wait-online.service waits two minutes if a link is not fully
    configured."""
    message = f"`{' '.join(command)}` did not finish within {seconds:g} s"
    unit = command[-1]
    if running := _jobs_ahead(unit, listed_jobs):
        message += f": the job is queued, and systemd is still busy with {', '.join(running)}"
        hint = f"see `systemctl status {running[0]}`; run this command again when `systemctl list-jobs` lists no job"
    elif unit in dict(_JOB.findall(listed_jobs)):
        hint = f"see `journalctl --unit {unit}`"
    else:
        hint = "see `systemctl list-jobs` and `journalctl --catalog`"
    return LocalError("systemctl-failed", message, hint)
