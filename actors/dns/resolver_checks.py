"""Schedules test lookups that check whether the host's resolver finds the mesh's names, and interprets failures.

Each domain is checked once after a change. A failure is reported only if it repeats, because a resolver may just be
starting. A failed lookup may leak to an external server, so retries back off exponentially. Times are monotonic.
"""

from collections.abc import Collection

from msgspec import Struct

from smeg.dns.zone_meshes import CHECK_LABEL_PREFIX
from smeg.messages import CheckResult
from smeg.util.backoff import exponential_wait
from smeg.util.domains import MAX_LENGTH, closest

FIRST_RETRY = 4.0
"""Seconds from the first failure until the next lookup. Each further wait is four times as long."""
LONGEST_RETRY = 24 * 3600.0
FAILURE_THRESHOLD = 2
"""The number of failed lookups in a row after which the failure is reported."""
TIMEOUT_THRESHOLD = 3
"""That number if the last lookup got an error or no answer, which says nothing about the cause."""
RANDOM_BYTES = 3
"""The length of the random suffix of a test label, which is written in hexadecimal."""
_MAX_DOMAIN_LENGTH = MAX_LENGTH - len(f"{CHECK_LABEL_PREFIX}.") - 2 * RANDOM_BYTES


class _DomainState(Struct):
    due_at: float | None  # None after a success.
    failures: int = 0
    """Failed lookups in a row since the last change."""
    failed_at: float = 0.0
    early_lookups: int = 0
    """How often `note_query` has brought a lookup forward."""


class ResolverChecks:
    """The retry schedule and the latest result of each domain. The caller does the lookups."""

    def __init__(self) -> None:
        self._domains: dict[str, _DomainState] = {}
        self.results: dict[str, CheckResult] = {}
        """By domain. A domain is missing until it has succeeded, or has failed often enough to be reported."""

    def set_domains(self, domains: Collection[str], now: float) -> None:
        """A domain that is too long for the test label never gets a result."""
        checkable = (domain for domain in domains if len(domain) <= _MAX_DOMAIN_LENGTH)
        self._domains = {domain: self._domains.get(domain) or _DomainState(now) for domain in checkable}
        self.results = {domain: result for domain, result in self.results.items() if domain in domains}

    def restart(self, now: float) -> None:
        self._domains = {domain: _DomainState(now) for domain in self._domains}

    def next_lookup(self) -> tuple[float, str] | None:
        """The time and the domain of the earliest pending lookup. None if all have succeeded."""
        waiting = [(state.due_at, domain) for domain, state in self._domains.items() if state.due_at is not None]
        return min(waiting, default=None)

    def record(self, domain: str, result: CheckResult, now: float) -> None:
        """Note the result of a lookup, and schedule a retry if it has failed."""
        state = self._domains.get(domain)
        if state is None:
            return
        if result is CheckResult.FOUND:
            self._domains[domain] = _DomainState(due_at=None)
            self.results[domain] = result
            return

        state.due_at = now + exponential_wait(FIRST_RETRY, LONGEST_RETRY, state.failures, factor=4)
        state.failures += 1
        state.failed_at = now

        failures_to_report = TIMEOUT_THRESHOLD if result is CheckResult.NO_ANSWER else FAILURE_THRESHOLD
        if state.failures >= failures_to_report:
            self.results[domain] = result

    def note_query(self, name: str) -> None:
        """Bring the next check forward, because a query for this name has reached the daemon, and so the resolver may
        have been fixed. Clients may also query the daemon directly all day, so this shorter wait doubles too."""
        domain = closest(name, self.results)
        if domain is None:
            return
        if self.results[domain] not in (CheckResult.NOT_ASKED, CheckResult.NO_ANSWER):
            return

        state = self._domains[domain]
        earlier = state.failed_at + exponential_wait(FIRST_RETRY, LONGEST_RETRY, state.early_lookups)
        if state.due_at is not None and earlier < state.due_at:
            state.due_at = earlier
            state.early_lookups += 1


def hosts_file_failure(sources: Collection[str]) -> CheckResult:
    """Why a name in the hosts file was not found. `sources` are those in nsswitch.conf."""
    return CheckResult.NOT_FOUND if "files" in sources else CheckResult.WITHOUT_FILES


def dns_failure(sources: Collection[str], is_answered: bool, has_arrived: bool) -> CheckResult:
    """Why a test lookup by DNS failed. `is_answered`: the resolver gave a definite answer. `has_arrived`: the query has
    reached the daemon."""
    if "dns" not in sources and "resolve" not in sources:
        return CheckResult.WITHOUT_DNS
    if not is_answered:
        return CheckResult.NO_ANSWER
    return CheckResult.DROPPED if has_arrived else CheckResult.NOT_ASKED
