"""Nothing that a release has left in a state folder is taken for damage."""

import os
from collections.abc import Iterator, Mapping
from contextlib import closing
from pathlib import Path

import pytest

from actors.node.config_file import ConfigFile
from smeg.edges.disk import state_files
from smeg.edges.disk.saved_kill_switch import load_kill_switch
from smeg.edges.disk.short_names_file import load_bindings
from smeg.edges.disk.store import Store
from tests.released.folders import put_state
from tests.released.kept import RELEASES


def state_folders(record: object) -> Iterator[Mapping[str, str]]:
    if isinstance(record, dict):
        yield from (
            [record] if "identity.key" in record else (each for part in record.values() for each in state_folders(part))
        )


@pytest.mark.slow_variations
@pytest.mark.parametrize("release", RELEASES)
def test_every_state_folder_opens_without_a_report(release: int, tmp_path: Path) -> None:
    (tmp_path / "node.yaml").write_text("backend: dry-run\n")
    states = list(state_folders(RELEASES[release]))
    assert len(states) >= 5
    for number, state in enumerate(states):
        put_state(state, folder := tmp_path / str(number))
        assert [name for name in state if state_files.find(name) is None] == []
        with closing(Store(folder, os.urandom)) as store:
            loaded = store.load()
            assert store.take_backup(spare_folder=tmp_path)[1] == []
        assert (*loaded.problems, *loaded.damage.problems) == ()
        assert [mesh.name for mesh in loaded.meshes if mesh.manifest.was_damaged] == []
        assert ConfigFile(tmp_path / "node.yaml", folder, environ={"HOME": str(folder)}).read().damaged == ()
        for file in (state_files.KILL_SWITCH, state_files.LIFTED_KILL_SWITCH):
            assert load_kill_switch(folder, file)[1] is None
        for file in (state_files.SHORT_NAMES, state_files.DNS_SHORT_NAMES):
            assert load_bindings(folder / file.name)[1] is None
