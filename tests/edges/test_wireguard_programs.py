"""If there are several userspace programs for WireGuard, the newest is started, unless the user names one. A slow one
is noticed."""

import json
import shutil
import sys
import tracemalloc

import pytest

from smeg.edges.wireguard import programs
from smeg.edges.wireguard.version_check import slow_version
from tests.helpers.nodes import Node, make_world


@pytest.fixture
def install(tmp_path, monkeypatch):
    monkeypatch.setattr(programs, "BUNDLED_FOLDER", str(tmp_path / "own"))
    monkeypatch.setattr(programs, "EXTRA_FOLDERS", (str(tmp_path / "last"),))
    monkeypatch.setenv("PATH", f"{tmp_path / 'first'}:{tmp_path / 'second'}:relative:/usr/bin:/bin")

    def install(folder, name, says):
        path = tmp_path / folder / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"#!/bin/sh\n{says}\n")
        path.chmod(0o755)
        return str(path)

    return install


def test_the_newest_is_chosen_wherever_it_is_and_whatever_it_is_called(install):
    install("first", "wireguard-go", "echo wireguard-go v0.0.20220316")
    newest = install("last", "wireguard", "echo wireguard-go v0.0.20250522; echo; echo 'Userspace WireGuard daemon'")
    install("second", "wireguard-go", "echo wireguard-go 0.0.20230223")
    assert programs.choose_program("wireguard-go") == newest
    assert programs.query_version(newest) == (0, 0, 20250522)


def test_of_equals_the_first_on_the_path_is_chosen(install):
    first = install("first", "wireguard-go", "echo wireguard-go v0.0.20250522")
    install("second", "wireguard-go", "echo wireguard-go v0.0.20250522")
    assert programs.choose_program("wireguard-go") == first


def test_the_bundled_program_yields_only_to_a_higher_version(install):
    bundled = install("own", "wireguard-go", "echo wireguard-go v0.0.20250522")
    install("first", "wireguard-go", "echo wireguard-go v0.0.20250522")
    assert programs.choose_program("wireguard-go") == bundled
    newer = install("last", "wireguard-go", "echo wireguard-go v0.0.20270101")
    assert programs.choose_program("wireguard-go") == newer


def test_the_only_one_is_not_asked_for_its_version_though_a_link_leads_there_too(install, monkeypatch, tmp_path):
    only = install("first", "wireguard-go", f"touch {tmp_path}/asked")
    (tmp_path / "second").symlink_to(tmp_path / "first")
    monkeypatch.setenv("PATH", f"{tmp_path / 'first'}:{tmp_path / 'second'}")
    assert programs.choose_program("wireguard-go") == only
    assert not (tmp_path / "asked").exists()


def test_a_configured_program_is_used(install):
    install("first", "wireguard-go", "echo wireguard-go v0.0.20250522")
    assert programs.choose_program("boringtun-cli") == "boringtun-cli"
    assert programs.choose_program("/opt/wireguard-go") == "/opt/wireguard-go"


def test_one_that_does_not_say_its_version_is_better_than_none_and_others_of_that_name_are_not(install, tmp_path):
    install("first", "wireguard", "echo a window opens")
    silent = install("second", "wireguard-go", "exit 1")
    found = [one for one in programs.installed_programs() if one.startswith(str(tmp_path))]
    assert found == [silent]


def test_without_any_the_usual_name_is_tried_and_fails_by_name(install, monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    assert programs.choose_program("wireguard-go") == "wireguard-go"


def test_the_chosen_program_is_known_to_be_slow_or_fast(install):
    assert slow_version(install("first", "wireguard-go", "echo wireguard-go v0.0.20220316"), []) == (
        "0.0.20220316",
        False,
    )
    install("second", "wireguard-go", "echo wireguard-go v0.0.20250522")
    assert slow_version("wireguard-go", []) == ("", False)
    assert slow_version("boringtun-cli", []) == ("", False)


def test_of_two_that_say_the_same_version_the_fast_one_is_chosen(install):
    slow = install("first", "wireguard-go", "echo wireguard-go v0.0.20230223")
    assert slow_version("wireguard-go", []) == ("0.0.20230223", False)
    fast = install("second", "wireguard-go", "echo wireguard-go v0.0.20230223 # handleVirtioRead")
    assert programs.choose_program("wireguard-go") == fast
    assert slow_version("wireguard-go", []) == ("", False)
    assert slow_version(slow, []) == ("0.0.20230223", False)


@pytest.mark.parametrize("place", [(1 << 22) - 16, (1 << 22) - 15, (1 << 22) - 1, 1 << 22])
def test_a_large_program_is_recognised_as_fast_without_being_read_into_memory(install, place):
    program = install("first", "wireguard-go", "echo wireguard-go v0.0.20230223; exit")
    with open(program, "r+b") as file:
        file.seek(place)
        file.write(b"handleVirtioRead")
    tracemalloc.start()
    try:
        version, (_, peak) = programs.query_version(program), tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert version == programs.FIRST_BATCHING_VERSION
    assert peak < place / 4


DOCTOR = """
import os, sys
from smeg.cli.main import main

os.environ["PATH"] = sys.argv[1] + ":" + os.environ["PATH"]
sys.addaudithook(lambda event, details: event == "subprocess.Popen" and print("runs", *details[1], file=sys.stderr))
main(["--json", "doctor", "--config", "node.yaml"])
"""


@pytest.mark.slow
def test_doctor_learns_from_the_daemon_that_a_slow_one_still_runs_and_does_not_run_it(install, tmp_path):
    real = shutil.which("wireguard-go", path="/usr/local/bin:/usr/bin:/bin")
    with make_world() as world:
        if real is None or world.wireguard() != "userspace":
            pytest.skip("WireGuard does not run in user space here")
        node = Node(world.host("a"), "userspace", wireguardProgram=real)
        node.start()
        node.cli("new-mesh", "home")
        (node.host.folder / "node.yaml").write_text("backend: userspace\n")
        installed = install("first", "wireguard-go", "echo wireguard-go v9.0.0")
        done = node.host.run([sys.executable, "-c", DOCTOR, str(tmp_path / "first")], check=False)
    assert f"runs {installed} --version" in done.stderr
    assert "runs /proc/" not in done.stderr
    version = programs.query_version(real)
    warnings = [row for row in json.loads(done.stdout)["checks"] if "is slow" in row["message"]]
    expected = [(".".join(map(str, version)), "stop")] if version < programs.FIRST_BATCHING_VERSION else []
    assert [(row["message"].split()[1], row["hint"].split()[0]) for row in warnings] == expected


@pytest.mark.parametrize("reported", ["", "x", "1.2", "0.0.1 and more", "0.0." + "1" * 5000], ids=len)
def test_a_report_that_is_no_version_is_ignored(install, reported):
    assert slow_version(install("first", "wireguard-go", "echo wireguard-go v9.0.0"), [reported]) == ("", False)
