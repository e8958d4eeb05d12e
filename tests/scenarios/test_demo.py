"""The demonstration with tunnels, and on a machine that allows no namespaces."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from scenarios.real.hosts import HOME
from scenarios.real.installed import path
from tests.daemons.fresh import fresh
from tests.helpers.left_out import need
from tests.helpers.nodes import make_world
from tests.helpers.pasting import blocks, printed_as_shown

pytestmark = pytest.mark.slow

AS_OWN_ROOT = ["unshare", "--user", "--map-root-user"]
FORBID_NAMESPACES = ["sh", "-euc", 'echo 0 >/proc/sys/user/max_net_namespaces; exec "$@"', "sh"]
LIST_FILES = ["find", "/etc", "/var/lib", "/var/log", "-xdev", "-printf", "%p %s %C@\\n"]
OLD_NSENTER = """#!/bin/sh
case " $* " in *" --wdns"*) echo "nsenter: unrecognized option '--wdns'" >&2; exit 1 ;; esac
exec {} "$@"
"""


def too_wide(output):
    return [line for line in output.splitlines() if len(line) > 80]


@pytest.fixture(scope="module")
def with_tunnels(tmp_path_factory):
    """The demo's output, and its machine's files before and after. That machine is a host, so that nothing else writes
    there. It has the `nsenter` of util-linux 2.37, and variables for a daemon of its own."""
    need("ping", "tar")
    with make_world() as world:
        machine = fresh(world, "machine")
        (machine.folder / "nsenter").write_text(OLD_NSENTER.format(shutil.which("nsenter")))
        (machine.folder / "nsenter").chmod(0o755)
        own_state = tmp_path_factory.mktemp("state")
        before = machine.run(LIST_FILES).stdout
        variables = {"PATH": f"{HOME}:{path()}", "REAL": "1", "KEEP": "", "SMEG_STATE_DIR": str(own_state)}
        done = machine.run([sys.executable, "-m", "scenarios.demo"], env=variables, timeout=280, check=False)
        assert (done.returncode, done.stderr) == (0, ""), done.stdout
        after = machine.run(LIST_FILES).stdout + machine.run(["ls", str(own_state)]).stdout
    return done.stdout, before, after


def test_the_demo_prints_the_excerpt_in_the_readme(with_tunnels):
    def comparable(text):
        text = re.sub(r"paris|oslo", "PEER", text)
        return re.sub(r"(?<=icmp_seq=)\d+|[\d.]+(?= s$)", "NUMBER", text, flags=re.MULTILINE)

    output, _, _ = with_tunnels
    (excerpt,) = blocks("README.md#Try it", "text")
    assert printed_as_shown(comparable(output), comparable(f"…\n{excerpt}…\n")), output


def test_the_relay_that_why_names_loses_power_and_the_other_takes_over(with_tunnels):
    output, _, _ = with_tunnels
    first, second = re.findall(r"here > (\w+)", output)
    assert first != second
    assert f"{first} loses power" in output
    assert re.search(rf"^{first} .* offline", output, re.MULTILINE)


def test_a_pipe_gets_80_columns_without_colours(with_tunnels):
    output, _, _ = with_tunnels
    assert too_wide(output) == []
    assert "\x1b" not in output


def test_the_machine_stays_untouched(with_tunnels):
    _, before, after = with_tunnels
    assert "/etc/hosts " in before
    assert after == before


def demo_without_namespaces(temporary: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    need("unshare")
    can_forbid = subprocess.run([*AS_OWN_ROOT, *FORBID_NAMESPACES, "true"], capture_output=True).returncode == 0
    forbidding = [*AS_OWN_ROOT, *FORBID_NAMESPACES] if can_forbid else []
    if not can_forbid and os.geteuid() == 0:
        pytest.skip("namespaces cannot be forbidden here")
    return subprocess.run(
        [*forbidding, sys.executable, "-m", "scenarios.demo"],
        env=os.environ | {"TMPDIR": str(temporary), "KEEP": "", "REAL": ""} | variables,
        capture_output=True,
        text=True,
    )


@pytest.mark.long
def test_the_story_is_run_on_loopback_and_says_that_no_packet_was_sent(tmp_path_factory):
    temporary = tmp_path_factory.mktemp("d")
    done = demo_without_namespaces(temporary)
    assert done.returncode == 0, done.stdout + done.stderr
    first, *_, last = (" ".join(paragraph.split()) for paragraph in done.stdout.split("\n\n"))
    for paragraph in (first, last):
        assert "No packet" in paragraph
        assert "To get the real demo, " in paragraph
    assert too_wide(done.stdout) == []
    assert "carol knows that bob's daemon is down" in done.stdout
    assert "carol sees bob back" in done.stdout
    assert "$ ping" not in done.stdout
    assert list(temporary.iterdir()) == []


def test_whoever_demands_tunnels_gets_a_failure_with_its_cause(tmp_path):
    done = demo_without_namespaces(tmp_path, REAL="1")
    assert (done.returncode, done.stdout) == (1, "")
    assert "private network namespaces cannot be made here" in done.stderr


@pytest.mark.long
def test_with_go_it_pings_through_userspace_networking(tmp_path_factory):
    need("go", "make")
    done = demo_without_namespaces(tmp_path_factory.mktemp("d"), NETSTACK="1")
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.count("$ smeg-cli ping") == 12
    assert too_wide(done.stdout) == []
