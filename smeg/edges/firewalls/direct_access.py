"""Finds the firewall rules with which Docker 28 and later block direct access to containers in a shared subnet.

Such a rule drops the packets for a container that do not arrive by the container's bridge:

    iptables -t raw -A PREROUTING -d 172.17.0.2 ! -i docker0 -j DROP

It acts before routing, ahead of smegmesh's accept rules (`opening.py`) and drop counters. Docker has options that
disable it, so it is reported and not overridden. A trusted interface gets an accept rule before it, or is excluded in
the rule itself.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from fnmatch import fnmatchcase
from ipaddress import ip_network
from itertools import product
from typing import Any

import orjson
from msgspec import Struct

from smeg.edges.firewalls.firewall_chains import FilterChain, Fingerprint, fingerprint, read_prerouting_chains
from smeg.errors import LocalError, Problem
from smeg.model.host_setup.kernel_routing import Network
from smeg.problems.blocked_subnets import BlockedSubnets
from smeg.problems.routes import CONTAINERS_BLOCKED
from smeg.util.notation import abridged

_OPTION = re.compile(r'(! )?(-[\w-]+)((?: (?:"[^"]*"|[^-!\s]\S*))*)')
"""An iptables option: its negation, its name and its values."""
_IGNORED_OPTIONS = ("-A", "-m", "--comment")
_PROTOCOLS = ("tcp", "udp", "sctp", "icmp", "icmpv6", "icmp6", "l4proto")


class _Rule(Struct):
    """The parts of an iptables or nftables rule by which Docker's rules are recognised."""

    verdict: str = ""
    destination: Network | None = None
    interfaces: tuple[str, ...] = ()
    """Input interface names, which may end with the wildcard `*`."""
    negates_interfaces: bool = False
    has_protocol: bool = False
    """Whether it applies only to one protocol or port. Docker 28.0 has a rule for each published port."""
    has_other_conditions: bool = False

    def applies_to(self, interface: str) -> bool:
        if not self.interfaces:
            return True
        is_named = any(fnmatchcase(interface, each) for each in self.interfaces)
        return not is_named if self.negates_interfaces else is_named

    def may_accept(self, interface: str, destination: Network) -> bool:
        """Whether this accept rule may match. Unknown conditions are assumed to match, but a rule for one protocol
        counts only if it names an input interface."""
        overlaps = self.destination is None or self.destination.overlaps(destination)
        is_only_for_protocol = self.has_protocol and not self.interfaces
        return overlaps and self.applies_to(interface) and not is_only_for_protocol


class _Blocked(Struct, frozen=True):
    list_command: str
    interface: str
    subnet: Network
    destination: Network


class DirectAccessCheck:
    """Reports the blocked subnets in `problems`. The firewalls are parsed again only after they have changed."""

    def __init__(self) -> None:
        self.problems: list[Problem] = []
        self.unreadable: list[str] = []
        """Why some firewalls could not be read."""
        self._fingerprint: Fingerprint | None = None
        self._chains: dict[str, list[_Rule]] = {}
        """The rules of each prerouting chain that can drop packets, by the command that lists the chain."""

    def check(self, shared_subnets: Mapping[str, Collection[Network]]) -> None:
        """Update `problems` for the subnets that this host shares or advertises, given by mesh interface."""
        if any(shared_subnets.values()):
            self._refresh()
        blocked = list(self._find_blocked(shared_subnets))
        self.problems = [_problem(blocked)] if blocked else []

    def _find_blocked(self, shared_subnets: Mapping[str, Collection[Network]]) -> Iterator[_Blocked]:
        for (list_command, rules), (interface, subnets) in product(self._chains.items(), shared_subnets.items()):
            for destination, subnet in product(_dropped_destinations(rules, interface), subnets):
                if subnet.overlaps(destination):
                    yield _Blocked(list_command, interface, subnet, destination)

    def _refresh(self) -> None:
        try:
            current = fingerprint("raw")
            if current == self._fingerprint:
                return
            chains, self.unreadable = read_prerouting_chains()
        except LocalError as error:
            self._fingerprint = None
            self.unreadable = [error.problem.message]
            return

        self._fingerprint = None if self.unreadable else current
        self._chains = {_list_command(each): _parse_rules(each) for each in chains if each.families and each.drops}


