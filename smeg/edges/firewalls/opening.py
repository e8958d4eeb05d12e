"""Opens foreign firewalls for the traffic that this host forwards for members, and for the DNS queries it answers.

An `Opening` describes such traffic. A chain that drops by default gets accept rules at its head (`firewall_rules.py`),
and firewalld gets a policy (`firewalld.py`). A firewall can be reloaded at any time, so `Firewalls.ensure` has to be
called after every change of the host. It is cheap while no firewall has changed.
"""

import time
from collections.abc import Collection, Iterator

from msgspec import Struct

from smeg.edges.firewalls import firewall_rules, firewalld
from smeg.edges.firewalls.firewall_chains import FilterChain, Fingerprint, fingerprint, read_filters
from smeg.edges.firewalls.firewall_cmd import FirewalldError
from smeg.edges.firewalls.firewall_rules import AcceptRule, RuleChange
from smeg.edges.system import root_helper
from smeg.edges.system.commands import TIMEOUT, run
from smeg.edges.system.interfaces import mesh_interfaces
from smeg.edges.system.root_requests import ChangeIptables
from smeg.errors import LocalError, Problem
from smeg.model.host_setup.firewall_openings import FOR_CONTAINERS, Opening
from smeg.problems.host import FIREWALL_BLOCKS_MEMBERS

MAX_ROUNDS = 4
"""Attempts in one call of `ensure`, in case other tools change the firewalls at the same time."""
RETRY_SECONDS = 10.0
"""After this time a command that failed is tried again, even if nothing has changed."""


class _Request(Struct, frozen=True):
    """The arguments of `ensure`, and the `existing` mesh interfaces, which include those of other daemons."""

    openings: tuple[Opening, ...]
    interfaces: frozenset[str]
    manage: bool
    existing: frozenset[str]

    @property
    def foreign_interfaces(self) -> frozenset[str]:
        """The mesh interfaces of other daemons on this host."""
        return self.existing - self.interfaces


def _needs_rules(openings: Collection[Opening]) -> bool:
    """Whether there is traffic between members, `beyond` the meshes, from subnets `behind` this host, or for DNS."""
    return any(each.between_members or each.beyond or each.behind or each.dns_port for each in openings)


