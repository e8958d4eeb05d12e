"""Reads the host's foreign firewalls from nftables and iptables: their base chains, and whether these drop by default.

This does not predict whether a particular packet passes. `smeg-cli doctor` tests that by having a member send one.
So rules are not parsed, which would take the grammar of every iptables extension, but searched as text for a few
features. The patterns for nftables rely on the order in which nft prints the keys of its JSON.
"""

import os
import re
import shlex
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from functools import partial
from typing import Any

import orjson
from msgspec import Struct

from smeg.edges.firewalls.foreign_changes import foreign_generation
from smeg.edges.system.commands import CommandResult, find_program, run
from smeg.edges.system.interfaces import MESH_PREFIX
from smeg.edges.system.root_helper import ask, here_or_in_helper
from smeg.edges.system.root_requests import HasLegacyIptables
from smeg.edges.system.sysctls import read_kernel_file
from smeg.util.replacing import replace

_IPTABLES = (("iptables", 4), ("ip6tables", 6), ("iptables-legacy", 4), ("ip6tables-legacy", 6))
_DROPS = re.compile(r'"(?:drop|reject)":|"name":"(?:DROP|REJECT)"|-j (?:DROP|REJECT)\b')
_NFT_CONDITION = r'"(?:match|vmap)":|"type":"match","name":"(?!comment)'
"""A match, a verdict map, or an xtables match other than a comment."""
_IPTABLES_CONDITION = r" -[^mjA-] |-m (?!comment )"
"""A short option such as `-s` or `-i`, or a match extension other than a comment."""
_HAS_CONDITION = re.compile(f"{_NFT_CONDITION}|{_IPTABLES_CONDITION}")
_JUMP_TARGET = re.compile(r'"(?:jump|goto)":\{"target":"([^"]+)"|-[jg] (\S+)')
_REFUSED_VMAP_ENTRY = re.compile(r'\[(?:\d+|\{"range":\[\d+,\d+\]\}),\{"(?:drop|return|continue)":null\}\]')
_PORT_RANGE = re.compile(r'(?:(?:"range":\[|(?=\d+:))(\d+)[,:])?(\d+)')
"""The first and the last port of `"range":[1,9]` or `1:9`. For a single port, the first is empty."""
_COUNTER_VALUES = re.compile(r'"packets":\d+,"bytes":\d+')
"""Matches the values of a counter. Without them, the text of a rule stays the same while packets pass."""
_COMMENT = re.compile(r'--comment (?:"([^"]*)"|(\S+))')
_COUNTERS_AND_DATES = re.compile(r"^#.*|\[\d+:\d+\]", re.MULTILINE)
Fingerprint = tuple[int | str, ...]
"""Changes whenever a firewall does: the nftables generation id, and the rules of one legacy iptables table."""


class FilterRule(Struct, frozen=True):
    text: str
    """The rule as nftables prints it in JSON, or as iptables prints it."""
    comment: str = ""
    handle: int = 0


class FilterChain(Struct, frozen=True):
    """A base chain, in which the kernel begins to check packets."""

    program: str
    """The program that changes the chain: `nft`, or a variant of iptables."""
    name: str
    """The name that the program expects: `inet filter input`, or `INPUT`."""
    hook: str
    """`input`, `output`, `forward`, `prerouting` …"""
    policy: str
    """`accept` or `drop`."""
    rules: tuple[FilterRule, ...]
    reachable_rules: tuple[str, ...]
    """The text of all rules that may apply to a packet, including those in the chains to which this one jumps."""

    @property
    def families(self) -> tuple[int, ...]:
        """The families of the routed packets that it sees. Chains for bridges and ARP see none."""
        if self.program == "nft":
            nft_family, _, _ = self.name.partition(" ")
            return {"ip": (4,), "ip6": (6,), "inet": (4, 6)}.get(nft_family, ())
        return (6,) if self.program.startswith("ip6") else (4,)

    @property
    def drops(self) -> bool:
        """Whether it can drop any packet."""
        return self.policy == "drop" or any(_DROPS.search(text) for text in self.reachable_rules)

    @property
    def drops_by_default(self) -> bool:
        """Whether it is default-deny: it drops every packet that no rule accepts. The conditions of jumps are ignored,
        because firewalls also reach their final drop through jumps by zone or protocol."""
        if self.policy == "drop":
            return True
        dropping = (text for text in self.reachable_rules if _DROPS.search(text))
        return any(not _HAS_CONDITION.search(text) for text in dropping)

    @property
    def manager(self) -> str:
        """The well-known name of the firewall that made the rules."""
        if " firewalld " in self.name or self._mentions("INPUT_ZONES"):
            return "firewalld"
        if self._mentions("ufw"):
            return "ufw"
        if self._mentions("DOCKER"):
            return "Docker"
        return "nftables" if self.program == "nft" else "iptables"

    @property
    def writable_view(self) -> FilterChain:
        """The chain, attributed to the tool that can safely add rules to it. Without iptables, as in a container, nft
        lists the host's iptables chains, but a `ct state` rule from nft would make them unreadable for iptables."""
        table, _, name = self.name.rpartition(" ")
        program = {"ip filter": "iptables", "ip6 filter": "ip6tables"}.get(table)
        if not program or name not in ("FORWARD", "INPUT"):
            return self
        is_made_by_iptables = self._mentions('"xt"') or self.manager in ("Docker", "ufw")
        return replace(self, program=program, name=name) if is_made_by_iptables else self

    def accepts(self, protocol: str, port: int) -> bool:
        """Whether a rule accepts packets to this port. The rule may have further conditions."""
        accepting = (text for text in self.reachable_rules if '"accept"' in text or " -j ACCEPT" in text)
        return any(port in ports for text in accepting for ports in destination_ports(text, protocol))

    def _mentions(self, word: str) -> bool:
        return any(word in text for text in self.reachable_rules)


