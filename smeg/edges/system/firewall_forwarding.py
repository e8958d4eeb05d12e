"""Opens the firewalls of other programs for the packets that this host forwards for the members of one mesh.

If a chain drops packets by default, accept rules are inserted at its beginning; firewalld gets a policy instead. A
chain whose own rules name the mesh interface is left alone: its owner has decided. Other programs reload their
firewalls at any time, so `FirewallKeeper.ensure` has to be called repeatedly. That costs next to nothing while no
firewall has changed.
"""

from __future__ import annotations

import shlex
import socket
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from ipaddress import IPv6Network, collapse_addresses
from threading import Lock

import orjson

from smeg.edges.system import firewalld
from smeg.edges.system.commands import run
from smeg.edges.system.firewall_chains import FilterChain, FilterRule, has_legacy, read_filters
from smeg.edges.system.host_routes import PROTOCOL
from smeg.edges.system.host_watch import filter_generation
from smeg.edges.system.interfaces import MESH_PREFIX
from smeg.errors import Problem
from smeg.model.forwarding import NOTHING, Need

MAX_ROUNDS = 3
"""attempts to read and change the filters in one call of `ensure`."""
COMMENT_PREFIX = "smegmesh "
"""Marks a rule as one of smegmesh's. The interface and the purpose of the rule follow."""
Fingerprint = tuple[int, str]
"""The generation of nftables, and the rules of legacy iptables. It stays equal while no firewall has changed."""
Routed = Mapping[str, frozenset[IPv6Network]]
"""The networks that are reached through each mesh interface."""


@dataclass(frozen=True, slots=True)
class AcceptRule:
    """One rule that accepts forwarded packets. It names a mesh interface."""

    comment: str
    in_interface: str = ""
    out_interface: str = ""
    """The interfaces by which packets come in and go out. They may end with `*`."""
    source: IPv6Network | None = None
    established: bool = False
    """Whether the rule accepts only packets of established connections."""

    def nftables(self) -> str:
        conditions = [f'iifname "{self.in_interface}"'] if self.in_interface else []
        conditions += [f'oifname "{self.out_interface}"'] if self.out_interface else []
        conditions += [f"ip6 saddr {self.source}"] if self.source else []
        conditions += ["ct state established,related"] if self.established else []
        return " ".join([*conditions, "accept", *([f'comment "{self.comment}"'] if self.comment else [])])

    def iptables(self) -> list[str]:
        conditions = ["-i", self.in_interface.replace("*", "+")] if self.in_interface else []
        conditions += ["-o", self.out_interface.replace("*", "+")] if self.out_interface else []
        conditions += ["-s", str(self.source)] if self.source else []
        conditions += ["-m", "conntrack", "--ctstate", "ESTABLISHED,RELATED"] if self.established else []
        return [*conditions, *(["-m", "comment", "--comment", self.comment] if self.comment else []), "-j", "ACCEPT"]

    def ufw(self) -> str:
        """The command for ufw. Empty for `established`, because ufw itself accepts them."""
        conditions = [f"in on {self.in_interface.replace('*', '+')}"] if self.in_interface else []
        conditions += [f"out on {self.out_interface.replace('*', '+')}"] if self.out_interface else []
        conditions += [f"from {self.source}"] if self.source else []
        return "" if self.established else " ".join(["ufw route allow", *conditions])


def accept_rules(interface: str, need: Need) -> tuple[AcceptRule, ...]:
    """The rules that one mesh needs."""
    name = f"{COMMENT_PREFIX}{interface}"
    found = []
    if need.between_members:
        found += [
            AcceptRule(f"{name} to members", interface, f"{MESH_PREFIX}*"),
            AcceptRule(f"{name} from members", f"{MESH_PREFIX}*", interface),
        ]
    if need.beyond:
        found += [
            AcceptRule(f"{name} out", interface),
            AcceptRule(f"{name} answers", "", interface, established=True),
            *(AcceptRule(f"{name} from {each}", "", interface, each) for each in need.behind if each.prefixlen),
        ]
    return tuple(found)


