"""Configuring systemd-resolved: a few commands that delay nobody, and the handling of their errors.

The tests replace resolvectl with a program that records how it was called.
"""

from __future__ import annotations

import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from smeg.edges.system.resolved import CHECK_EVERY, TIMEOUT, ResolvedLinks, is_asked
from smeg.errors import Problem
from tests.nodes import wait_for


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The first folder in which programs are looked for."""
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    return tmp_path


def write(folder: Path, *lines: str) -> None:
    program = folder / "resolvectl"
    program.write_text("\n".join(["#!/bin/sh", f'echo "$@" >>{folder}/calls', *lines]) + "\n")
    program.chmod(0o755)


@pytest.fixture
def links(folder: Path) -> Iterator[ResolvedLinks]:
    """One interface that is not registered yet at a running systemd-resolved."""
    with socket.socket(socket.AF_UNIX) as resolved:
        resolved.bind(str(folder / "socket"))
        resolved.listen()
        made = ResolvedLinks(folder / "socket")
        made.add("a2", "lo", ("home.smeg", "d.f.ip6.arpa", "._short.smeg"))
        yield made
        made.close()


def register(links: ResolvedLinks) -> tuple[Problem, ...]:
    def has_ended() -> bool:
        links.poll_registration("[::1]:51753", 0.0)
        return links.next_deadline(0.0) == CHECK_EVERY

    wait_for("the registration ends", has_ended, 20)
    return links.problems


def test_the_server_and_its_domains_are_registered(folder: Path, links: ResolvedLinks) -> None:
    write(folder)
    assert register(links) == ()
    assert (folder / "calls").read_text().splitlines() == [
        "dns lo [::1]:51753",
        "domain lo ~home.smeg ~d.f.ip6.arpa _short.smeg",
        "nta lo home.smeg d.f.ip6.arpa _short.smeg",
        "default-route lo false",
    ]


def test_a_refusal_ends_the_registration_and_is_reported_in_one_line(folder: Path, links: ResolvedLinks) -> None:
    write(folder, 'printf "Failed\\n\\033[1m to do it" >&2', "exit 1")
    (problem,) = register(links)
    assert problem.code == "resolved-untold"
    assert problem.message.endswith(": Failed [1m to do it")
    assert len((folder / "calls").read_text().splitlines()) == 1


def test_a_program_that_hangs_is_ended(folder: Path, links: ResolvedLinks) -> None:
    write(folder, "exec sleep 600")
    assert links.poll_registration("[::1]:51753", 0.0) is None
    assert links.poll_registration("[::1]:51753", TIMEOUT - 1) is None
    problem = links.poll_registration("[::1]:51753", TIMEOUT)
    assert problem is not None
    assert "did not end" in problem.message


def test_a_program_that_cannot_be_run_is_reported(folder: Path, links: ResolvedLinks) -> None:
    write(folder)
    (folder / "resolvectl").write_text("#!/nowhere/sh\n")
    (problem,) = register(links)
    assert "No such file" in problem.message


def test_it_is_told_again_when_it_has_begun_anew_and_not_while_its_folder_alone_is_there(folder: Path) -> None:
    write(folder)
    calls, path, now = folder / "calls", folder / "socket", 0.0
    links = ResolvedLinks(path)
    links.add("a2", "lo", ("smeg",))

    def told() -> int:
        """How often systemd-resolved has been configured so far, after enough time for it to happen."""
        nonlocal now
        now += CHECK_EVERY
        assert links.poll_registration("[::1]:51753", now) is None
        while (links.next_deadline(now) or 0.0) < now + 1:
            assert links.poll_registration("[::1]:51753", now) is None
        return calls.read_text().count("dns lo") if calls.exists() else 0

    assert told() == 0
    for beginning in (1, 2):
        with socket.socket(socket.AF_UNIX) as resolved:
            resolved.bind(str(path))
            resolved.listen()
            assert [told(), told()] == [beginning, beginning]
        assert told() == beginning
        path.unlink()
    links.close()


def test_a_resolved_that_refused_is_not_retried_soon_but_its_successor_is_configured(folder: Path) -> None:
    """systemd-resolved may refuse because it is ending at that moment. So the next one that starts has to be
    configured."""
    write(folder, "exit 1")
    path = folder / "socket"
    links = ResolvedLinks(path)
    links.add("a2", "lo", ("smeg",))
    for now in (0.0, 2 * CHECK_EVERY):
        with socket.socket(socket.AF_UNIX) as resolved:
            resolved.bind(str(path))
            resolved.listen()
            wait_for("it refuses", lambda now=now: links.poll_registration("[::1]:51753", now) is not None, 20)  # type: ignore[misc]
            assert links.next_deadline(now) == now + CHECK_EVERY
        path.unlink()
    links.close()


def test_it_is_asked_where_it_keeps_the_configuration_of_the_host_and_runs(folder: Path) -> None:
    write(folder)
    path, configuration = folder / "socket", folder / "resolv.conf"
    configuration.symlink_to("stub-resolv.conf")
    assert not is_asked(configuration, path)
    with socket.socket(socket.AF_UNIX) as resolved:
        resolved.bind(str(path))
        resolved.listen()
        assert is_asked(configuration, path)
        configuration.unlink()
        assert not is_asked(configuration, path)
        configuration.write_text("nameserver 192.0.2.1\n")
        assert not is_asked(configuration, path)