def destination_ports(text: str, protocol: str) -> Iterator[range]:
    """The ports that a rule matches, as in `tcp dport { 22, 80-90 }` (in JSON) or `-p tcp --dports 22,80:90`."""
    nft_ports = rf'(?:"==","left"|"key"):\{{"payload":\{{"protocol":"{protocol}","field":"dport"\}}\}}(.*?)\}}\}}'
    iptables_ports = rf"-p {protocol} .*(?<!! )--dports? (\S+)"
    for in_nft, in_iptables in re.findall(f"{nft_ports}|{iptables_ports}", text):
        listed_ports = _REFUSED_VMAP_ENTRY.sub("", in_nft) or in_iptables
        for first, last in _PORT_RANGE.findall(listed_ports):
            yield range(int(first or last), int(last) + 1)


def read_filters(hooks: Collection[str], families: Collection[int] = (4, 6)) -> tuple[list[FilterChain], list[str]]:
    """The chains at these hooks for packets of these families (4 and 6), and the errors for unreadable firewalls."""
    chains: list[FilterChain] = []
    unreadable: list[str] = []
    iptables_tables = set()
    for program, family, path in _installed_iptables(families):
        listing = run([path, "-t", "filter"])
        if not listing.worked:
            unreadable.append(listing.error)
            continue
        chains += _read_iptables(program, listing.output)
        header, _, _ = listing.output.partition("\n")
        if "nf_tables" in header:
            # iptables-nft keeps its rules in nftables, but can no longer read them after nft has changed them.
            iptables_tables.add("ip filter" if family == 4 else "ip6 filter")

    if find_program("nft"):
        skipped = {name for name, family in (("ip", 4), ("ip6", 6)) if family not in families}
        found, errors = _read_nftables(hooks, skipped | iptables_tables)
        chains += found
        unreadable += errors
    return [chain for chain in chains if chain.hook in hooks], unreadable


def _installed_iptables(families: Collection[int]) -> Iterator[tuple[str, int, str]]:
    """Yield the name, the family and the path of the `-save` command for each variant of iptables that is in use."""
    seen: set[tuple[str, int]] = set()
    for program, family in _IPTABLES:
        if family not in families:
            continue
        path = find_program(f"{program}-save")
        if path is None:
            continue
        if program.endswith("-legacy") and not has_legacy_table(family, "filter"):
            continue

        # `iptables` may be a link to `iptables-legacy`.
        variant = (os.path.realpath(path), family)
        if variant not in seen:
            seen.add(variant)
            yield program, family, path


def listings_of_dropping_chains(hook: str, families: Collection[int]) -> list[str]:
    """The commands that list the readable chains which can drop packets of these families at this hook."""
    chains, _ = read_filters((hook,), families)
    return [shlex.join(_list_command(chain)) for chain in chains if chain.drops]


def _list_command(chain: FilterChain) -> list[str]:
    if chain.program == "nft":
        return ["nft", "list", "chain", *chain.name.split()]
    return [chain.program, "-S", chain.name]


def read_prerouting_chains() -> tuple[list[FilterChain], list[str]]:
    """The `prerouting` chains of nftables and of the legacy table `raw`, and the errors for unreadable ones."""
    chains: list[FilterChain] = []
    unreadable: list[str] = []
    if find_program("nft"):
        chains, unreadable = _read_nftables(("prerouting",), skipped=())

    for program, listing in _legacy_listings("raw"):
        chains += (chain for chain in _read_iptables(program, listing.output) if chain.hook == "prerouting")
        if listing.error:
            unreadable.append(listing.error)
    return chains, unreadable


def fingerprint(legacy_table: str) -> Fingerprint:
    legacy = (_COUNTERS_AND_DATES.sub("", listing.output) for _, listing in _legacy_listings(legacy_table))
    return foreign_generation(), *legacy


def _legacy_listings(table: str) -> Iterator[tuple[str, CommandResult]]:
    """Yield (program, listing) for each legacy iptables with this table. Listing a missing one would create it."""
    for program, family in _IPTABLES:
        if program.endswith("-legacy") and find_program(f"{program}-save") and has_legacy_table(family, table):
            yield program, run([f"{program}-save", "-t", table])