class FirewallKeeper:
    """Opens the filters for one interface and one family of addresses, 4 or 6. The keeper for IPv6 also does this in
    filters for both families."""

    def __init__(self, interface: str, family: int = 6) -> None:
        self._interface = interface
        self._family = family
        self._firewalls = _firewalls[family]
        self._applied: tuple[Fingerprint, Need, bool, Routed] | None = None
        self._problems: list[Problem] = []
        self._may_have_rules = True
        """At first true, because an earlier daemon may have left rules."""

    def ensure(self, need: Need, manage: bool) -> list[Problem]:
        """Accept the packets in `need`, if `manage` allows changes of the firewalls. Returns the remaining problems."""
        if need == NOTHING and self._applied is not None and not self._may_have_rules:
            return []
        with self._firewalls.lock:
            if self._applied != (_fingerprint(self._family), need, manage, self._firewalls.routed()):
                fingerprint, chains = self._change(need if manage else NOTHING)
                self._problems = self._remaining_problems(chains, need, manage)
                self._applied = (fingerprint, need, manage, self._firewalls.routed())
        return self._problems

    def close(self) -> None:
        """Remove what was added."""
        if self._may_have_rules:
            with self._firewalls.lock:
                _, chains = self._change(NOTHING)
                if any(chain.manager == "firewalld" for chain in chains):
                    self._firewalls.change_policy(self._interface, NOTHING)

    def _change(self, need: Need) -> tuple[Fingerprint, list[FilterChain]]:
        """Add the needed rules and remove smegmesh's other ones. Returns the filters as they are then.

        Another program may reload a filter at the same moment. So the filters are read again after each change."""
        interfaces = {name for _, name in socket.if_nameindex()}
        self._may_have_rules = need != NOTHING
        for _ in range(MAX_ROUNDS):
            fingerprint, chains = self._firewalls.read()
            commands = [each for chain in chains for each in _changes(chain, self._interface, need, interfaces)]
            if not commands:
                break
            # After a reload, the handles in these commands could belong to rules of other programs.
            if _fingerprint(self._family) == fingerprint:
                for command in commands:
                    run(command)
        return fingerprint, chains

    def _remaining_problems(self, chains: list[FilterChain], need: Need, manage: bool) -> list[Problem]:
        closed = [chain for chain in chains if _needs_opening(chain, self._interface)]
        plain = [chain for chain in closed if chain.manager != "firewalld"]
        wanted = accept_rules(self._interface, need)
        lacking = [chain for chain in plain if not {each.comment for each in wanted} <= _own_rules(chain).keys()]
        commands = [command for chain in lacking for command in _commands_for_user(chain, wanted)]
        error = ""
        if any(chain.manager == "firewalld" for chain in closed):
            error = self._firewalls.change_policy(self._interface, need if manage else NOTHING)
            rules = firewalld.rich_rules({self._interface: need}, self._firewalls.routed())
            if rules and firewalld.lacks(rules):
                commands += firewalld.commands(rules)
        if not commands:
            return []
        names = " and ".join(dict.fromkeys(chain.manager for chain in closed))
        message = f"the firewall ({names}) drops packets that this host forwards for the members on {self._interface}"
        hint = f"let them pass with `{' && '.join(dict.fromkeys(commands))}`"
        return [Problem("packet-filter", f"{message}: {error}" if error else message, hint)]


