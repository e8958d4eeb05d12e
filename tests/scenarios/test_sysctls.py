"""A host has the same sysctls on every machine. `make test-kernel` also runs this on a guest that has other ones."""

import os
import shutil
from pathlib import Path

import pytest

from scenarios.real.sysctls import add_namespace
from tests.helpers.nodes import make_world

TOP = Path(__file__).parents[2]
# Only the machine's own settings are inherited, and a test must not change those. So this copies others, as Linux does.
INHERITING_UNSHARE = """#!/bin/bash
options=()
while [[ $1 == -* ]]; do options+=("$1"); shift; done
copy='for each in all default; do for setting in {settings}; do sysctl -qw net.${{setting/./.conf.$each.}}; done; done'
exec {unshare} "${{options[@]}}" bash -ec "$copy"'; exec "$@"' bash "$@"
"""
HARDENED_ROUTER = (
    "ipv4.forwarding=1 ipv4.rp_filter=1 ipv4.arp_ignore=2 ipv4.send_redirects=0 ipv4.accept_redirects=0"
    " ipv4.route_localnet=1 ipv6.forwarding=1 ipv6.accept_ra=0 ipv6.use_tempaddr=2 ipv6.disable_ipv6=1"
)
READ = ["sysctl", "--all", "--pattern", r"^net\.(ipv[46]\.conf\.|ipv4\.ip_forward$|bridge\.bridge-nf-call)"]


def sysctls_in_new_world() -> dict[str, dict[str, str]]:
    with make_world() as world:
        host = world.host("one")
        host.run(["sh", "-ec", add_namespace("inner")])
        read = {
            "switch": world.run(READ),
            "host": host.run(READ),
            "inner": host.run(["ip", "netns", "exec", "inner", *READ]),
        }
    return {place: dict(line.split(" = ") for line in done.stdout.splitlines()) for place, done in read.items()}


@pytest.mark.slow
def test_no_namespace_forwards_or_filters_by_itself() -> None:
    for place, sysctls in sysctls_in_new_world().items():
        values = {name: sysctls[name] for name in sysctls if name.endswith(("forward", "ding", "_filter", "tables"))}
        assert set(values.values()) == {"0"}, (place, values)


@pytest.mark.slow
def test_the_sysctls_of_the_machine_make_no_difference(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    usual = sysctls_in_new_world()
    (tmp_path / "unshare").write_text(
        INHERITING_UNSHARE.format(settings=HARDENED_ROUTER, unshare=shutil.which("unshare"))
    )
    (tmp_path / "unshare").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    assert sysctls_in_new_world() == usual


def test_no_test_adds_a_namespace_with_the_sysctls_of_the_machine() -> None:
    others = (file for file in TOP.glob("tests/**/*.py") if file.name != Path(__file__).name)
    assert [file for file in others if "netns add" in file.read_text()] == []
