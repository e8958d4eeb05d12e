"""Checks of the holder of the tables against the real kernel. Each runs as root in a network namespace of its own."""

import os
import signal
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from actors.host.edges.kill_switch import remove_kill_switch
from actors.host.edges.owned_tables import OwnedTables
from actors.host.edges.table_holder import parse_copy_name, table_handles
from actors.host.edges.tables import Tables
from scenarios.real.hosts import HOME
from smeg.acl.nft_table import TARGETS_CHAIN, open_filter
from smeg.edges.firewalls.nftables import replacement_script
from smeg.edges.system.other_process import OtherProcess, is_busy
from smeg.errors import LocalError
from smeg.model.host_setup.host_plan import Filter
from smeg.model.host_setup.nft_text import KILL_SWITCH_CHAIN, TABLE, chain
from tests.edges.crowded import crowded, without_descriptors
from tests.edges.keeper_checks import sh
from tests.helpers.nodes import wait_for, wait_for_value

MESH = "smeg-home"
KILL_SWITCH = Filter(chain(KILL_SWITCH_CHAIN, ["drop"]), has_owned_copy=True)
ACL = Filter(chain(TARGETS_CHAIN, ["drop"]), has_owned_copy=True)


def _copies(holder: int) -> set[str]:
    return {table for table, pid in map(parse_copy_name, table_handles()) if pid == holder}


def _holders() -> set[int]:
    return {pid for _, pid in map(parse_copy_name, table_handles()) if pid}


def _load_both(tables: Tables) -> None:
    assert tables.ensure_rules(MESH, ACL) is None
    assert tables.ensure_main_table(KILL_SWITCH, [MESH]) is None
    assert not tables.owned.error


def _wait_until_idle(holder: int) -> None:
    wait_for("the holder waits for changes", lambda: _sockets(holder) == 3 and not is_busy(holder), 10)


def _sockets(holder: int) -> int:
    """An orphan has two subscriptions beside the socket that owns the tables."""
    return sh(f"ls -l /proc/{holder}/fd 2>/dev/null || true").count("socket:")


def _orphan_of_a_crash() -> OtherProcess:
    sh(f"ip link add {MESH} type bridge")
    if (daemon := os.fork()) == 0:
        try:
            _load_both(Tables())
        finally:
            os.kill(os.getpid(), signal.SIGKILL)
    os.waitpid(daemon, 0)
    (pid,) = _holders()
    _wait_until_idle(pid)
    orphan = OtherProcess.find(pid)
    assert orphan is not None
    return orphan


def _wait_for_end(orphan: OtherProcess) -> None:
    wait_for("the holder ends", lambda: not orphan.is_running, 10)


def after_a_crash_the_copies_outlast_firewall_reloads_until_the_interfaces_are_gone() -> None:
    orphan = _orphan_of_a_crash()
    restore = replacement_script("inet", TABLE, KILL_SWITCH.chains)
    for reload in ("flush ruleset", restore, f"flush table inet {TABLE}", "flush ruleset"):
        subprocess.run(["nft", "-f", "-"], input=reload, text=True, check=True)
        _wait_until_idle(orphan.pid)
        assert _copies(orphan.pid) == {MESH, TABLE}, reload
    sh(f"ip link delete {MESH}")
    _wait_for_end(orphan)


def the_next_daemon_replaces_one_copy_after_the_other() -> None:
    orphan = _orphan_of_a_crash()
    sh("nft flush ruleset")
    with closing(Tables()) as tables:
        assert tables.ensure_rules(MESH, None) is None
        assert MESH not in table_handles(), "while the rules are unknown, the copy stays in force"
        assert tables.ensure_main_table(KILL_SWITCH, [MESH]) is None
        wait_for_value("the orphan's copies", lambda: _copies(orphan.pid), {MESH}, 10)
        assert tables.ensure_rules(MESH, open_filter(MESH)) is None
        _wait_for_end(orphan)
        assert [_copies(each) for each in _holders()] == [{TABLE}]


def an_orphan_ends_by_itself_when_a_daemon_that_cannot_see_it_has_loaded_its_tables() -> None:
    orphan = _orphan_of_a_crash()
    subprocess.run(["nft", replacement_script("inet", MESH, open_filter(MESH).chains)], check=True)
    wait_for_value("the orphan's copies", lambda: _copies(orphan.pid), {TABLE}, 10)
    sh(f"nft add table inet {TABLE}.1.held")
    _wait_for_end(orphan)


def the_next_daemon_kills_an_orphan_that_hangs() -> None:
    orphan = _orphan_of_a_crash()
    os.kill(orphan.pid, signal.SIGSTOP)
    with closing(Tables()) as tables:
        assert tables.ensure_main_table(KILL_SWITCH, [MESH]) is None
        assert orphan.is_running, "it has the only copy of the ACL"
        _load_both(tables)
        assert not orphan.is_running


