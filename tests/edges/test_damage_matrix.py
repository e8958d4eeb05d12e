"""After any damage to a state file, either nothing changes, or a problem names the file and a remedy. No guard is
weaker. The manual names the exceptions."""

import re
import shutil
from contextlib import closing
from pathlib import Path

import pytest

from scenarios.real.hosts import World
from smeg.edges.disk import state_files as files
from smeg.edges.disk.backup import restore_archive, write_archive
from smeg.edges.disk.bridge_file import load_bridged
from smeg.edges.disk.document_table import DocumentTable
from tests.edges.damage_matrix import faults_by_cell
from tests.edges.full_state import node_with_full_state
from tests.helpers.child_calls import ROOT, call_on
from tests.helpers.nodes import GENEROUS, Node

UNREPORTED, WEAKER = {"a change is not reported"}, {"a guard is weaker"}
WITHOUT_WITNESS = (
    "renamed", "shares.json", "accepted-names", "short-names.json", "short-names-dns.json", "ended.json",
    "manifest.json", "root.key", "api.token", "api.token.sign-ins", "proxy-password", "devices.json", "bridged.json",
)  # fmt: skip
EXCEPTIONS = {
    **{(name, "missing"): UNREPORTED for name in WITHOUT_WITNESS},
    ("stays-out.*", "missing"): WEAKER,
    ("lock", "unreadable"): {"no start"},
    ("state.db-wal", "unreadable"): {"a cache is reported"},
}

LEFT_OUT_OF_BACKUPS = {
    "state.db-wal", "lock", "last-host", "machine.json", "sysctls.json", "exit.nft", "exit.nft.lifted", "ended.json",
    "endpoints", "api.token.sign-ins", "notify-added", "kill-switch-on", "kill-switch-lifted", "bridged.json",
    "device-states.json",
}  # fmt: skip


@pytest.fixture(scope="module")
def node(world: World) -> Node:
    return node_with_full_state(world)


@pytest.mark.slow
def test_the_table_has_exactly_the_files_that_the_features_write(node: Node) -> None:
    state = node.host.folder / "state"
    rows = {(name := str(path.relative_to(state))): files.find(name) for path in state.rglob("*") if path.is_file()}
    assert [name for name, row in rows.items() if row is None] == []
    read = {row for row in (*files.NODE_FILES, *files.MESH_FILES) if row.policy is not None}
    assert read - {files.BRIDGE_MARKER} == set(rows.values())  # The markers would hide `bridged.json`.


@pytest.mark.slow
def test_a_backup_has_every_file_but_those_of_the_host_and_the_moment(node: Node, tmp_path: Path) -> None:
    old, new = tmp_path / "old", tmp_path / "new"
    shutil.copytree(node.host.folder / "state", old)
    before = {path.relative_to(old): path.read_bytes() for path in old.rglob("*") if path.is_file()}
    with closing(DocumentTable(old / files.DATABASE.name)) as documents:
        archive, damaged = write_archive(old, documents, scratch=tmp_path)
    assert damaged == restore_archive(new, archive.read_bytes()).damaged == []
    assert load_bridged(new) == load_bridged(old) != (frozenset(), None)

    lost = {path.name for path in before if not (new / path).exists()}
    changed = {
        path.name for path, data in before.items() if path.name not in lost and (new / path).read_bytes() != data
    }
    # Loading a mesh deletes a staged key that `mesh.json` does not name.
    assert lost - {"wireguard.key.next"} == LEFT_OUT_OF_BACKUPS
    assert changed <= {"mesh.json", "state.db", "name", "backed-up"}


@pytest.mark.slow
def test_no_damage_is_silent_or_weakens_a_guard(node: Node) -> None:
    found = call_on(node.host, faults_by_cell, timeout=3 * GENEROUS)
    differing = (cell for cell in sorted({*found, *EXCEPTIONS}) if found.get(cell) != EXCEPTIONS.get(cell))
    assert not (report := "\n".join(f"{cell}: {found.get(cell, 'needs no exception')}" for cell in differing)), report


def test_the_manual_names_each_exception() -> None:
    section = (ROOT / "docs/reference/state-folder.md").read_text().split("## Unnoticed damage")[1].split("\n#")[0]
    assert {name for name, _ in EXCEPTIONS} - set(re.findall("`(.+?)`", section)) == set()
