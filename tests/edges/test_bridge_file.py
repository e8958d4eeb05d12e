"""The choice of `bridge on` changes as a whole, and the markers of 2.0.0 never bridge more than was chosen."""

import resource
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from smeg.edges.disk.bridge_file import load_bridged, marker_path, save_bridged
from smeg.errors import LocalError

A, B, C, D = (letter * 32 for letter in "abcd")


def mark(folder: Path, *meshes: str) -> None:
    """As `bridge on` of 2.0.0 does."""
    for mesh in meshes:
        (folder / marker_path(mesh)).parent.mkdir(parents=True, exist_ok=True)
        (folder / marker_path(mesh)).touch()


def marked(folder: Path) -> set[str]:
    """What 2.0.0 bridges."""
    return {marker.parent.name for marker in folder.glob("meshes/*/bridged")}


@contextmanager
def no_room() -> Iterator[None]:
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (0, before[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)


def test_the_markers_apply_until_the_first_change_and_again_after_a_rollback(tmp_path: Path) -> None:
    mark(tmp_path, A, B)
    assert (load_bridged(tmp_path), marked(tmp_path)) == (({A, B}, None), {A, B})
    save_bridged(tmp_path, frozenset({B, C}))
    assert (load_bridged(tmp_path), marked(tmp_path)) == (({B, C}, None), set())
    mark(tmp_path, C, D)
    assert load_bridged(tmp_path) == ({C, D}, None)
    save_bridged(tmp_path, frozenset())
    assert (load_bridged(tmp_path), marked(tmp_path)) == ((set(), None), set())


@pytest.mark.parametrize("has_markers", [True, False])
def test_a_full_disk_changes_nothing_but_lets_the_bridge_end(tmp_path: Path, has_markers: bool) -> None:
    if has_markers:
        mark(tmp_path, A, B)
    else:
        save_bridged(tmp_path, frozenset({A, B}))
    with no_room(), pytest.raises(LocalError):
        save_bridged(tmp_path, frozenset({B, C, D}))
    assert load_bridged(tmp_path) == ({A, B}, None)
    with no_room():
        save_bridged(tmp_path, frozenset())
    assert load_bridged(tmp_path) == (set(), None)
