"""A node knows the version of each member, and since when a dead one is dead."""

import pytest

from actors.control.reports.members.rows import member_rows
from actors.control.reports.shared.mesh_view import MeshView
from actors.control.reports.status.notes import general_notes
from smeg import __version__
from smeg import messages as m
from smeg.documents.records import MAX_RECORD_BYTES, OwnRecord
from smeg.model.routes.route_policy import RoutePolicy
from tests.helpers.builders import WALL, MadeMesh, NodeStore

MESH = MadeMesh("versions")
OWN, OTHER = MESH.founder("own"), MESH.founder("other", serial=2)


def view_with(other: OwnRecord) -> MeshView:
    store = NodeStore(MESH.id)
    store.take([*OWN.certificates, OWN.record(1, OwnRecord("own")).raw])
    store.take([*OTHER.certificates, OTHER.record(1, other).raw])
    return MeshView(MESH.id, "home", members=m.MembersChanged(MESH.id, store.members))


def column(view: MeshView, field: str) -> dict[str, object]:
    return {row["name"]: row[field] for row in member_rows(view, OWN.key, ("alive", "pruned"), 0.0, WALL)}


def notes(view: MeshView) -> list[str]:
    found = general_notes([view], OWN.key, m.KeysWithoutBackup(frozenset()), RoutePolicy())
    return [note.message for note in found if note.code == "older-version"]


@pytest.mark.parametrize(
    ("record", "version", "is_older"),
    [
        (OwnRecord("other"), __version__, False),
        (OwnRecord("other", version="10.0.0rc1"), "10.0.0rc1", False),
        (OwnRecord("other", version="2.0.10"), "2.0.10", True),
        (OwnRecord("other", version="", protocol=6), "1.2.0", False),
        (OwnRecord("other", version="", protocol=1), "0.1.0", False),
        (OwnRecord("other", version="", protocol=3), None, False),
        (OwnRecord("other", version="{{ 1 }}"), None, False),
        (OwnRecord("other", version="", extra={"version": [1]}), None, False),
    ],
)
def test_members_has_the_version_and_status_notes_an_older_one_that_is_supported(
    record: OwnRecord, version: str | None, is_older: bool
) -> None:
    view = view_with(record)
    assert column(view, "version") == {"own": __version__, "other": version}
    assert notes(view) == [f"other in home runs an older version of smegmesh than {__version__}"] * is_older


def test_a_dead_member_has_a_date_and_needs_no_upgrade() -> None:
    view = view_with(OwnRecord("other", version="2.0.0"))
    view.update(m.DeadSinceChanged(MESH.id, {OTHER.key: WALL - 60}), OWN.key)
    assert column(view, "dead_since") == {"own": None, "other": None}
    view.update(m.LivenessChanged(MESH.id, None, frozenset({OTHER.key})), OWN.key)
    assert column(view, "dead_since") == {"own": None, "other": WALL - 60}
    assert notes(view) == []


def test_a_record_that_an_older_release_has_filled_stays_valid_after_the_upgrade() -> None:
    room = MAX_RECORD_BYTES - len(OTHER.record(1, OwnRecord("other", version="", extra={"pad": ""})).raw)
    assert column(view_with(OwnRecord("other", extra={"pad": "p" * room})), "version")["other"] is None
