"""Reconciles the host with its desired state (`HostPlan`), in an order that never lets a packet pass unfiltered:

1. Forwarding that is no longer needed is disabled, while the old nftables table still filters it.
2. The main nftables table (`packet_path`) is loaded, if needed with an *owned* copy (`flags owner`), which a firewall
   reload cannot flush. If the table has a kill switch, that is also saved for the next boot.
3. Addresses, routes and policy routing rules are set.
4. Forwarding is enabled, and foreign firewalls are opened; for subnets and exit nodes only if step 2 has succeeded.
"""

from collections.abc import Callable, Collection
from pathlib import Path

from actors.host.edges.facts import read_facts
from actors.host.edges.routing import HostRouting
from actors.host.edges.sysctl_manager import ChangeCallback, SysctlManager
from actors.host.edges.tables import Tables
from actors.host.outcome import ApplyResult
from smeg.edges.disk.saved_kill_switch import (
    SavedKillSwitch,
    delete_kill_switch,
    is_kill_switch_saved,
    save_kill_switch,
)
from smeg.edges.firewalls.nftables import replacement_script
from smeg.edges.firewalls.opening import Firewalls
from smeg.edges.netlink.nftables_objects import has_kill_switch
from smeg.edges.system.interfaces import mesh_interfaces
from smeg.edges.wireguard.rtnetlink import RouteSocket
from smeg.errors import LocalError, Problem
from smeg.model.host_setup.host_plan import Filter, HostFacts, HostPlan
from smeg.model.host_setup.kernel_routing import Network
from smeg.model.host_setup.nft_text import TABLE, table_body
from smeg.model.routes.exit_choice import ExitOverride
from smeg.util.replacing import replace


class HostReconciler:
    """Applies each new plan to the kernel. Not thread-safe. The owner must call `close`, which undoes no plan."""

    def __init__(self, state_folder: Path, on_sysctl_change: ChangeCallback) -> None:
        self._folder = state_folder
        self._saved_for_boot: tuple[Filter | None, ExitOverride] | None = None
        self._sysctls = SysctlManager(state_folder, on_sysctl_change)
        self._firewalls = Firewalls()
        self.tables = Tables()
        self._ip = RouteSocket()
        self._routing = HostRouting(self._ip)

    def close(self) -> None:
        self.tables.close()
        self._ip.close()

    @property
    def damage(self) -> Problem | None:
        return self._sysctls.damage

    def refresh_facts(self, networks: Collection[Network] = ()) -> HostFacts:
        """Read the host's state, including the routes to `networks`, and adopt any sysctls that the host's owner has
        changed as the values to restore later. Raises `LocalError`."""
        facts = read_facts(self._ip, networks)
        return replace(facts, sysctls=self._sysctls.update_baseline(_interface_names(facts)))

    def apply(
        self,
        plan: HostPlan,
        build_fallback_plan: Callable[[], HostPlan],
        facts: HostFacts,
        interfaces: Collection[str],
        opens_firewalls: bool,
    ) -> ApplyResult:
        """Run the four steps, for the mesh `interfaces` that this daemon has or had. If the main table cannot be
        loaded, steps 3 and 4 use the fallback plan, which needs no nftables."""
        sysctl_problem = self._sysctls.restore_all_except(plan.sysctls)  # Step 1.
        bridge_table_error = self.tables.ensure_bridge_table(plan.bridge_table)
        error = self.tables.ensure_main_table(wanted=plan.packet_path, interfaces=interfaces)  # Step 2.
        boot_problem = self._save_for_boot(plan)
        if error:
            plan = build_fallback_plan()
            sysctl_problem = self._sysctls.restore_all_except(plan.sysctls)
        routing_problems = self._routing.apply(plan, interfaces)  # Step 3.
        sysctl_problem = self._sysctls.ensure(plan.sysctls, plan.persistent_sysctls) or sysctl_problem  # Step 4.
        has_unwanted_kill_switch = bool(error) and not plan.has_kill_switch and has_kill_switch()
        sysctls = self._sysctls.read(_interface_names(facts))
        blocked_openings = self._firewalls.ensure(plan.openings, interfaces, manage=opens_firewalls)
        return ApplyResult(
            table_error=error,
            bridge_table_error=bridge_table_error,
            kill_switch_remains=has_unwanted_kill_switch,
            owned_table_error=self.tables.owned.error,
            boot_problem=boot_problem,
            routing_problems=routing_problems,
            sysctl_problem=sysctl_problem,
            sysctls=sysctls,
            blocked_openings=blocked_openings,
            firewall_failures=tuple(self._firewalls.failures),
        )

    def _save_for_boot(self, plan: HostPlan) -> Problem | None:
        wanted = plan.at_boot, plan.exit_override
        try:
            if plan.at_boot is None:
                delete_kill_switch(self._folder)
            elif wanted != self._saved_for_boot or not is_kill_switch_saved(self._folder):
                save_kill_switch(self._folder, boot_script(plan.at_boot, plan.exit_override))
        except LocalError as error:
            return error.problem
        self._saved_for_boot = wanted
        return None


def boot_script(table: Filter, override: ExitOverride) -> SavedKillSwitch:
    return SavedKillSwitch(replacement_script("inet", TABLE, table_body(table)), override)


def _interface_names(facts: HostFacts) -> list[str]:
    return [*(link.name for link in facts.links), *mesh_interfaces()]