class _Firewalls:
    """The firewalls for one family, as they were read last. The keepers of all meshes share them."""

    def __init__(self, family: int) -> None:
        self._family = family
        self.lock = Lock()
        self._fingerprint: Fingerprint | None = None
        self._chains: list[FilterChain] = []
        self._needs: dict[str, Need] = {}
        """The needs for which firewalld has rules, by interface."""

    def read(self) -> tuple[Fingerprint, list[FilterChain]]:
        """The filters for forwarded packets, with the fingerprint that they had before they were read."""
        fingerprint = _fingerprint(self._family)
        if fingerprint != self._fingerprint:
            has_filters = fingerprint != (0, "")
            found, _ = read_filters(("forward",), families=(self._family,)) if has_filters else ([], [])
            self._chains = [chain for chain in found if self._family == 6 or not chain.name.startswith("inet ")]
            self._fingerprint = fingerprint
        return fingerprint, self._chains

    def routed(self) -> Routed:
        """The networks behind each mesh interface. Only firewalld needs them, because its policy cannot match
        interfaces."""
        if not any(chain.manager == "firewalld" for chain in self._chains):
            return {}
        found: dict[str, set[IPv6Network]] = defaultdict(set)
        ours = ["ip", "-6", "-j", "route", "show", "table", "all", "proto", str(PROTOCOL)]
        for route in orjson.loads(run(ours).output or "[]"):
            # Through an exit everything is reached, this host's own networks too.
            if route["dst"] != "default" and "dev" in route:
                found[route["dev"]].add(IPv6Network(route["dst"]))
        return {device: frozenset(collapse_addresses(networks)) for device, networks in found.items()}

    def change_policy(self, interface: str, need: Need) -> str:
        """Change the rules for one interface. Returns an error message, or nothing if it worked."""
        if need == NOTHING and interface not in self._needs:
            # The owner may have put other rules into the policy.
            return ""
        others = {name: each for name, each in self._needs.items() if name != interface}
        self._needs = {**others, interface: need} if need != NOTHING else others
        error = firewalld.set_rules(firewalld.rich_rules(self._needs, self.routed()))
        return error or (firewalld.add_to_zone(interface) if need != NOTHING else "")


def _changes(chain: FilterChain, interface: str, need: Need, interfaces: Collection[str]) -> Iterator[list[str]]:
    """Commands that leave in a chain the rules that are needed, and none for an interface that is gone."""
    if chain.manager == "firewalld":
        return
    needed = {each.comment: each for each in accept_rules(interface, need)} if _needs_opening(chain, interface) else {}
    ours = _own_rules(chain)
    for comment in needed:
        if comment not in ours:
            yield _insert(chain, needed[comment])
    for comment, rule in ours.items():
        its_interface = comment.removeprefix(COMMENT_PREFIX).partition(" ")[0]
        is_obsolete = comment not in needed if its_interface == interface else its_interface not in interfaces
        if is_obsolete:
            yield _delete(chain, rule)


def _own_rules(chain: FilterChain) -> dict[str, FilterRule]:
    return {rule.comment: rule for rule in chain.rules if rule.comment.startswith(COMMENT_PREFIX)}


def _needs_opening(chain: FilterChain, interface: str) -> bool:
    """Whether a chain drops packets by default, and its owner has no rule about this interface."""
    if chain.manager == "firewalld":
        # firewalld's chains name every interface that is in a zone, so that is no decision of their owner.
        return chain.drops_by_default
    ours = {rule.text for rule in _own_rules(chain).values()}
    foreign = (text for text in chain.reachable_rules if text not in ours)
    names = (f'"{interface}"', f" {interface} ", f'"{MESH_PREFIX}*"', f" {MESH_PREFIX}+ ")
    return chain.drops_by_default and not any(name in text for text in foreign for name in names)


def _insert(chain: FilterChain, rule: AcceptRule) -> list[str]:
    if chain.program == "nft":
        return ["nft", f"insert rule {chain.name} {rule.nftables()}"]
    return [chain.program, "-w", "5", "-I", chain.name, *rule.iptables()]


def _delete(chain: FilterChain, rule: FilterRule) -> list[str]:
    if chain.program == "nft":
        return ["nft", f"delete rule {chain.name} handle {rule.handle}"]
    return [chain.program, "-w", "5", "-D", *shlex.split(rule.text)[1:]]


def _commands_for_user(chain: FilterChain, wanted: Collection[AcceptRule]) -> list[str]:
    if chain.manager == "ufw":
        return [command for each in wanted if (command := each.ufw())]
    return [shlex.join(_insert(chain, replace(each, comment=""))) for each in wanted]


def _fingerprint(family: int) -> Fingerprint:
    program = "ip6tables-legacy-save" if family == 6 else "iptables-legacy-save"
    return filter_generation(), run([program]).output if has_legacy(family) else ""


_firewalls = {family: _Firewalls(family) for family in (4, 6)}
