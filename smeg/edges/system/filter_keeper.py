"""Keeps the packet filters of this host open for what it forwards for members of one mesh.

A filter that drops what no rule accepts gets rules of ours at its beginning, and firewalld a policy. If a filter's own
rules name the interface of the mesh, it is left alone: its owner has decided. Other programs reload their filters at
any time, so `keep` has to be called again and again. It costs next to nothing while no filter has changed.
"""

from __future__ import annotations

import shlex
import socket
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from ipaddress import IPv6Network, collapse_addresses
from threading import Lock

import orjson

from smeg.edges.system import firewalld
from smeg.edges.system.commands import run
from smeg.edges.system.host_watch import PROTOCOL_OF_ROUTES, filter_generation
from smeg.edges.system.packet_filters import FilterChain, FilterRule, has_legacy, read_filters
from smeg.edges.system.passages import MARK, MESHES, Passage, passages
from smeg.errors import Problem
from smeg.model.forwarding import NOTHING, Need

MOST_ROUNDS = 3
"""attempts to read and change the filters in one call of `keep`."""
State = tuple[int, str]
"""A fingerprint of all filters. It stays equal while none has changed."""
Routed = Mapping[str, frozenset[IPv6Network]]
"""The networks that are reached through each mesh interface."""


class FilterKeeper:
    """Opens the filters for one interface and one family of addresses, 4 or 6. The keeper for IPv6 also does this in
    filters for both families."""

    def __init__(self, interface: str, family: int = 6) -> None:
        self._interface = interface
        self._family = family
        self._shared = _shared[family]
        self._kept: tuple[State, Need, bool, Routed] | None = None
        self._problems: list[Problem] = []
        self._added = True
        """Whether rules of ours may be there: an earlier daemon may have left some."""

    def keep(self, need: Need, manage: bool) -> list[Problem]:
        """Let through what is needed, if `manage` allows it, and return the problems that remain."""
        if need == NOTHING and self._kept is not None and not self._added:
            return []
        with self._shared.lock:
            if self._kept != (_state(self._family), need, manage, self._shared.routed()):
                state, chains = self._change(need if manage else NOTHING)
                self._problems = self._closed(chains, need, manage)
                self._kept = (state, need, manage, self._shared.routed())
        return self._problems

    def close(self) -> None:
        """Remove what was added."""
        if self._added:
            with self._shared.lock:
                _, chains = self._change(NOTHING)
                if any(chain.manager == "firewalld" for chain in chains):
                    self._shared.change_policy(self._interface, NOTHING)

    def _change(self, need: Need) -> tuple[State, list[FilterChain]]:
        """Have the rules that are needed, and no others of ours. Returns the filters as they are then.

        Somebody may reload a filter at the same moment. So nothing counts as done that was not read afterwards."""
        interfaces = {name for _, name in socket.if_nameindex()}
        self._added = need != NOTHING
        for _ in range(MOST_ROUNDS):
            state, chains = self._shared.read()
            commands = [each for chain in chains for each in _changes(chain, self._interface, need, interfaces)]
            if not commands:
                break
            # A filter that was reloaded has given the numbers of our rules to others.
            if _state(self._family) == state:
                for command in commands:
                    run(command)
        return state, chains

    def _closed(self, chains: list[FilterChain], need: Need, manage: bool) -> list[Problem]:
        closed = [chain for chain in chains if _drops(chain, self._interface)]
        plain = [chain for chain in closed if chain.manager != "firewalld"]
        wanted = passages(self._interface, need)
        lacking = [chain for chain in plain if not {each.comment for each in wanted} <= _ours(chain).keys()]
        commands = [command for chain in lacking for command in _for_people(chain, wanted)]
        why = ""
        if plain != closed:
            why = self._shared.change_policy(self._interface, need if manage else NOTHING)
            rules = firewalld.rich_rules({self._interface: need}, self._shared.routed())
            commands += firewalld.commands(rules) if rules and firewalld.lacks(rules) else []
        if not commands:
            return []
        names = " and ".join(dict.fromkeys(chain.manager for chain in closed))
        message = f"the firewall ({names}) drops packets that this host forwards for the members on {self._interface}"
        hint = f"let them pass with `{' && '.join(dict.fromkeys(commands))}`"
        return [Problem("packet-filter", f"{message}{why and ': '}{why}", hint)]


