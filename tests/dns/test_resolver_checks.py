"""When the daemon checks the host's resolver, when a failure counts, and which cause it names."""

import pytest

from actors.dns.resolver_checks import ResolverChecks, dns_failure, hosts_file_failure
from smeg.edges.dns.host_resolver import name_sources
from smeg.messages import CheckResult

HOME, DAY = "home.smeg", 24 * 3600


def started() -> ResolverChecks:
    checks = ResolverChecks()
    checks.set_domains([HOME], 0.0)
    return checks


def look_up(checks: ResolverChecks, result: CheckResult) -> float:
    """Give the next lookup this result, and return its time."""
    at, domain = checks.next_lookup()
    checks.record(domain, result, at)
    return at


def test_a_domain_that_was_found_is_checked_again_only_after_a_change() -> None:
    checks = started()
    look_up(checks, CheckResult.FOUND)
    checks.set_domains([HOME], 10.0)
    checks.note_query(f"web.{HOME}")
    assert (checks.next_lookup(), checks.results) == (None, {HOME: CheckResult.FOUND})
    checks.set_domains([HOME, "office.lan"], 20.0)
    assert checks.next_lookup() == (20.0, "office.lan")
    look_up(checks, CheckResult.FOUND)
    checks.set_domains([HOME], 30.0)
    checks.restart(30.0)
    assert (checks.next_lookup(), checks.results) == ((30.0, HOME), {HOME: CheckResult.FOUND})


@pytest.mark.parametrize(("result", "seconds"), [(CheckResult.NOT_ASKED, 4), (CheckResult.NO_ANSWER, 20)])
def test_a_failure_counts_only_after_it_has_lasted(result: CheckResult, seconds: int) -> None:
    checks = started()
    while checks.next_lookup()[0] < seconds:
        look_up(checks, result)
        assert checks.results == {}
    assert (look_up(checks, result), checks.results) == (seconds, {HOME: result})


def test_failures_before_and_after_a_change_do_not_add_up() -> None:
    checks = started()
    for now in range(10):
        look_up(checks, CheckResult.NOT_ASKED)
        checks.restart(now)
    assert checks.results == {}


@pytest.mark.parametrize(("has_queries", "most"), [(False, 9), (True, 20)])
def test_failed_lookups_become_rare(has_queries: bool, most: int) -> None:
    checks, times = started(), []
    for _ in range(1000):
        times.append(look_up(checks, CheckResult.NOT_ASKED))
        for _ in range(3 * has_queries):
            checks.note_query(f"web.{HOME}")
    assert len([at for at in times if at < DAY]) <= most
    assert times[-1] - times[-2] == DAY


def test_a_query_that_arrives_brings_the_next_lookup_forward() -> None:
    checks = started()
    last = max(look_up(checks, CheckResult.NOT_ASKED) for _ in range(8))
    checks.note_query("web.other.smeg")
    assert checks.next_lookup()[0] > last + 3600
    checks.note_query(f"web.{HOME}")
    assert look_up(checks, CheckResult.FOUND) == last + 4
    assert checks.results == {HOME: CheckResult.FOUND}


@pytest.mark.parametrize(
    ("text", "of_file", "of_dns"),
    [
        ("", CheckResult.NOT_FOUND, CheckResult.NOT_ASKED),
        ("hosts: files # dns\n", CheckResult.NOT_FOUND, CheckResult.WITHOUT_DNS),
        ("passwd: files\n#hosts: files\nhosts:dns\n", CheckResult.WITHOUT_FILES, CheckResult.NOT_ASKED),
        ("hosts:\tresolve[!UNAVAIL=return]files\n", CheckResult.NOT_FOUND, CheckResult.NOT_ASKED),
    ],
)
def test_nsswitch_is_blamed_only_if_it_lacks_the_source(tmp_path, text, of_file, of_dns) -> None:
    (tmp_path / "nsswitch.conf").write_text(text)
    sources = name_sources(tmp_path / "nsswitch.conf")
    assert (hosts_file_failure(sources), dns_failure(sources, True, False)) == (of_file, of_dns)


@pytest.mark.parametrize("has_arrived", [False, True])
def test_silence_names_no_cause(has_arrived: bool) -> None:
    assert dns_failure(["dns"], False, has_arrived) is CheckResult.NO_ANSWER


@pytest.mark.parametrize(("length", "is_checked"), [(234, True), (235, False)])
def test_a_domain_without_room_for_a_further_label_is_not_checked(length: int, is_checked: bool) -> None:
    """The lookup of a name with more than 253 characters would fail on every host."""
    checks = ResolverChecks()
    checks.set_domains([("a" * 49 + ".") * 4 + "b" * (length - 200)], 0.0)
    assert (checks.next_lookup() is not None) is is_checked
