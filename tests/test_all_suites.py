"""`make test-all` repeats only the suites that have not passed on the present code."""

import subprocess

import pytest

from tests.all_suites import PAGES, Checkout, Suite, run_all
from tests.helpers.left_out import need

MAKEFILE = """
first second:
\t@echo $@ >>build/ran; echo '== 2 passed$(SMOKE) =='; ! grep -qs $@ build/broken
two-commands:
\t@echo '48 held, 0 failed'; echo 'PASS late-leader'; echo '2 held, 0 failed'
editing:
\t@echo more >>source.py
"""
SUITES = (Suite("first", ("first",)), Suite("second", ("second",), PAGES))


@pytest.fixture
def root(tmp_path):
    need("git", "make")
    for name, text in {"Makefile": MAKEFILE, ".gitignore": "build", "source.py": "", "README.md": ""}.items():
        (tmp_path / name).write_text(text)
    (tmp_path / "build").mkdir()
    commit = "git init -q && git add . && git -c user.name=a -c user.email=a@example.org commit -qm first"
    subprocess.run(commit, shell=True, cwd=tmp_path, check=True)
    return tmp_path


def ran(root, expected=True):
    (root / "build/ran").write_text("")
    assert run_all(Checkout(root), SUITES, SUITES) is expected
    return (root / "build/ran").read_text().split()


def test_a_failure_does_not_stop_the_others_and_only_the_failed_suite_runs_again(root, capsys):
    (root / "build/broken").write_text("first")
    assert ran(root, expected=False) == ["first", "second"]
    first, second = capsys.readouterr().out.splitlines()[-2:]
    assert "FAILED" in first
    assert first.endswith("build/test-all/first.log")
    assert second.endswith("min  2 passed")
    (root / "build/broken").unlink()
    assert ran(root) == ["first"]
    assert ran(root) == []


@pytest.mark.slow_variations
@pytest.mark.parametrize(
    ("changed", "again"),
    [("source.py", ["first", "second"]), ("new.py", ["first", "second"]), ("README.md", ["first"])],
)
def test_a_change_repeats_the_suites_that_may_read_the_file(root, changed, again):
    ran(root)
    (root / changed).write_text("changed")
    assert ran(root) == again


def test_a_run_during_which_the_code_has_changed_does_not_count(root):
    editing = [Suite("editing", ("editing",))]
    assert not run_all(Checkout(root), editing, editing)


def test_the_table_counts_the_runs_of_each_command_of_a_suite(root, capsys):
    suites = [Suite("scenarios", ("two-commands",))]
    assert run_all(Checkout(root), suites, suites)
    assert capsys.readouterr().out.endswith("min  50 held, 0 failed\n")


def test_variables_of_the_outer_command_do_not_reach_a_suite(root, monkeypatch, capsys):
    monkeypatch.setenv("MAKEFLAGS", " -- SMOKE=1")
    monkeypatch.setenv("SMOKE", "1")
    ran(root)
    assert capsys.readouterr().out.endswith("2 passed\n")
