"""`make check` finds tests for each part of the source."""

from pathlib import PurePath

from tests.nearest_tests import ROOT, folders_for, nearest_tests


def test_each_source_folder_has_a_folder_of_tests():
    for file in ROOT.glob("smeg/*/__init__.py"):
        folders = folders_for(PurePath(file.relative_to(ROOT)))
        assert folders, file
        assert all(any((ROOT / "tests" / folder).rglob("test_*.py")) for folder in folders), file


def test_a_change_selects_its_folder_and_the_tests_that_import_it():
    found = nearest_tests(
        ["actors/relay/table.py", "smeg/wire/wireguard.py", "smeg/client/device_plan.py", "README.md"]
    )
    assert {"tests/relay", "tests/paths/test_udp_tests.py", "tests/cli", "tests/test_docs.py"} <= set(found)
    assert not [path for path in found if path.startswith(("tests/relay/", "tests/acl", "tests/machines"))]
