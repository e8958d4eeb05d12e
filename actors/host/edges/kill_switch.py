"""Removes and restores the kill switch while no daemon runs. The exit node setting is not changed.

The kill switch has two halves: the nftables table that the daemon has saved, and policy routing rules, which survive a
flush of nftables. `folder` is the state folder. `run_step` and `restore_after_boot` become its owner, and the
other functions have to run as that user.
"""

from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path

from actors.host.edges.facts import read_facts
from actors.host.edges.orphaned_holders import find_orphans, kill_orphan, lift_in_orphan
from actors.host.edges.reconciler import boot_script
from actors.host.edges.routing import HostRouting
from actors.host.edges.sysctl_manager import SysctlManager
from actors.host.edges.tables import Tables, remove_exit_chains
from actors.host.plan import host_settings, plan_host
from smeg.config.configuration import Config
from smeg.edges.disk.saved_kill_switch import (
    KillSwitchStep,
    SavedKillSwitch,
    delete_kill_switch,
    is_kill_switch_expected,
    is_kill_switch_saved,
    load_kill_switch,
    rename_kill_switch,
    save_kill_switch,
)
from smeg.edges.disk.shares_file import load_shares
from smeg.edges.disk.state_files import KILL_SWITCH, LIFTED_KILL_SWITCH, StateFile
from smeg.edges.disk.symlinks import refuse_link
from smeg.edges.exit_setting import with_exit_override
from smeg.edges.firewalls.nftables import TIMEOUT_SECONDS
from smeg.edges.netlink.nftables_objects import has_kill_switch
from smeg.edges.system.commands import run
from smeg.edges.system.daemon_user import as_owner
from smeg.edges.system.interfaces import mesh_interfaces
from smeg.edges.wireguard.rtnetlink import RouteSocket
from smeg.errors import LocalError
from smeg.model.host_setup.host_plan import HostSettings
from smeg.problems.host import KILL_SWITCH_NOT_REMOVED
from smeg.util.replacing import replace


def run_step(step: KillSwitchStep, folder: Path, read_config: Callable[[], Config]) -> bool:
    """Take a step for `smeg-cli`. Returns whether it has lifted or rearmed the kill switch. Raises `LocalError`.

    Turning the kill switch off reads no configuration, so that it works with an invalid one."""
    work: Callable[[], bool | None]
    match step:
        case "lift":
            work = partial(lift_kill_switch, folder)
        case "remove":
            work = partial(remove_kill_switch, folder)
        case "rearm":
            work = partial(rearm_kill_switch, read_config())
        case "restore-routing":
            work = partial(restore_routing, read_config())
    return as_owner(folder, lambda: bool(work()), result=bool)


def remove_kill_switch(folder: Path) -> None:
    """Mesh interfaces that still exist keep their other rules, also in the owned copies. Raises `LocalError`."""
    try:
        for orphan in find_orphans():
            if not mesh_interfaces():
                kill_orphan(orphan)
            elif not lift_in_orphan(orphan):  # Killing it would lift the access rules, too.
                message = f"the kill switch could not be removed: process {orphan.pid} does not release it"
                raise KILL_SWITCH_NOT_REMOVED.error(message, "held")
    except OSError as failure:
        raise KILL_SWITCH_NOT_REMOVED.error(f"the kill switch could not be removed: {failure}", "root") from failure
    if mesh_interfaces():
        error = remove_exit_chains()
    else:
        # No mesh interface is left to protect, so remove the whole main table. Access rules have their own tables.
        with closing(Tables()) as own_tables:
            error = own_tables.ensure_main_table(wanted=None, interfaces=()) or own_tables.ensure_bridge_table(None)
    if error and has_kill_switch():
        raise KILL_SWITCH_NOT_REMOVED.error(f"the kill switch could not be removed: {error}", "root")
    delete_kill_switch(folder)
    with closing(RouteSocket()) as ip:
        HostRouting(ip).remove_exit_routing()
    if mesh_interfaces():
        return
    if problem := SysctlManager(folder, changed=lambda *_: None).restore_all_except(()):
        raise LocalError(problem.code, problem.message, problem.hint)