def _read_has_legacy(family: int, table: str) -> bool:
    return table in read_kernel_file("/proc/net/ip_tables_names" if family == 4 else "/proc/net/ip6_tables_names")


has_legacy_table = here_or_in_helper(
    _read_has_legacy, lambda family, table: ask(HasLegacyIptables(family, table), bool)
)
"""Whether legacy iptables has this table. Only root can read that, so a daemon may ask its root helper."""


def _read_nftables(hooks: Collection[str], skipped: Collection[str]) -> tuple[list[FilterChain], list[str]]:
    """The filter chains at these hooks, and errors. `skipped` names families (`ip`) and tables (`ip filter`).

    Only tables with such chains are listed. That is quicker than the whole ruleset, and nft 1.0.6 prints broken JSON or
    crashes when it comes to a table with flags, as one of smegmesh's has.
    """
    entries, error = _list_nftables("chains")
    chains_by_table: dict[str, list[Mapping[str, Any]]] = defaultdict(list)
    for chain in (entry["chain"] for entry in entries if "chain" in entry):
        table = f"{chain['family']} {chain['table']}"
        is_own = chain["table"].startswith(MESH_PREFIX)
        is_skipped = chain["family"] in skipped or table in skipped
        if not is_own and not is_skipped:
            chains_by_table[table].append(chain)

    found: list[FilterChain] = []
    errors = [error] if error else []
    for table, chains in chains_by_table.items():
        filters = [chain for chain in chains if chain.get("type") == "filter" and chain["hook"] in hooks]
        if not filters:
            continue
        rules, error = _rules_of_table(table, chains)
        if error:
            errors.append(error)
            continue
        for chain in filters:
            name = _chain_name(chain, chain["name"])
            policy = chain.get("policy", "accept")
            reachable_rules = _reachable_rules(name, rules, partial(_chain_name, chain))
            found.append(FilterChain("nft", name, chain["hook"], policy, tuple(rules.get(name, ())), reachable_rules))
    return found, errors


def _rules_of_table(table: str, chains: Iterable[Mapping[str, Any]]) -> tuple[dict[str, list[FilterRule]], str]:
    """The rules of a table of nftables by the full names of their chains, or why they could not be read."""
    entries, error = _list_nftables(f"table {table}")
    if error:
        # nft 1.0.6 fails on a table with flags, but can list its chains one by one.
        for chain in chains:
            more, error = _list_nftables(f"chain {table} {chain['name']}")
            if error:
                return {}, error
            entries += more

    rules: dict[str, list[FilterRule]] = defaultdict(list)
    for rule in (entry["rule"] for entry in entries if "rule" in entry):
        as_json = orjson.dumps(rule.get("expr") or []).decode()
        text = _COUNTER_VALUES.sub("", as_json)
        chain_name = _chain_name(rule, rule["chain"])
        rules[chain_name].append(FilterRule(text, rule.get("comment", ""), rule["handle"]))
    return rules, ""


def _list_nftables(subject: str) -> tuple[list[Mapping[str, Any]], str]:
    """The entries that `nft list` prints, or an error. The elements of named sets, often many, are left out."""
    listing = run(["nft", "--json", "--terse", f"list {subject}"])
    if not listing.worked:
        return [], listing.error
    try:
        return orjson.loads(listing.output).get("nftables") or [], ""
    except orjson.JSONDecodeError:
        return [], f"`nft --json list {subject}` printed no valid JSON"


def _chain_name(entry: Mapping[str, Any], chain: str) -> str:
    return f"{entry['family']} {entry['table']} {chain}"


def _read_iptables(program: str, saved: str) -> Iterator[FilterChain]:
    rules: dict[str, list[FilterRule]] = defaultdict(list)
    for line in saved.splitlines():
        if line.startswith("-A "):
            chain_name = line.split()[1]
            rules[chain_name].append(FilterRule(line, _iptables_comment(line)))

    policies = dict(re.findall(r"^:(\S+) (\S+)", saved, re.MULTILINE))  # A chain is declared as `:INPUT DROP [0:0]`.
    for name, policy in policies.items():
        if policy != "-":  # Only base chains have a policy.
            reachable_rules = _reachable_rules(name, rules, full_name=lambda target: target)
            yield FilterChain(program, name, name.lower(), policy.lower(), tuple(rules[name]), reachable_rules)


def _iptables_comment(line: str) -> str:
    found = _COMMENT.search(line)
    if found is None:
        return ""
    quoted, bare = found.groups()
    return quoted or bare


def _reachable_rules(
    chain: str, rules: Mapping[str, list[FilterRule]], full_name: Callable[[str], str]
) -> tuple[str, ...]:
    """The text of all rules in `chain` and its transitive jump targets. `full_name` qualifies a target's name."""
    pending = [chain]
    visited = {chain}
    lines: list[str] = []
    while pending:
        for rule in rules.get(pending.pop(), ()):
            lines.append(rule.text)
            targets = (in_nft or in_iptables for in_nft, in_iptables in _JUMP_TARGET.findall(rule.text))
            new_targets = set(map(full_name, targets)) - visited
            visited |= new_targets
            pending += new_targets
    return tuple(lines)
