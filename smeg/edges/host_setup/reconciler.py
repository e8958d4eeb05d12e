"""Changes a host to its plan, in an order in which no packet finds a gap:

1. Forwarding that is no longer needed is turned off, while the table still guards it.
2. The table of the packet path is loaded, and saved for the next boot if it keeps traffic in.
3. Addresses, routes and routing rules.
4. Forwarding is turned on, and other firewalls are opened. Shares and exits get that only if step 2 has worked.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextlib import closing
from pathlib import Path

from smeg.edges.disk.keyfiles import PRIVATE_FILE, write_file
from smeg.edges.firewalls.nftables import replacement_script
from smeg.edges.firewalls.opening import Firewalls
from smeg.edges.host_setup import tables
from smeg.edges.host_setup.facts import read_facts
from smeg.edges.host_setup.routing import HostRouting
from smeg.edges.host_setup.sysctl_manager import ChangeCallback, SysctlManager, remove_file
from smeg.edges.system.interfaces import mesh_interfaces
from smeg.edges.wireguard.rtnetlink import RouteSocket
from smeg.errors import LocalError, Problem
from smeg.host.nft_text import contents
from smeg.host.outcome import ApplyResult
from smeg.host.packet_path import TABLE
from smeg.model.host_setup.host_plan import Filter, HostFacts, HostPlan
from smeg.model.host_setup.kernel_routing import Network
from smeg.problems.host import EXIT_STAYS
from smeg.replacing import replace

BOOT_FILE = "exit.nft"
"""In the state folder. `smeg-exit.service` loads it before there is a network."""


class HostReconciler:
    """`folder` is the state folder. For use from one thread. `close` has to be called, and leaves the host as it is."""

    def __init__(self, folder: Path, changed: ChangeCallback) -> None:
        self._boot_file = folder / BOOT_FILE
        self._saved_for_boot: Filter | None = None
        self._settings = SysctlManager(folder, changed)
        self._firewalls = Firewalls()
        self.tables = tables.Tables()
        self._ip = RouteSocket()
        self._routing = HostRouting(self._ip)

    def close(self) -> None:
        self.tables.close()
        self._ip.close()

    def read(self, networks: Collection[Network] = ()) -> HostFacts:
        """The facts include the routes to these networks. Raises `LocalError`."""
        facts = read_facts(self._ip, networks)
        return replace(facts, sysctls=self._settings.update_baseline(_interface_names(facts)))

    def apply(
        self,
        plan: HostPlan,
        unfiltered: Callable[[], HostPlan],
        facts: HostFacts,
        interfaces: Collection[str],
        opens_firewalls: bool,
    ) -> ApplyResult:
        """`unfiltered` makes the plan for a host that cannot load the table. `interfaces` are the mesh interfaces that
        this daemon has or had."""
        sysctl_problem = self._settings.restore(plan.sysctls)
        error = self.tables.ensure_packet_path(plan.packet_path, interfaces)
        boot_problem = self._save_for_boot(plan.at_boot)
        if error:
            plan = unfiltered()
            sysctl_problem = self._settings.restore(plan.sysctls)
        routing_problems = self._routing.apply(plan, interfaces)
        sysctl_problem = self._settings.ensure(plan.sysctls, plan.lasting_sysctls) or sysctl_problem
        return ApplyResult(
            table_error=error,
            kill_switch_remains=bool(error) and not plan.has_kill_switch and tables.has_kill_switch(),
            holding_error=self.tables.owned.error,
            boot_problem=boot_problem,
            routing_problems=routing_problems,
            sysctl_problem=sysctl_problem,
            sysctls=self._settings.read(_interface_names(facts)),
            closed=self._firewalls.ensure(plan.openings, interfaces, opens_firewalls),
            firewall_failures=tuple(self._firewalls.failures),
        )

    def _save_for_boot(self, wanted: Filter | None) -> Problem | None:
        try:
            if wanted is None and self._boot_file.exists():
                remove_file(self._boot_file)
            elif wanted is not None and (wanted != self._saved_for_boot or not self._boot_file.exists()):
                write_file(self._boot_file, replacement_script("inet", TABLE, contents(wanted)).encode(), PRIVATE_FILE)
        except LocalError as error:
            return error.problem
        self._saved_for_boot = wanted
        return None


def is_kill_switch_saved(folder: Path) -> bool:
    """Whether an earlier daemon with this state folder has kept internet traffic inside an exit."""
    return (folder / BOOT_FILE).exists()


def is_kill_switch_active() -> bool:
    """Whether traffic can leave only by an exit, as far as this user can see. Raises `LocalError`."""
    with closing(RouteSocket()) as ip:
        return tables.has_kill_switch() or HostRouting(ip).has_kill_switch()


def remove_kill_switch(folder: Path) -> None:
    """Let traffic leave directly, while no daemon runs. Shares and rules stay as they are. Raises `LocalError`."""
    if mesh_interfaces():
        error = tables.remove_exit_chains()
    else:
        with closing(tables.Tables()) as own:
            error = own.ensure_packet_path(None, ())
    if error and tables.has_kill_switch():
        raise EXIT_STAYS.error(f"the kill switch could not be removed: {error}", "root")
    remove_file(folder / BOOT_FILE)
    with closing(RouteSocket()) as ip:
        HostRouting(ip).remove_exit()
    if not mesh_interfaces() and (problem := SysctlManager(folder, lambda *_: None).restore(())):
        raise LocalError(problem.code, problem.message, problem.hint)


def _interface_names(facts: HostFacts) -> list[str]:
    return [*(link.name for link in facts.links), *mesh_interfaces()]