def lift_kill_switch(folder: Path) -> bool:
    """Turn off the kill switch, and keep its saved table under a name that a boot does not load. Returns whether there
    was one. Raises `LocalError`."""
    was_saved = is_kill_switch_expected(folder)
    rename_kill_switch(folder, KILL_SWITCH, LIFTED_KILL_SWITCH)
    try:
        remove_kill_switch(folder)
    except LocalError:
        if was_saved and has_kill_switch():  # It is still on, so the next boot has to restore it.
            rename_kill_switch(folder, LIFTED_KILL_SWITCH, KILL_SWITCH)
        raise
    return was_saved


def rearm_kill_switch(config: Config) -> bool:
    """Load the saved table, if there is one. Returns whether the kill switch had been lifted. Raises `LocalError`."""
    folder = config.state_dir
    was_lifted = _is_to_be_restored(config, LIFTED_KILL_SWITCH)
    _load_table(config, LIFTED_KILL_SWITCH if was_lifted else KILL_SWITCH)
    if was_lifted:
        rename_kill_switch(folder, LIFTED_KILL_SWITCH, KILL_SWITCH)
    return was_lifted


def restore_routing(config: Config) -> None:
    """Add the routing half, if a table is saved for the next boot. Raises `LocalError`.

    The rules are computed for the host's present networks, which may differ from those before a reboot."""
    folder = config.state_dir
    exit_setting = with_exit_override(config).exit_in_force
    falls_back_to_direct = exit_setting.or_direct
    if not _is_to_be_restored(config, KILL_SWITCH) or falls_back_to_direct:
        return
    sysctls = SysctlManager(folder, changed=lambda *_: None)
    with closing(RouteSocket()) as ip:
        facts = read_facts(ip)
        facts = replace(facts, sysctls=sysctls.update_baseline(link.name for link in facts.links))
        _, plan = plan_host(HostSettings(exit=exit_setting), meshes=(), facts=facts, has_kill_switch=True)
        # Without `src_valid_mark`, a strict `rp_filter` would drop the traffic that the routing rules exempt.
        mark_sysctls = {name: value for name, value in plan.sysctls.items() if "valid_mark" in name}
        sysctl_problem = sysctls.ensure(mark_sysctls, permanent=())
        routing_problems = HostRouting(ip).add_kill_switch(plan)
        if first_problem := next(iter(routing_problems), sysctl_problem):
            raise LocalError(first_problem.code, first_problem.message, first_problem.hint)


def restore_after_boot(config: Config) -> None:
    """Restore both halves, unless the kill switch is lifted or a daemon has set up the host. Raises `LocalError`."""

    def restore() -> None:
        try:
            _load_table(config, KILL_SWITCH)
        finally:
            restore_routing(config)

    if not mesh_interfaces():
        as_owner(config.state_dir, work=restore, result=object)


def _is_to_be_restored(config: Config, file: StateFile) -> bool:
    if is_kill_switch_saved(config.state_dir, file):
        return True
    is_lost = is_kill_switch_expected(config.state_dir, file)
    # After a rollback, `exit off` of release 2.0 deletes the script and leaves its marker.
    return is_lost and with_exit_override(config).exit_in_force.use is not False


def _load_table(config: Config, file: StateFile) -> None:
    """Load a saved `nft` script, unless the kernel already has a kill switch. A damaged or lost script is first
    rebuilt from the exit node setting. Raises `LocalError`."""
    refuse_link(config.state_dir / file.name)
    if not _is_to_be_restored(config, file):
        return
    saved, damage = load_kill_switch(config.state_dir, file)
    if damage is not None:
        saved = _rebuilt(with_exit_override(config))
    if saved is None:
        return
    if has_kill_switch():
        error = ""
    elif saved.includes_files:
        # The unprivileged daemon may have written the file, even if root owns the folder now.
        error = "the saved table includes other files"
    else:
        error = run(["nft", "-f", "-"], saved.script, TIMEOUT_SECONDS).error
    if error:
        hint = "to continue without the exit node, run `smeg-cli exit off`"
        raise LocalError("block-failed", f"cannot turn on the kill switch: {error}", hint)
    if damage is not None:
        save_kill_switch(config.state_dir, saved, file)


def _rebuilt(config: Config) -> SavedKillSwitch:
    with closing(RouteSocket()) as ip:
        facts = read_facts(ip)
    shared, _ = load_shares(config.state_dir)
    _, plan = plan_host(host_settings(replace(config, shared=shared)), meshes=(), facts=facts, has_kill_switch=True)
    assert plan.at_boot is not None, "a kill switch has a table"
    return boot_script(plan.at_boot, config.exit)
