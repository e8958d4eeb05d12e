"""The first meaning of a short name stays, and `status` names the members to which no short name leads."""

import json
import socket
import threading
from pathlib import Path
from types import SimpleNamespace

import pytest

from actors.control.reports.names.short_names import fqdn_only_names, short_name_notes
from actors.dns.edges.short_names import LabelLookups
from actors.dns.short_names import FORGET_AFTER, Lookup, MemberName, ShortNameOwners, Tailscale
from smeg.edges.disk.short_names_file import load_bindings, write_bindings
from smeg.errors import Problem
from smeg.messages import ResolverKind, ShortNameClash, ShortNameOwner, ShortNamesDecided
from tests.helpers.nodes import wait_for

WEB = MemberName("web", "id-of-home", "web.home.smeg")
WEB_AT_WORK = MemberName("web", "id-of-work", "web.work.smeg")
FREE, KNOWN, TAILNET, UNCLEAR = Lookup.FREE, Lookup.KNOWN, Lookup.TAILNET, Lookup.UNCLEAR
ABSENT, PARTIAL, RUNNING = Tailscale.ABSENT, Tailscale.PARTIAL, Tailscale.RUNNING


def outcome(meanings: ShortNameOwners, lookup: Lookup | None, *names: MemberName, now: float = 0.0):
    """The long name to which `web` leads, and who has it according to the clashes."""
    decision = meanings.decide(names, {} if lookup is None else {"web": lookup}, now)
    assigned = decision.assigned.get("web")
    return assigned and assigned.long, [clash.owner for clash in decision.clashes]


@pytest.mark.parametrize(
    ("lookups", "in_hosts_file", "expected"),
    [
        ([None], True, (None, [])),
        ([UNCLEAR], True, (None, [ShortNameOwner.UNDECIDED])),
        ([UNCLEAR, FREE], True, (WEB.long, [])),
        ([FREE, None], True, (WEB.long, [])),
        ([FREE, UNCLEAR], False, (WEB.long, [])),
        ([KNOWN, None], True, (None, [ShortNameOwner.RESOLVER])),
        ([KNOWN, FREE], True, (None, [ShortNameOwner.RESOLVER])),
        ([FREE, KNOWN], True, (WEB.long, [ShortNameOwner.MEMBER])),
        ([FREE, KNOWN, FREE], False, (None, [ShortNameOwner.RESOLVER])),
    ],
)
def test_the_first_clear_answer_counts_also_after_restarts(lookups, in_hosts_file, expected, tmp_path: Path) -> None:
    for lookup in lookups:
        meanings = ShortNameOwners(load_bindings(tmp_path / "file")[0], in_hosts_file)
        outcome(meanings, None)  # The mesh has not loaded its members yet.
        found = outcome(meanings, lookup, WEB)
        write_bindings(tmp_path / "file", meanings.remembered)
    assert found == expected


@pytest.mark.parametrize("in_hosts_file", [True, False])
@pytest.mark.parametrize(
    ("saved", "history", "goes_to_member"),
    [
        pytest.param({}, [(TAILNET, RUNNING)], True, id="only MagicDNS"),
        pytest.param({}, [(TAILNET, RUNNING), (FREE, PARTIAL)], True, id="stopped first"),
        pytest.param({}, [(TAILNET, RUNNING), (TAILNET, ABSENT)], True, id="a cached answer"),
        pytest.param({}, [(KNOWN, RUNNING), (TAILNET, RUNNING)], False, id="a LAN first"),
        pytest.param({}, [(TAILNET, RUNNING), (KNOWN, PARTIAL), (TAILNET, RUNNING)], False, id="a LAN later"),
        pytest.param({}, [(TAILNET, ABSENT)], False, id="a LAN with such addresses"),
        pytest.param({}, [(TAILNET, PARTIAL)], False, id="in a container"),
        pytest.param({"web": ""}, [(TAILNET, RUNNING)], True, id="1.9.0, MagicDNS"),
        pytest.param({"web": ""}, [(KNOWN, RUNNING), (TAILNET, RUNNING)], False, id="1.9.0, a LAN"),
        pytest.param({"web": ""}, [(FREE, RUNNING)], False, id="1.9.0, another network"),
    ],
)
def test_removing_tailscale_frees_the_names_that_only_it_knew(
    saved, history, goes_to_member, in_hosts_file, tmp_path: Path
) -> None:
    file = tmp_path / "file"
    file.write_text(json.dumps({"names": saved}))

    def is_assigned_after_restart(lookup: Lookup, tailscale: Tailscale) -> bool:
        meanings = ShortNameOwners(load_bindings(file)[0], in_hosts_file)
        if tailscale is ABSENT:
            meanings.release_magic_dns_names({"web": lookup})
        for now in (0, FORGET_AFTER):
            decision = meanings.decide([WEB], {"web": lookup}, now, tailscale=tailscale)
        write_bindings(file, meanings.remembered)
        return "web" in decision.assigned

    for lookup, tailscale in history:
        assert not is_assigned_after_restart(lookup, tailscale)
    assert is_assigned_after_restart(FREE, ABSENT) == goes_to_member