class Firewalls:
    """The firewalls that other software, such as ufw or Docker, has set up on this host. Not thread-safe."""

    def __init__(self) -> None:
        self._policy = root_helper.here_or_in_helper(firewalld.Policy, firewalld.PolicyInHelper)()
        self._fingerprint: Fingerprint | None = None
        self._chains: list[FilterChain] = []
        """The chains as they were read last, after `_fingerprint` was taken."""
        self._unreadable: list[str] = []
        self._reconciled: _Request | None = None
        """The last request that was fully applied. `_blocked` is its result."""
        self._blocked: dict[Opening, Problem] = {}
        self._allowed: set[Opening] = set()
        """The openings that were open when the firewalls were last read."""
        self._errors: dict[tuple[str, str], str] = {}
        """Why a chain could not be changed, by its program and name."""
        self._retry_at: float | None = None

    def ensure(
        self, openings: Collection[Opening], interfaces: Collection[str], manage: bool
    ) -> dict[Opening, Problem]:
        """Allow the traffic in `openings`, unless `manage` is false. Returns the openings that are still blocked.

        Also removes smegmesh's obsolete rules for `interfaces`, and for interfaces that no longer exist."""
        own_interfaces = frozenset({*interfaces, *(each.interface for each in openings)})
        ordered = sorted(openings, key=lambda each: (each.interface, each.family))
        request = _Request(tuple(ordered), own_interfaces, manage, existing=frozenset(mesh_interfaces()))
        if self._retry_at is not None and time.monotonic() >= self._retry_at:
            self._invalidate()

        try:
            if request != self._reconciled:
                self._reconcile(request)
            elif _needs_rules(request.openings):
                have_chains_changed = self._refresh_chains()
                if have_chains_changed:
                    self._reconcile(request)
        except LocalError as error:
            # The root helper has failed. Openings that were open are still open.
            self._invalidate()
            self._unreadable = [error.problem.message]
            return {each: self._blocked.get(each, error.problem) for each in openings if each not in self._allowed}
        return dict(self._blocked)

    @property
    def failures(self) -> list[str]:
        """The errors of the last `ensure`, for the log. They include some that block no opening, such as an unreadable
        firewall or a rule that cannot be removed."""
        return [
            *(f"a firewall cannot be read: {error}" for error in self._unreadable),
            *(f"the firewall's chain {name} cannot be changed: {error}" for (_, name), error in self._errors.items()),
        ]

    def _invalidate(self) -> None:
        self._reconciled = self._fingerprint = None

    def _refresh_chains(self) -> bool:
        """Bring `_chains` up to date. Returns whether they have changed."""
        current = fingerprint("filter")
        if current == self._fingerprint:
            return False

        chains, unreadable = read_filters(("forward", "input"))
        # A table that was deleted while it was read is no fault.
        is_really_unreadable = bool(unreadable) and fingerprint("filter") == current
        self._unreadable = unreadable if is_really_unreadable else []

        has_changed = chains != self._chains
        self._chains = chains
        self._fingerprint = current
        return has_changed

    def _reconcile(self, request: _Request) -> None:
        """Change the firewalls and read them again, until they need no more changes."""
        self._reconciled = None
        self._refresh_chains()
        for _ in range(MAX_ROUNDS):
            self._errors = {}
            is_complete = self._apply_changes(request)
            has_changed = self._refresh_chains()
            if is_complete and not has_changed:
                self._reconciled = request
                break

        blocked: dict[Opening, Problem] = {}
        for opening in request.openings:
            if problem := self._blocked_problem(opening):
                blocked[opening] = problem
        self._blocked = blocked
        self._allowed = set(request.openings) - self._blocked.keys()

        has_failed = self._errors or (self._unreadable and _needs_rules(request.openings))
        self._retry_at = time.monotonic() + RETRY_SECONDS if has_failed else None

    def _apply_changes(self, request: _Request) -> bool:
        """Add the missing rules, and then remove the obsolete ones. Returns False if the removals were deferred."""
        wanted = request.openings if request.manage else ()
        direct_chains = [chain for chain in self._chains if chain.manager != "firewalld"]
        for chain in direct_chains:
            for opening in wanted:
                for change in firewall_rules.insertions(chain, _missing_rules(chain, opening)):
                    self._run_change(chain, change)

        obsolete = [(chain, change) for chain in direct_chains for change in _removals(chain, wanted, request)]
        # After a reload, the handles in these changes could belong to foreign rules.
        are_handles_valid = not obsolete or fingerprint("filter") == self._fingerprint
        if are_handles_valid:
            for chain, change in obsolete:
                self._run_change(chain, change)

        self._update_firewalld(request)
        return are_handles_valid

    def _update_firewalld(self, request: _Request) -> None:
        for_meshes = [each for each in request.openings if each != FOR_CONTAINERS]
        for chain in filter(_is_blocking_firewalld, self._chains):
            # firewall-cmd is slow, and firewalld logs an error when it is asked for a policy that it does not have.
            has_policy = any(f"policy_{firewalld.POLICY}" in text for text in chain.reachable_rules)
            if not has_policy and not _needs_rules(for_meshes):
                continue
            try:
                self._policy.ensure(for_meshes, request.manage, is_alone=not request.foreign_interfaces)
            except FirewalldError as error:
                self._errors[chain.program, chain.name] = str(error)

    def _run_change(self, chain: FilterChain, change: RuleChange) -> None:
        error = _change_directly(change) if change.program == "nft" else _change_iptables(change)
        if error:
            self._errors.setdefault((chain.program, chain.name), error)

    def _blocked_problem(self, opening: Opening) -> Problem | None:
        per_chain = ((chain, self._commands_for_user(chain, opening)) for chain in self._chains)
        blockers = [(chain, commands) for chain, commands in per_chain if commands]
        if not blockers:
            return None

        names = " and ".join(dict.fromkeys(chain.manager for chain, _ in blockers))
        forwards = any(chain.hook == "forward" for chain, _ in blockers)
        packets = "packets that this host forwards for" if forwards else "DNS queries of"
        senders = "containers" if opening == FOR_CONTAINERS else f"the members on {opening.interface}"
        message = f"the firewall ({names}) drops IPv{opening.family} {packets} {senders}"

        chain_errors = (self._errors.get((chain.program, chain.name)) for chain, _ in blockers)
        if errors := "; ".join(dict.fromkeys(filter(None, chain_errors))):
            message += f": {errors}"

        command_line = " && ".join(dict.fromkeys(command for _, commands in blockers for command in commands))
        return FIREWALL_BLOCKS_MEMBERS.problem(message, commands=command_line)

    def _commands_for_user(self, chain: FilterChain, opening: Opening) -> list[str]:
        if chain.manager != "firewalld":
            commands = (firewall_rules.command_for_user(chain, rule) for rule in _missing_rules(chain, opening))
            return [command for command in commands if command]
        return self._policy.commands_for_user(opening) if _is_blocking_firewalld(chain) else []


def _change_directly(change: RuleChange) -> str:
    return run(change.command).error


def _change_in_helper(change: RuleChange) -> str:
    # The words alternate between an option and its value.
    options = [" ".join(change.words[at : at + 2]) for at in range(0, len(change.words), 2)]
    try:
        return root_helper.ask(ChangeIptables(change.program, change.action, change.chain, options), str, TIMEOUT)
    except LocalError as error:
        return error.problem.message


_change_iptables = root_helper.here_or_in_helper(_change_directly, _change_in_helper)
"""Returns an error message, which is empty on success. Only root can take the lock of legacy iptables."""


def _is_blocking_firewalld(chain: FilterChain) -> bool:
    """firewalld accepts all redirected packets, so only its chain for forwarded packets has to be opened."""
    return chain.manager == "firewalld" and chain.hook == "forward" and chain.drops_by_default


def _missing_rules(chain: FilterChain, opening: Opening) -> list[AcceptRule]:
    current = {rule.comment for rule in firewall_rules.added_rules(chain)}
    return [rule for rule in firewall_rules.needed_rules(chain, opening) if rule.comment not in current]


def _removals(chain: FilterChain, wanted: Collection[Opening], request: _Request) -> Iterator[RuleChange]:
    """The changes that remove smegmesh's obsolete rules from a chain."""
    needed = {rule.comment for opening in wanted for rule in firewall_rules.needed_rules(chain, opening)}
    for rule in firewall_rules.added_rules(chain):
        if rule.comment not in needed and firewall_rules.interface_of(rule) not in request.foreign_interfaces:
            yield firewall_rules.deletion(chain, rule)
