"""Runs a script once in the simulator, and classifies its failures for the soak test and the shrinker."""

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
"""Error codes that indicate a bug in the daemon, not in the script."""
IMPOSSIBLE_EVENT = "cannot be done"


@dataclass(frozen=True, slots=True)
class Outcome:
    failures: dict[str, str]
    """Descriptions in chronological order, by kind: a check, a crashed actor, or an event that failed."""
    seconds: float = 0.0
    """In virtual time."""
    acts: Counter[str] = field(default_factory=Counter)
    """By verb: how many hosts it affected. An action on the network as a whole counts as one."""
    lines: frozenset[int] = frozenset()
    """The lines in the script of all expectations that failed."""


def attempt(run: Run, stop_on: Collection[str] = ()) -> Outcome:
    """Run a script to its end, or until a check in `stop_on` fails. Raises `LocalError` if it is unsupported."""
    script = run.script
    check_hosts(script, run.nodes)
    testbed = SimulatedTestbed(script, run.nodes, run.seed)
    fatal = [limit for limit in testbed.limits if limit.fatal]
    if fatal:
        hint = "leave out what is named above"
        raise LocalError(UNSUPPORTED_CODE, f"the simulated world cannot do: {fatal[0].what}", hint)

    def fails(verdict: Verdict) -> bool:
        return bool(stop_on) and not verdict.held and _failure_kind(script, verdict) in stop_on

    # Otherwise a crashing actor would log its traceback in each of hundreds of runs.
    log_threshold = logging.root.manager.disable
    logging.disable(logging.CRITICAL)
    try:
        result = ScenarioRunner(script, testbed, run.nodes, run.seed, patience=run.patience, stop_when=fails).run()
    except LocalError as error:
        if error.problem.code not in DEFECT_CODES:
            raise
        return Outcome({_defect_kind(error): error.problem.message}, max(0.0, testbed.now))
    finally:
        logging.disable(log_threshold)
        testbed.close()

    failed = [verdict for verdict in result.verdicts if not verdict.held]
    failed.sort(key=lambda verdict: verdict.at)
    kinds: dict[str, str] = {}
    for verdict in failed:
        kinds.setdefault(_failure_kind(script, verdict), f"{verdict.about}: {verdict.what}")
    lines = frozenset(verdict.line for verdict in failed)
    return Outcome(kinds, result.seconds, _count_actions(script, result), lines)


def _defect_kind(error: LocalError) -> str:
    """The kind of a failure, without the name of the host: `heartbeat failed: ZeroDivisionError`."""
    if error.problem.code != "actor-failed":
        return error.problem.code
    actor, _, how = error.problem.message.partition(":")
    actor_kind, _, _host = actor.partition("@")
    exception_type, _, _arguments = how.strip().partition("(")
    return f"{actor_kind} failed: {exception_type}"


def _failure_kind(script: Script, verdict: Verdict) -> str:
    """The kind of a failed verdict: the keyword of its check, or the event that could not be executed."""
    for expectation in script.expect:
        is_same_check = expectation.line == verdict.line and expectation.text in verdict.about
        if is_same_check and verdict.about.startswith(expectation.when.value):
            return e.WORDS[type(expectation.check)]
    return f"{verdict.about} {IMPOSSIBLE_EVENT}"


def _count_actions(script: Script, result: RunResult) -> Counter[str]:
    counts: Counter[str] = Counter()
    for one in result.events:
        action = script.timeline[one.index].action
        counts[a.WORDS[type(action)]] += 1 if action.affects_network else max(1, len(one.hosts))
    return counts
