"""Configuring systemd-resolved: a few commands that delay nobody, and the handling of their errors.

The tests replace resolvectl with a program that records how it was called.
"""

import socket
from collections.abc import Iterator
from contextlib import closing, contextmanager
from itertools import count
from pathlib import Path

import pytest

from actors.dns.edges.resolved import CHECK_EVERY, POLL_EVERY, TIMEOUT, ResolvedLinks
from actors.dns.edges.resolved_fallback import READ_AGAIN_SECONDS, FallbackMonitor
from smeg.edges.dns.host_resolver import is_system_resolver
from smeg.errors import Problem
from smeg.util.schedule import Schedule
from tests.edges.dns.busctl import listed, write_busctl
from tests.helpers.nodes import wait_for

SERVER = "[::1]:51753"


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The first folder in which programs are looked for."""
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    return tmp_path


def write(folder: Path, *lines: str) -> None:
    program = folder / "resolvectl"
    program.write_text("\n".join(["#!/bin/sh", f'echo "$@" >>{folder}/calls', *lines]) + "\n")
    program.chmod(0o755)


@contextmanager
def running_resolved(folder: Path) -> Iterator[None]:
    """Listens as systemd-resolved does. The socket file remains afterwards."""
    (folder / "socket").unlink(missing_ok=True)
    with socket.socket(socket.AF_UNIX) as resolved:
        resolved.bind(str(folder / "socket"))
        resolved.listen()
        yield


@pytest.fixture
def links(folder: Path) -> Iterator[ResolvedLinks]:
    """One interface that is not registered yet."""
    made = ResolvedLinks(folder / "socket")
    made.add("a2", "lo", ("home.smeg", "d.f.ip6.arpa", "._short.smeg"))
    yield made
    made.close()


def register(links: ResolvedLinks, now: float = 0.0) -> tuple[Problem, ...]:
    """Run the registration that is due to its end."""

    def has_ended() -> bool:
        schedule = Schedule(now)
        links.register(SERVER, schedule)
        assert schedule.acted or schedule.deadline in (now + POLL_EVERY, now + CHECK_EVERY)
        return schedule.deadline == now + CHECK_EVERY

    wait_for("the registration ends", has_ended, 20)
    return links.problems


def registrations(folder: Path) -> int:
    calls = folder / "calls"
    return calls.read_text().count("dns lo") if calls.exists() else 0


def test_the_server_and_its_domains_are_registered(folder: Path, links: ResolvedLinks) -> None:
    write(folder)
    with running_resolved(folder):
        assert register(links) == ()
    assert (folder / "calls").read_text().splitlines() == [
        "dns lo [::1]:51753",
        "dnsovertls lo no",
        "domain lo ~home.smeg ~d.f.ip6.arpa _short.smeg",
        "nta lo home.smeg d.f.ip6.arpa _short.smeg",
        "default-route lo false",
    ]


def test_the_own_zone_is_registered_even_if_outside_domains_are_refused(folder: Path, links: ResolvedLinks) -> None:
    write(folder, 'case "$*" in *office.lan*) exit 1; esac')
    links.add("a2", "lo", ("home.smeg",), ("office.lan",))
    with running_resolved(folder):
        (problem,) = register(links)
    assert "not the accepted domains" in problem.message
    assert (folder / "calls").read_text().endswith("domain lo ~home.smeg\nnta lo home.smeg\ndefault-route lo false\n")


def test_a_refusal_ends_the_registration_and_is_reported_in_one_line(folder: Path, links: ResolvedLinks) -> None:
    write(folder, 'printf "Failed\\n\\033[1m to do it" >&2', "exit 1")
    with running_resolved(folder):
        (problem,) = register(links)
    assert problem.code == "resolved-untold"
    assert problem.message.endswith(": Failed [1m to do it")
    assert len((folder / "calls").read_text().splitlines()) == 1


def test_a_program_that_hangs_is_ended(folder: Path, links: ResolvedLinks) -> None:
    write(folder, "exec sleep 600")
    with running_resolved(folder):
        assert links.register(SERVER, Schedule(0.0)) is None
        assert links.register(SERVER, Schedule(TIMEOUT - 1)) is None
        problem = links.register(SERVER, Schedule(TIMEOUT))
    assert problem is not None
    assert "did not end" in problem.message


def test_a_program_that_cannot_be_run_is_reported(folder: Path, links: ResolvedLinks) -> None:
    write(folder)
    (folder / "resolvectl").write_text("#!/nowhere/sh\n")
    with running_resolved(folder):
        (problem,) = register(links)
    assert "No such file" in problem.message


@pytest.mark.parametrize("status", [0, 1], ids=["accepted", "refused"])
def test_each_start_of_resolved_gets_one_registration(folder: Path, links: ResolvedLinks, status: int) -> None:
    """systemd-resolved may refuse because it is ending. So after a refusal, too, its next start is configured."""
    write(folder, f"exit {status}")
    times = count(0.0, CHECK_EVERY)
    assert register(links, next(times)) == ()
    assert registrations(folder) == 0
    for start in (1, 2):
        with running_resolved(folder):
            for _ in range(2):
                assert len(register(links, next(times))) == status
                assert registrations(folder) == start
    assert register(links, next(times)) == (), "only the socket file is left"
    assert registrations(folder) == 2


def test_programs_use_resolved_if_it_runs_and_resolv_conf_links_to_its_stub(folder: Path) -> None:
    write(folder)
    path, configuration = folder / "socket", folder / "resolv.conf"
    configuration.symlink_to("stub-resolv.conf")
    assert not is_system_resolver(configuration, path)
    with running_resolved(folder):
        assert is_system_resolver(configuration, path)
        configuration.unlink()
        assert not is_system_resolver(configuration, path)
        configuration.write_text("nameserver 192.0.2.1\n")
        assert not is_system_resolver(configuration, path)


OWN, ROUTER, PUBLIC = listed("::1", 51753, link=1), listed("192.0.2.1", link=2), listed("192.0.2.53")


@pytest.fixture
def watched(folder: Path) -> Iterator[ResolvedLinks]:
    write(folder)
    fallback = FallbackMonitor(lambda: [("::1", 51753)], pytest.fail)
    with running_resolved(folder), closing(ResolvedLinks(folder / "socket", fallback)) as links:
        links.add("a2", "lo", ("home.smeg",))
        yield links


def first_command(folder: Path, links: ResolvedLinks, now: float) -> str:
    """The first word of the first call of resolvectl in the next check."""
    (folder / "calls").write_text("")
    times = count(now, POLL_EVERY)

    def has_settled() -> bool:
        links.register(SERVER, Schedule(next(times)))
        return links.is_up_to_date

    wait_for("the check ends", has_settled, 20)
    return (folder / "calls").read_text().partition(" ")[0]


def test_the_registration_is_reverted_while_the_host_has_only_fallback_servers(
    folder: Path, watched: ResolvedLinks
) -> None:
    times = count(0.0, 1000 * READ_AGAIN_SECONDS)
    for servers, command in (([], "revert"), ([ROUTER], "dns"), ([ROUTER, OWN], ""), ([OWN], "revert"), ([], "")):
        write_busctl(folder, 252, servers, [PUBLIC])
        assert first_command(folder, watched, next(times)) == command
        assert (watched.is_avoided, watched.is_registered) == (ROUTER not in servers, ROUTER in servers)


@pytest.mark.parametrize(("version", "fallback"), [(257, [PUBLIC]), (252, [])])
def test_a_host_with_no_fallback_servers_to_lose_is_registered(
    folder: Path, watched: ResolvedLinks, version: int, fallback: list
) -> None:
    write_busctl(folder, version, [], fallback)
    assert (first_command(folder, watched, 0.0), watched.is_avoided) == ("dns", False)
