"""Plays a script once in the simulated world. The result only says whether something failed, and what."""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, field

from scenarios.runner.exit_status import UNSUPPORTED_CODE
from scenarios.runner.results import RunResult, Verdict
from scenarios.runner.run_record import Run
from scenarios.runner.scenario_runner import ScenarioRunner
from scenarios.script import actions as a
from scenarios.script import expectations as e
from scenarios.script.model import Script
from scenarios.script.names import check_hosts
from scenarios.simulated.testbed import SimulatedTestbed
from smeg.errors import LocalError

DEFECT_CODES = ("actor-failed", "never-at-rest", "never-formed", "daemon-ended")
"""Codes of errors that are not the fault of the script."""
IMPOSSIBLE_EVENT = "cannot be done"


@dataclass(frozen=True, slots=True)
class Outcome:
    failures: dict[str, str]
    """By kind of failure: a description. A kind is a check, an actor that failed, or an event that was impossible. They
    are in the order in which they happened."""
    seconds: float = 0.0
    """The length of the run in virtual time."""
    acts: Counter[str] = field(default_factory=Counter)
    """By verb: how many hosts it affected. An action on the network as a whole counts as one."""
    lines: frozenset[int] = frozenset()
    """The lines in the script of all expectations that failed."""


def attempt(run: Run, enough: Collection[str] = ()) -> Outcome:
    """Play a script to its end, or until one of the checks in `enough` has failed. Raises `LocalError` if the simulated
    world cannot play the script."""
    script = run.script
    check_hosts(script, run.nodes)
    stage = SimulatedTestbed(script, run.nodes, run.seed)
    fatal = [limit for limit in stage.limits if limit.fatal]
    if fatal:
        hint = "leave out what is named above"
        raise LocalError(UNSUPPORTED_CODE, f"the simulated world cannot do: {fatal[0].what}", hint)

    def fails(verdict: Verdict) -> bool:
        return bool(enough) and not verdict.held and _kind(script, verdict) in enough

    # Otherwise an actor that fails would be logged with its traceback in each of hundreds of runs.
    before = logging.root.manager.disable
    logging.disable(logging.CRITICAL)
    try:
        done = ScenarioRunner(script, stage, run.nodes, run.seed, patience=run.patience, enough=fails).play()
    except LocalError as error:
        if error.problem.code not in DEFECT_CODES:
            raise
        return Outcome({_defect(error): error.problem.message}, max(0.0, stage.now))
    finally:
        logging.disable(before)
        stage.close()
    failed = sorted((verdict for verdict in done.verdicts if not verdict.held), key=lambda verdict: verdict.at)
    kinds: dict[str, str] = {}
    for verdict in failed:
        kinds.setdefault(_kind(script, verdict), f"{verdict.about}: {verdict.what}")
    lines = frozenset(verdict.line for verdict in failed)
    return Outcome(kinds, done.seconds, _actions(script, done), lines)


def _defect(error: LocalError) -> str:
    """The kind of a failure, without the name of the host: `heartbeat failed: ZeroDivisionError`."""
    if error.problem.code != "actor-failed":
        return error.problem.code
    actor, _, how = error.problem.message.partition(":")
    return f"{actor.split('@')[0]} failed: {how.strip().split('(')[0]}"


def _kind(script: Script, verdict: Verdict) -> str:
    """The kind of a failed verdict: the check, wherever it is in the script, or the event that was impossible."""
    checks = (one for one in script.expect if one.line == verdict.line and one.text in verdict.about)
    found = next((e.WORDS[type(one.check)] for one in checks if verdict.about.startswith(one.when.value)), None)
    return found or f"{verdict.about} {IMPOSSIBLE_EVENT}"


def _actions(script: Script, done: RunResult) -> Counter[str]:
    counted: Counter[str] = Counter()
    for one in done.events:
        action = script.timeline[one.index].action
        counted[a.WORDS[type(action)]] += 1 if action.affects_network else max(1, len(one.hosts))
    return counted