class _Shared:
    """State that the keepers of all meshes share."""

    def __init__(self, family: int) -> None:
        self._family = family
        self.lock = Lock()
        self._state: State | None = None
        self._chains: list[FilterChain] = []
        self._needs: dict[str, Need] = {}
        """The needs for which firewalld has rules, by interface."""

    def read(self) -> tuple[State, list[FilterChain]]:
        """The filters for forwarded packets, with the state that they had before they were read."""
        state = _state(self._family)
        if state != self._state:
            found = read_filters(("forward",), families=(self._family,))[0] if state != (0, "") else []
            self._chains = [chain for chain in found if self._family == 6 or not chain.name.startswith("inet ")]
            self._state = state
        return state, self._chains

    def routed(self) -> Routed:
        """Only for firewalld, whose policy knows no interfaces."""
        if not any(chain.manager == "firewalld" for chain in self._chains):
            return {}
        found: dict[str, set[IPv6Network]] = defaultdict(set)
        ours = ["ip", "-6", "-j", "route", "show", "table", "all", "proto", str(PROTOCOL_OF_ROUTES)]
        for route in orjson.loads(run(ours).output or "[]"):
            # Through an exit everything is reached, this host's own networks too.
            if route["dst"] != "default" and "dev" in route:
                found[route["dev"]].add(IPv6Network(route["dst"]))
        return {device: frozenset(collapse_addresses(networks)) for device, networks in found.items()}

    def change_policy(self, interface: str, need: Need) -> str:
        """Change the rules for one interface. Returns an error message, or nothing if it worked."""
        if need == NOTHING and interface not in self._needs:
            # The owner may have put rules of his own into the policy.
            return ""
        others = {name: each for name, each in self._needs.items() if name != interface}
        self._needs = {**others, interface: need} if need != NOTHING else others
        why = firewalld.let_through(firewalld.rich_rules(self._needs, self.routed()))
        return why or (firewalld.name_in_zone(interface) if need != NOTHING else "")


def _changes(chain: FilterChain, interface: str, need: Need, interfaces: Collection[str]) -> Iterator[list[str]]:
    """Commands that leave in a chain the rules that are needed, and none for an interface that is gone."""
    if chain.manager == "firewalld":
        return
    needed = {each.comment: each for each in passages(interface, need)} if _drops(chain, interface) else {}
    ours = _ours(chain)
    for comment, passage in needed.items():
        if comment not in ours:
            yield _insert(chain, passage)
    for comment, rule in ours.items():
        about = comment.removeprefix(MARK).partition(" ")[0]
        if comment not in needed if about == interface else about not in interfaces:
            yield _delete(chain, rule)


def _ours(chain: FilterChain) -> dict[str, FilterRule]:
    return {rule.comment: rule for rule in chain.rules if rule.comment.startswith(MARK)}


def _drops(chain: FilterChain, interface: str) -> bool:
    """Whether it drops what no rule accepts, and its owner has no rule about this interface."""
    if chain.manager == "firewalld":
        # It names each interface that is in a zone.
        return chain.drops_the_rest
    ours = {rule.text for rule in _ours(chain).values()}
    foreign = (text for text in chain.reached if text not in ours)
    names = (f'"{interface}"', f" {interface} ", f'"{MESHES}*"', f" {MESHES}+ ")
    return chain.drops_the_rest and not any(name in text for text in foreign for name in names)


def _insert(chain: FilterChain, passage: Passage) -> list[str]:
    if chain.program == "nft":
        return ["nft", f"insert rule {chain.name} {passage.nftables()}"]
    return [chain.program, "-w", "5", "-I", chain.name, *passage.iptables()]


def _delete(chain: FilterChain, rule: FilterRule) -> list[str]:
    if chain.program == "nft":
        return ["nft", f"delete rule {chain.name} handle {rule.handle}"]
    return [chain.program, "-w", "5", "-D", *shlex.split(rule.text)[1:]]


def _for_people(chain: FilterChain, wanted: Collection[Passage]) -> list[str]:
    if chain.manager == "ufw":
        return [command for each in wanted if (command := each.ufw())]
    return [shlex.join(_insert(chain, each.without_comment())) for each in wanted]


def _state(family: int) -> State:
    program = "ip6tables-legacy-save" if family == 6 else "iptables-legacy-save"
    return filter_generation(), run([program]).output if has_legacy(family) else ""


_shared = {family: _Shared(family) for family in (4, 6)}
