"""Renders tables, chains and sets in nftables syntax.

Every table has to load with the oldest nftables and Linux in `docs/guides/install.md`, and without the names in
`/etc/protocols` and `/etc/services`, which a minimal system lacks. `test_every_table.py` loads each kind.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import lru_cache
from ipaddress import IPv4Network, IPv6Network, collapse_addresses
from typing import TYPE_CHECKING

if TYPE_CHECKING:  # `smeg-cli status` needs the names of the tables, and not the host's plan.
    from smeg.model.host_setup.host_plan import Filter
    from smeg.model.host_setup.kernel_routing import Network

MESHES = '"smeg-*"'
"""The interfaces of all meshes, as a pattern in a rule."""
REQUEST = "ct direction original"
REPLY = "ct direction reply"
MIDSTREAM = "tcp flags & (syn | rst) == 0"
"""Matches TCP packets that neither open nor reset a connection."""
FROM_CONTAINERS = ("iifname @containers", 'meta iifkind "veth" iifname != @lans')
"""Either matches the packets of this host's containers and VMs. The second is for veths without an address, such as
Calico's, which come and go too often to be listed."""
BRIDGE_TAG = 0x20000000
"""A bit in the priority of a packet that this host may only be switching (`actors/host/bridged_frames.py`)."""
TAGGED = f"meta priority & {BRIDGE_TAG:#x} != 0"
UNTAGGED = f"meta priority & {BRIDGE_TAG:#x} == 0"
FAMILIES = {4: "ip", 6: "ip6"}
_SET_REFERENCE = re.compile(r"\b(saddr|daddr|iifname) (!= )?@(\w+)")
_COUNTER = re.compile(r"counter name (\w+)")
_UPDATED_SET = re.compile(r"update @(\w+([46])) ")  # The name of every address set ends in its IP version.
RECENT_SECONDS, MAX_RECENT = 3600, 2048
"""The lifetime of an address in a set that packets update, and the size of such a set."""
Chains = Iterator[tuple[str, str, list[str]]]
"""The name, the hook and the rules of each chain."""
NO_HOOK = ""
"""The hook of a regular chain, which is only a jump target."""


TABLE = "smeg-packet-path"
"""Longer than any interface name, so it cannot collide with the access rule tables, which are named after those."""
KILL_SWITCH_CHAIN = "exit_keeping_in"
LEGACY_EXIT_TABLE = "smeg-exit"
"""Releases up to 1.2 leave their kill switch in this table."""
LEGACY_KILL_SWITCH_CHAIN = "last"


def table_name(interface: str) -> str:
    """nftables accepts only ASCII in the name of a table."""
    return interface if interface.isascii() else interface.encode("punycode").decode()


def only_ipv(family: int) -> str:
    return f"meta nfproto ipv{family}"


def is_quotable(interface: str) -> bool:
    """Whether a rule can name this interface. nftables has no way to escape characters."""
    return interface.isprintable() and not set(interface) & set('"*\\')


def chain(name: str, rules: Iterable[str]) -> str:
    lines = "".join(f"    {rule}\n" for rule in rules if rule)
    return f"  chain {name} {{\n{lines}  }}\n"


def base_chain(name: str, hook: str, rules: Iterable[str]) -> str:
    """The text of a chain that the kernel calls. `hook` is, for example, `filter hook input priority filter`."""
    return chain(name, [f"type {hook}; policy accept;", *rules])


def table_body(wanted: Filter) -> str:
    return "".join(_large_set(name, elements) for name, elements in wanted.sets.items()) + wanted.chains


def changed_elements(table: str, before: Filter, after: Filter) -> str:
    """An `nft` script that updates set elements in place. It is empty if that cannot help, because the chains differ
    or the elements do not. The chains name every set, so equal chains imply equal set names."""
    if before.chains != after.chains:
        return ""
    script = ""
    for name, elements in after.sets.items():
        deleted = before.sets[name] - elements
        added = elements - before.sets[name]
        for verb, changed in (("delete", deleted), ("add", added)):
            if changed:
                script += f"{verb} element inet {table} {name} {{ {', '.join(sorted(changed))} }}\n"
    return script