def test_after_a_rollback_the_names_of_every_resolver_stay_taken(tmp_path: Path) -> None:
    write_bindings(tmp_path / "file", {"web": ResolverKind.MAGIC_DNS, "mail": ResolverKind.OTHER, "db": WEB.mesh})
    assert json.loads((tmp_path / "file").read_text())["names"] == {"web": "", "mail": "", "db": WEB.mesh}


def test_a_name_is_of_the_tailnet_only_if_no_other_search_domain_has_it(monkeypatch, tmp_path: Path) -> None:
    known = {
        b"web.tailnet.test.": ["100.101.0.1", "fd7a:115c:a1e0::1"],
        b"mail.tailnet.test.": ["100.101.0.2"],
        b"mail.lan.test.": ["192.0.2.2"],
    }
    monkeypatch.setattr(
        "socket.getaddrinfo", lambda name, *_, **__: [(0, 0, 0, "", (each, 0)) for each in known.get(name, ())]
    )
    (tmp_path / "resolv.conf").write_text("search tailnet.test lan.test\n")
    names = LabelLookups(lambda: None, tmp_path / "resolv.conf")
    wait_for("both are answered", lambda: names.refresh({"web", "mail"}, (), 0) == {"web": TAILNET, "mail": KNOWN}, 60)


def test_a_name_stays_with_its_mesh_in_whatever_order_the_meshes_start() -> None:
    meanings = ShortNameOwners({"web": WEB.mesh}, True)
    assert outcome(meanings, FREE, WEB_AT_WORK) == (None, [ShortNameOwner.OTHER_MESH])
    assert outcome(meanings, FREE, WEB_AT_WORK, WEB, now=FORGET_AFTER) == (WEB.long, [ShortNameOwner.OTHER_MESH])


def test_a_name_that_its_member_has_given_up_is_decided_again() -> None:
    meanings = ShortNameOwners({"web": WEB.mesh}, True)
    outcome(meanings, None)
    outcome(meanings, None, now=FORGET_AFTER)
    assert outcome(meanings, KNOWN, WEB, now=FORGET_AFTER) == (None, [ShortNameOwner.RESOLVER])


@pytest.mark.parametrize("text", ["", "[]", '{"names": {"web": 1}}'])
def test_a_damaged_file_is_reported(text: str, tmp_path: Path) -> None:
    (tmp_path / "file").write_text(text)
    bindings, damage = load_bindings(tmp_path / "file")
    assert bindings == {}
    assert "is damaged" in damage.problem.message


def test_a_resolver_that_answers_every_name_alike_takes_no_name_for_good(monkeypatch, tmp_path: Path) -> None:
    def addresses(name: bytes, *_, **__):
        return [(0, 0, 0, "", ("192.0.2.2" if name.startswith(b"mail.") else "192.0.2.1", 0))]

    monkeypatch.setattr("socket.getaddrinfo", addresses)
    names = LabelLookups(lambda: None, tmp_path / "resolv.conf")
    wait_for("both are answered", lambda: names.refresh({"web", "mail"}, (), 0) == {"web": UNCLEAR, "mail": KNOWN}, 60)


@pytest.mark.parametrize(
    ("is_metered", "error", "expected"),
    [
        (False, socket.EAI_NONAME, 24),
        (False, socket.EAI_AGAIN, 240),
        (True, socket.EAI_NONAME, 1),
        (True, socket.EAI_AGAIN, 8),
    ],
)
def test_how_often_a_name_is_looked_up_in_two_hours_and_that_another_network_is_asked_at_once(
    is_metered: bool, error: int, expected: int, monkeypatch, tmp_path: Path
) -> None:
    asked, answers, now = [], threading.Semaphore(0), 0.0

    def addresses(name: bytes, *_, **__):
        asked.append(name)
        raise socket.gaierror(error, "")

    monkeypatch.setattr("socket.getaddrinfo", addresses)
    monkeypatch.setattr("actors.dns.edges.short_names.time", SimpleNamespace(monotonic=lambda: now))
    (tmp_path / "resolv.conf").write_text("search one.example\n")
    names = LabelLookups(answers.release, tmp_path / "resolv.conf", is_metered)

    def check() -> None:
        if not names.is_current(now):
            names.refresh({"web"}, (), now)
            assert answers.acquire(timeout=60)
            names.refresh({"web"}, (), now)

    while now < 2 * 3600:
        check()
        now += 30
    assert asked.count(b"web.one.example.") == expected
    (tmp_path / "resolv.conf").write_text("search two.example\n")
    check()
    assert b"web.two.example." in asked


def test_notes_give_the_long_names_except_that_of_this_node() -> None:
    owners = {"one": ShortNameOwner.RESOLVER, "me": ShortNameOwner.RESOLVER, "db": ShortNameOwner.MEMBER}
    clashes = tuple(ShortNameClash(label, f"{label}.home.smeg", owner) for label, owner in owners.items())
    decided = ShortNamesDecided("hosts", clashes, Problem("store-failed", "the disk is full", "free some space"))
    hides, taken, unsaved = short_name_notes(decided, "me")
    assert hides.message.startswith("the short name db still leads to db.home.smeg")
    assert taken.message.startswith("the short name one does not resolve to the member")
    assert taken.hint == "use one.home.smeg"
    assert unsaved.message.endswith("the disk is full")
    assert fqdn_only_names(clashes) == ["me.home.smeg", "one.home.smeg"]