def lifting_the_kill_switch_leaves_the_rest_of_the_copies() -> None:
    _lift_and_check(_orphan_of_a_crash())


def lifting_the_kill_switch_after_a_flush_leaves_the_rest_of_the_copies() -> None:
    orphan = _orphan_of_a_crash()
    sh("nft flush ruleset")
    _lift_and_check(orphan)


def _lift_and_check(orphan: OtherProcess) -> None:
    remove_kill_switch(Path(HOME))
    _wait_until_idle(orphan.pid)
    assert KILL_SWITCH_CHAIN not in sh("nft list ruleset")
    sh("nft flush ruleset")
    assert _copies(orphan.pid) == {MESH, TABLE}
    assert TARGETS_CHAIN in sh("nft list ruleset")


def lifting_the_kill_switch_kills_an_orphan_that_hangs_only_when_the_interfaces_are_gone() -> None:
    orphan = _orphan_of_a_crash()
    os.kill(orphan.pid, signal.SIGSTOP)
    with pytest.raises(LocalError) as refusal:
        remove_kill_switch(Path(HOME))
    assert "smeg-node --clean-up" in refusal.value.problem.hint
    assert _copies(orphan.pid) == {MESH, TABLE}

    sh(f"ip link delete {MESH}")
    remove_kill_switch(Path(HOME))
    assert (orphan.is_running, KILL_SWITCH_CHAIN in sh("nft list ruleset")) == (False, False)


def the_holder_of_a_running_daemon_is_no_orphan() -> None:
    find = "from actors.host.edges.orphaned_holders import find_orphans; assert not find_orphans()"
    with closing(Tables()) as tables:
        _load_both(tables)
        subprocess.run([sys.executable, "-c", find], check=True)
    assert _holders() == set(), "without an interface, it ends with its daemon"


def the_copies_outlast_a_restart_of_the_actor_and_leave_no_zombie() -> None:
    sh(f"ip link add {MESH} type bridge")
    with closing(Tables()) as tables:
        _load_both(tables)
    (first,) = _holders()
    os.kill(first, signal.SIGSTOP)
    assert _copies(first) == {MESH, TABLE}
    with closing(Tables()) as tables:
        _load_both(tables)
        assert _copies(first) == set()
        wait_for("it is reaped", lambda: not Path(f"/proc/{first}").exists(), 10)


def tables_are_held_with_thousands_of_descriptors_and_again_after_their_holder_was_killed() -> None:
    with crowded(), closing(Tables()) as tables:
        _load_both(tables)
        (holder,) = map(OtherProcess.find, _holders())
        assert holder is not None
        assert holder.signal_and_wait(signal.SIGKILL, 60.0)
        assert _holders() == set()
        _load_both(tables)
        assert [_copies(each) for each in _holders()] == [{MESH, TABLE}]


def a_holder_that_could_not_be_started_is_started_for_the_same_table_later() -> None:
    with closing(OwnedTables()) as owned:
        with without_descriptors():
            owned.ensure(MESH, ACL)
        assert "cannot be started" in owned.error
        owned.ensure(MESH, ACL)
        assert (owned.error, [_copies(each) for each in _holders()]) == ("", [{MESH}])


def _anonymous_kib(pid: int) -> int:
    return int(Path(f"/proc/{pid}/status").read_text().partition("RssAnon:")[2].split()[0])


def an_idle_holder_keeps_no_copy_of_the_ruleset() -> None:
    with closing(OwnedTables()) as owned:
        owned.ensure(MESH, ACL)
        (holder,) = _holders()
        before = _anonymous_kib(holder)
        chains = "".join(f"chain other{number} {{\n}}\n" for number in range(400))
        for number in range(20):
            subprocess.run(["nft", "-f", "-"], input=f"table inet t{number} {{\n{chains}}}\n", text=True, check=True)
        owned.ensure(TABLE, KILL_SWITCH)
        wait_for("the holder is small again", lambda: _anonymous_kib(holder) < before + 1024, 10)


CHECKS = (
    after_a_crash_the_copies_outlast_firewall_reloads_until_the_interfaces_are_gone,
    the_next_daemon_replaces_one_copy_after_the_other,
    an_orphan_ends_by_itself_when_a_daemon_that_cannot_see_it_has_loaded_its_tables,
    the_next_daemon_kills_an_orphan_that_hangs,
    lifting_the_kill_switch_leaves_the_rest_of_the_copies,
    lifting_the_kill_switch_after_a_flush_leaves_the_rest_of_the_copies,
    lifting_the_kill_switch_kills_an_orphan_that_hangs_only_when_the_interfaces_are_gone,
    the_holder_of_a_running_daemon_is_no_orphan,
    the_copies_outlast_a_restart_of_the_actor_and_leave_no_zombie,
    tables_are_held_with_thousands_of_descriptors_and_again_after_their_holder_was_killed,
    a_holder_that_could_not_be_started_is_started_for_the_same_table_later,
    an_idle_holder_keeps_no_copy_of_the_ruleset,
)