@lru_cache(maxsize=8)  # A table is rendered again for its owned copy.
def _large_set(name: str, elements: frozenset[str]) -> str:
    """Declare a set with a size, so the kernel need not pause to grow it. An outgrown set needs a new table."""
    size = 2 * len(elements) + 16
    kind = "ipv4_addr" if name.endswith("4") else "ipv6_addr"
    return f"  set {name} {{ type {kind}; size {size}; elements = {{ {', '.join(sorted(elements))} }}; }}\n"


def collapsed(networks: Iterable[Network], family: int) -> list[Network]:
    """The networks of one family, sorted, and without overlaps."""
    if family == 4:
        return list(collapse_addresses(each for each in networks if isinstance(each, IPv4Network)))
    return list(collapse_addresses(each for each in networks if isinstance(each, IPv6Network)))


class DualStackTable:
    """Renders a table from rule templates that are written once for IPv4 and IPv6.

    A template names a set of `networks` as in `daddr @near`, or of `interfaces` as in `iifname @inside`, and expands to
    one rule for each IP version, or for one version if it begins with `only_ipv(version)`. Empty chains, and rules that
    match on an empty set, are omitted. Counters and dynamic sets (`update @answered4`) are declared implicitly.
    The sets in `counting` have disjoint address ranges, each with a counter of the lookups that have found it."""

    def __init__(
        self,
        networks: Mapping[str, Collection[Network]],
        interfaces: Mapping[str, Mapping[int, Collection[str]]],
        counting: Mapping[str, Mapping[int, list[str]]],
    ) -> None:
        self._counting = counting
        self._networks = networks
        self._interfaces = interfaces
        self._sets: dict[str, str] = {}
        self._chains: list[str] = []
        self._rendered: dict[tuple[str, int], list[str]] = {}

    def add_chain(self, name: str, hook: str, rules: Iterable[str], exempt: Iterable[str] = ()) -> None:
        """Packets that match one of `exempt` skip the chain."""
        expanded: list[str] = []
        for rule in filter(None, rules):
            expanded += self._for_each_family(rule)
        if expanded:
            expanded = [*(f"{each} accept" for each in exempt), *expanded]
            self._chains.append(chain(name, expanded) if hook == NO_HOOK else base_chain(name, hook, expanded))

    def text(self) -> str:
        chains = "".join(self._chains)
        counters = (f"  counter {name} {{ }}\n" for name in dict.fromkeys(_COUNTER.findall(chains)))
        limits = f"size {MAX_RECENT}; flags dynamic, timeout; timeout {RECENT_SECONDS}s;"
        updated = dict.fromkeys(_UPDATED_SET.findall(chains))
        dynamic = (f"  set {name} {{ type ipv{family}_addr; {limits} }}\n" for name, family in updated)
        return "".join([*self._sets.values(), *dynamic, *counters, chains])

    def _for_each_family(self, rule: str) -> Iterator[str]:
        references = _SET_REFERENCE.findall(rule)
        if not references:
            yield rule
            return

        required_sets = [name for _, negated, name in references if not negated]
        limited_to = [each for each in FAMILIES if rule.startswith(only_ipv(each))]
        for family in limited_to or FAMILIES:
            can_match = all(self._elements(name, family) for name in required_sets)
            if can_match:
                yield self._for_family(rule.removeprefix(f"{only_ipv(family)} "), family)

    def _for_family(self, rule: str, family: int) -> str:
        def declare_and_rewrite(found: re.Match[str]) -> str:
            field, negated, name = found.groups("")
            self._declare_set(name, family)
            header = "" if field == "iifname" else f"{FAMILIES[family]} "
            return f"{header}{field} {negated}@{name}{family}"

        return f"{only_ipv(family)} {_SET_REFERENCE.sub(declare_and_rewrite, rule)}"

    def _declare_set(self, name: str, family: int) -> None:
        kind = "ifname" if name in self._interfaces else f"ipv{family}_addr; flags interval"
        if name in self._counting:
            kind += "; counter"
        elements = ", ".join(self._elements(name, family))
        listed = f" elements = {{ {elements} }};" if elements else ""
        self._sets[f"{name}{family}"] = f"  set {name}{family} {{ type {kind};{listed} }}\n"

    def _elements(self, name: str, family: int) -> list[str]:
        if name in self._counting:
            return self._counting[name][family]
        if name in self._interfaces:
            return [f'"{each}"' for each in sorted(self._interfaces[name][family])]
        if (name, family) not in self._rendered:
            self._rendered[name, family] = [str(each) for each in collapsed(self._networks[name], family)]
        return self._rendered[name, family]
