"""A table of nftables is restored when another program changes it, and is otherwise left alone."""

from __future__ import annotations

import shutil
import sys

import pytest

from tests.helpers.nodes import make_world

pytestmark = pytest.mark.skipif(shutil.which("nft") is None, reason="nft is not installed")

SCRIPT = """
import subprocess
from smeg.edges.firewalls import nftables
from smeg.edges.firewalls.nftables import NftablesTable
from smeg.host.nft_text import chain

def nft(*words):
    return subprocess.run(["nft", *words], capture_output=True, text=True).stdout

def listing():
    return nft("--handle", "list", "table", "inet", "smeg-test")

rules = chain("test", ["tcp dport 22 accept"])
table = NftablesTable("inet", "smeg-test")
assert table.ensure(rules) == ""
loaded = listing()
nft("add table inet other")
assert table.ensure(rules) == "" and listing() == loaded, "a change of another table is no reason to write"

for damage in ("flush ruleset", "flush table inet smeg-test", "add rule inet smeg-test test drop"):
    nft(damage)
    assert table.ensure(rules) == "" and "dport 22" in listing() and "drop" not in listing(), damage

def run_then_flush(*arguments):
    "A firewall that restarts may flush the rules a second time, right after the table was restored."
    nftables.run = run
    result = run(*arguments)
    nft("flush ruleset")
    return result

run, nftables.run = nftables.run, run_then_flush
rules = chain("test", ["tcp dport 80 accept"])
table.ensure(rules)
assert table.ensure(rules) == "" and "dport 80" in listing(), "removed between loading and listing"

rules = chain("test", ["tcp dport 443 accept"])
assert table.ensure(rules, update="no command") == "" and "dport 443" in listing(), "a failed update replaces all"
assert table.ensure(chain("test", ["no rule"])) and "dport 443" in listing(), "an error leaves the table"
assert table.ensure("") == "" and not table.exists()

programs = []
nftables.run = lambda *arguments, **named: programs.append(arguments) or run(*arguments, **named)
nft("add table netdev smeg-test")
assert table.is_intact() and not table.exists() and nftables.has_table("netdev", "smeg-test")
nft("add table inet smeg-test")
assert table.exists() and not programs, "whether a table exists is known without a child process"
assert not table.is_intact()
"""


def test_the_table_is_restored_after_each_kind_of_damage() -> None:
    with make_world() as world:
        done = world.host("one").run([sys.executable, "-c", SCRIPT], check=False)
    assert done.returncode == 0, done.stderr
