"""The output of `smeg-cli history`: all members list the same, it can be checked without a daemon, and gaps are
noticed."""

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import orjson
import pytest

from scenarios.simulated.simulation import Host
from smeg.cli.access.history_file import verify_history
from smeg.crdt.history import entries
from smeg.documents.admin_documents import seal_evict
from smeg.documents.keys import base64, from_base64
from smeg.documents.removes import Remove
from smeg.documents.verifier import Verifier
from smeg.errors import LocalError
from tests.helpers.builders import MadeMesh, NodeStore
from tests.mesh.worlds import UntracedWorld, quick_mesh

Events = list[tuple[str, str, str]]


def events(answer: Mapping[str, Any]) -> Events:
    return [(row["what"], row["name"], row["by"]) for row in answer["entries"]]


@pytest.fixture(scope="module")
def history() -> tuple[Mapping[str, Any], list[Events]]:
    """The history as the first admin knows it, with the documents, and the entries that two other members list."""
    world = UntracedWorld(5, 5, heartbeat_interval=30.0, repair_interval=60.0)
    world.start()
    first, second, third, fourth, late = world.hosts

    def until(holds: Callable[[], bool]) -> None:
        assert world.run(300.0, holds)

    first.ask("new-mesh", name="demo")
    for host in (second, third, fourth):
        host.ask("join-mesh", token=first.ask("invite", mesh="demo")["token"])
        world.run(2.0)
    first.ask("admin-add", mesh="demo", node="host2")
    until(lambda: len(second.ask("admin-list", mesh="demo")["admins"]) == 2)
    second.ask("evict", mesh="demo", node="host3", reason="stolen")
    fourth.ask("leave-mesh", mesh="demo")
    until(lambda: set(first.members("demo")) == {"host1", "host2"})
    assert ask(first)["listed"] == 0
    world.run(1300.0)
    late.ask("join-mesh", token=second.ask("invite", mesh="demo")["token"])
    world.run(100.0)
    others = [events(ask(host)) for host in (second, late)]
    return ask(first, documents=True), others


def ask(host: Host, **arguments: object) -> Mapping[str, Any]:
    return host.ask("history", mesh="demo", **arguments)


def write(path: Path, history: Mapping[str, Any], documents: list[str]) -> Path:
    path.write_bytes(orjson.dumps({"smegmesh": "history", "mesh": history["mesh"], "documents": documents}))
    return path


@pytest.mark.slow
def test_the_history_names_actions_and_signers_and_all_members_agree(
    history: tuple[Mapping[str, Any], list[Events]],
) -> None:
    answer, others = history
    assert sorted(events(answer)) == sorted(
        [
            ("admin-added", "host1", "the root key"),
            ("admitted", "host1", "host1"),
            ("admitted", "host2", "host1"),
            ("admitted", "host3", "host1"),
            ("admitted", "host4", "host1"),
            ("admin-added", "host2", "the root key"),
            ("evicted", "host3", "host2"),
            ("left", "host4", "host4"),
            ("admitted", "host5", "host2"),
        ]
    )
    assert [row["at"] for row in answer["entries"]] == sorted(row["at"] for row in answer["entries"])
    assert all(row["at"] for row in answer["entries"])
    assert next(row["detail"] for row in answer["entries"] if row["what"] == "evicted") == "stolen"
    assert others == [events(answer)] * 2
    assert (answer["missing"], answer["listed"] > 0) == (0, True)


@pytest.mark.slow
def test_the_history_is_verified_without_a_daemon(
    history: tuple[Mapping[str, Any], list[Events]], tmp_path: Path
) -> None:
    answer, _ = history
    read = verify_history(write(tmp_path / "all", answer, answer["documents"]), answer["mesh"][:8])
    assert read == ({**answer, "documents": []}, 0)
    with pytest.raises(LocalError, match="is about the mesh"):
        verify_history(tmp_path / "all", "another")
    (tmp_path / "none").write_text('{"smegmesh": "root key"}')
    with pytest.raises(LocalError, match="is not the history"):
        verify_history(tmp_path / "none", None)


@pytest.mark.slow
def test_nothing_that_an_admin_has_listed_can_be_left_out_or_changed_unnoticed(
    history: tuple[Mapping[str, Any], list[Events]], tmp_path: Path
) -> None:
    answer, _ = history
    documents = answer["documents"]
    removes = [text for text in documents if isinstance(Verifier().read(from_base64(text)), Remove)]
    evict = next(text for text in removes if b'"reason":"stolen"' in from_base64(text))
    leave = next(text for text in removes if b'"action":"leave"' in from_base64(text))
    for left_out in (evict, leave):
        less = write(tmp_path / "less", answer, [text for text in documents if text != left_out])
        assert verify_history(less, None)[0]["missing"] == 1
    forged = base64(from_base64(evict).replace(b"stolen", b"broken"))
    found, invalid = verify_history(
        write(tmp_path / "forged", answer, [forged if each == evict else each for each in documents]), None
    )
    assert (found["missing"], invalid) == (1, 1)


def test_tags_have_one_spelling_and_their_changes_are_listed(tmp_path: Path) -> None:
    world = quick_mesh(6, 2)
    admin, member = world.hosts
    admin.ask("grant", mesh="demo", node="HOST2", tags=["Büro", "Server"], prefixes=["192.168.1.0/24"])
    admin.ask("grant", mesh="demo", node="host2", tags=["bu\u0308ro"], revoke=True)
    admin.ask("invite", mesh="demo", tags=["guest"], member=True)
    world.run(10.0, lambda: False)
    answer = ask(member, documents=True)
    details = [(row["name"], row["detail"]) for row in answer["entries"] if row["what"] == "tags-changed"]
    assert [each for name, each in details if name == "host2"] == ["tags: server, xn--bro-hoa", "tags: server"]
    assert ("", "tags: guest") in details
    assert any(row["detail"].endswith(", 192.168.1.0/24") for row in answer["entries"])
    assert verify_history(write(tmp_path / "all", answer, answer["documents"]), None)[0]["entries"] == answer["entries"]


@pytest.mark.parametrize("reason", ["two\nlines", "\U000e0080", "long" * 2000], ids=["newline", "unassigned", "long"])
def test_an_eviction_is_listed_although_its_reason_cannot_be_shown(reason: str) -> None:
    """A newer Python knows more printable characters, so an honest admin can sign such a reason."""
    mesh = MadeMesh("history")
    node, store = mesh.founder(), NodeStore(mesh.id)
    eviction = seal_evict(mesh.id, node.key, node.serial, mesh.admin, mesh.admin_seed, frozenset(), reason)
    store.take([*node.documents(), eviction.raw])
    assert [entry.detail for entry in entries(store.store) if entry.what == "evicted"] == [""]
