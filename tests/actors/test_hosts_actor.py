"""The regular check of the hosts file does no work while nothing changes, and still finds each change at once."""

from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from ipaddress import IPv4Network
from pathlib import Path

import pytest

from actors.dns.edges.hosts_file import HostsFile
from actors.dns.hosts_actor import CHECK_INTERVAL, HostsActor
from actors.dns.short_names import FORGET_AFTER, ShortNameOwners
from actors.runtime.threads import ThreadedRuntime
from smeg import messages as m
from tests.actors.watched_peers import HOME, OBSERVER, PEER, members
from tests.helpers.mesh_facts import facts_changed
from tests.helpers.nodes import GENEROUS, wait_for


class Names:
    """A Hosts actor that has written the names of two members. The host's resolver knows no name."""

    def __init__(self, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.calls = Counter()
        monkeypatch.setattr("socket.getaddrinfo", lambda *_, **__: [])
        for owner, name in ((HostsFile, "write"), (ShortNameOwners, "decide")):
            monkeypatch.setattr(owner, name, self._counted(name, getattr(owner, name)))
        self.file, self.meanings = folder / "hosts", folder / "meanings"
        self.file.write_text("")
        self.actor = HostsActor(ThreadedRuntime(), self.meanings, str(self.file))
        self.now = 0.0
        """Behind the clock of the lookups, so that no answer of the resolver gets old."""
        self.actor.handle(m.MeshStarted(HOME.id, "home", "fd00::1", "smeg-home"), self.now)
        self.actor.handle(facts_changed(HOME.id, members(HOME, {OBSERVER: (), PEER: ()}).members), self.now)
        wait_for("both have short names", lambda: {"observer", "peer"} <= set(self.check().split()), GENEROUS)
        self.check()
        self.calls.clear()

    def _counted(self, name, method):
        def counted(*arguments, **keywords):
            self.calls[name] += 1
            return method(*arguments, **keywords)

        return counted

    def check(self) -> str:
        self.now += CHECK_INTERVAL
        self.actor.settle(self.now)
        return self.file.read_text()


@pytest.fixture
def names(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Names]:
    made = Names(tmp_path, monkeypatch)
    with closing(made.actor):
        yield made


def test_unchanged_names_are_neither_decided_nor_written_again(names: Names) -> None:
    for _ in range(10):
        names.check()
    assert not names.calls


def test_names_that_another_program_has_removed_are_back_after_the_next_check(names: Names) -> None:
    names.file.write_text("192.0.2.1 printer\n")
    assert {"printer", "peer"} <= set(names.check().split())


def test_a_route_that_clashes_with_the_mesh_is_found_by_the_next_check(
    names: Names, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("actors.dns.hosts_actor._overlapping_networks", lambda *_: [IPv4Network("10.0.0.0/8")])
    names.check()
    assert names.calls["write"] == 1


def test_the_meaning_of_a_name_is_forgotten_although_nothing_else_happens(names: Names) -> None:
    names.actor.handle(facts_changed(HOME.id, members(HOME, {OBSERVER: ()}).members), names.now)
    assert "peer" not in names.check().split()
    for _ in range(round(FORGET_AFTER / CHECK_INTERVAL) + 1):
        names.check()
    assert "peer" not in names.meanings.read_text()


def test_the_own_name_is_no_clash_so_that_a_rename_leaves_no_note(names: Names) -> None:
    own = members(HOME, {OBSERVER: ()}).members[OBSERVER.key].address
    names.actor.handle(m.MeshStarted(HOME.id, "home", str(own), "smeg-home"), names.now)
    names.file.write_text("127.0.1.1 observer\n192.0.2.1 peer\n")
    sent = names.actor.settle(names.now + CHECK_INTERVAL)
    (decided,) = (each for each in sent if isinstance(each, m.ShortNamesDecided))
    assert ([clash.label for clash in decided.clashes], decided.in_force) == (["peer"], {})


def test_an_unwritable_file_is_tried_once_per_check(names: Names, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("smeg.dns.zone.Zone.fqdn_entries", lambda _: [("wiki.example.org", ())])
    names.file.unlink()
    names.actor.settle(names.now + CHECK_INTERVAL)
    assert names.calls["write"] == 1