def _dropped_destinations(rules: Iterable[_Rule], interface: str) -> Iterator[Network]:
    """The destinations that Docker-style rules drop for packets from `interface`, with no accept rule before."""
    earlier_accepts: list[_Rule] = []
    for rule in (each for each in rules if each.applies_to(interface)):
        is_like_dockers = rule.verdict == "drop" and rule.negates_interfaces and not rule.has_other_conditions
        if rule.verdict in ("accept", "return"):
            earlier_accepts.append(rule)
        elif is_like_dockers and rule.destination is not None:
            is_exempt = any(each.may_accept(interface, rule.destination) for each in earlier_accepts)
            if not is_exempt:
                yield rule.destination


def _problem(blocked: Collection[_Blocked]) -> Problem:
    addresses = list(dict.fromkeys(_address_or_prefix(each.destination) for each in blocked))
    subnets = tuple(dict.fromkeys(str(each.subnet) for each in blocked))
    commands = ", ".join(dict.fromkeys(f"`{each.list_command}`" for each in blocked))
    shown = f"{abridged(addresses)} in {', '.join(subnets)}"
    message = f"the firewall drops the packets of members for {shown} before routing (see {commands})"

    interfaces = ":".join(dict.fromkeys(each.interface for each in blocked))
    problem = CONTAINERS_BLOCKED.problem(message, interfaces=interfaces)
    return BlockedSubnets(problem.code, problem.message, problem.hint, subnets)


def _address_or_prefix(network: Network) -> str:
    return str(network.network_address if network.num_addresses == 1 else network)


def _list_command(chain: FilterChain) -> str:
    return f"nft list chain {chain.name}" if chain.program == "nft" else f"{chain.program} -t raw -S {chain.name}"


def _parse_rules(chain: FilterChain) -> list[_Rule]:
    parse = _parse_nftables if chain.program == "nft" else _parse_iptables
    return [parse(rule.text) for rule in chain.rules]


def _parse_iptables(text: str) -> _Rule:
    rule = _Rule()
    for negation, option, spaced_value in _OPTION.findall(text):
        value = spaced_value.strip()
        if option == "-j":
            rule.verdict = value.lower()
        elif option == "-i":
            rule.interfaces = (value.replace("+", "*"),)
            rule.negates_interfaces = bool(negation)
        elif option == "-d" and not negation:
            _set_destination(rule, value)
        elif option in ("-p", "--dport"):
            rule.has_protocol = True
        elif option not in _IGNORED_OPTIONS:
            rule.has_other_conditions = True
    return rule


def _parse_nftables(text: str) -> _Rule:
    """The format is that of libnftables-json(5). nft also shows the rules of iptables-nft."""
    rule = _Rule()
    statements = [each for each in orjson.loads(text) if isinstance(each, dict)]
    for kind, value in (item for statement in statements for item in statement.items()):
        if kind in ("accept", "return", "drop"):
            rule.verdict = kind
        elif kind == "match":
            _add_match(rule, value)
        elif kind == "xt" and isinstance(value, dict) and value.get("name") in (*_PROTOCOLS, "comment"):
            rule.has_protocol |= value["name"] != "comment"
        elif kind not in ("counter", "log"):
            rule.has_other_conditions = True
    return rule


def _add_match(rule: _Rule, match: Mapping[str, Any]) -> None:
    left = match["left"] if isinstance(match["left"], dict) else {}
    right = match["right"]
    key = left.get("meta", {}).get("key")
    payload = left.get("payload", {})

    values = right.get("set", [right]) if isinstance(right, dict) else [right]
    names = [each for each in values if isinstance(each, str) and not each.startswith("@")]
    are_all_literal_names = names == values

    if key in ("iif", "iifname") and are_all_literal_names:
        rule.interfaces = tuple(names)
        rule.negates_interfaces = match["op"] == "!="
    elif payload.get("field") == "daddr" and match["op"] == "==":
        prefix = right.get("prefix") if isinstance(right, dict) else None
        _set_destination(rule, f"{prefix['addr']}/{prefix['len']}" if prefix else str(right))
    elif key in _PROTOCOLS or payload.get("protocol") in _PROTOCOLS or payload.get("field") in ("protocol", "nexthdr"):
        rule.has_protocol = True
    else:
        rule.has_other_conditions = True


def _set_destination(rule: _Rule, text: str) -> None:
    try:
        rule.destination = ip_network(text, strict=False)
    except ValueError:
        rule.has_other_conditions = True
