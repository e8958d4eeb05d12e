"""Builds the accept rules that let mesh traffic through the chain of another firewall, and their commands.

An `Opening` describes the traffic to allow on one mesh interface, for one IP version. Existing rules are only
searched as text (nft's JSON, or a line of iptables-save), because parsing would take the grammar of every extension.
"""

import re
import shlex
from collections.abc import Collection, Iterator
from ipaddress import IPv4Network, IPv6Network

from msgspec import Struct

from smeg.edges.firewalls.firewall_chains import FilterChain, FilterRule, destination_ports
from smeg.edges.system.interfaces import MESH_PREFIX
from smeg.model.host_setup.firewall_openings import FOR_CONTAINERS, Opening
from smeg.util.replacing import replace

COMMENT_PREFIX = "smegmesh "
"""Begins the comment of each rule that smegmesh adds. The interface and a unique description follow."""
_ACCEPTS = re.compile(r'"accept"|-j ACCEPT')
_NAMES_INTERFACE = re.compile(r'"iif(name)?"| -i ')
_NEGATED_MATCH = re.compile(r'"!=","left":[^}]*"(iif|iifname|dport)"| ! (-i|--dport) ')


class AcceptRule(Struct, frozen=True):
    comment: str
    in_interface: str = ""
    out_interface: str = ""
    """Both interface names may end with the wildcard `*`."""
    source: IPv4Network | IPv6Network | None = None
    established: bool = False
    """Whether the rule accepts only packets of established connections."""
    redirected_to: tuple[str, int] | None = None
    """A protocol and a port of this host. The rule accepts only packets that were redirected there."""
    family: int | None = None
    """The IP version to which the rule is limited in a dual-stack chain."""

    def nftables(self) -> str:
        words: list[str] = []
        if self.family:
            words.append(f"meta nfproto ipv{self.family}")
        if self.in_interface:
            words.append(f'iifname "{self.in_interface}"')
        if self.out_interface:
            words.append(f'oifname "{self.out_interface}"')
        if self.source:
            header = "ip" if self.source.version == 4 else "ip6"
            words.append(f"{header} saddr {self.source}")
        if self.established:
            words.append("ct state established,related")
        if self.redirected_to:
            protocol, port = self.redirected_to
            words.append(f"{protocol} dport {port} ct status dnat")

        words.append("accept")
        if self.comment:
            words.append(f'comment "{self.comment}"')
        return " ".join(words)

    def iptables(self) -> list[str]:
        words: list[str] = []
        if self.in_interface:
            words += ["-i", _iptables_wildcard(self.in_interface)]
        if self.out_interface:
            words += ["-o", _iptables_wildcard(self.out_interface)]
        if self.source:
            words += ["-s", str(self.source)]
        if self.established:
            words += ["-m", "conntrack", "--ctstate", "ESTABLISHED,RELATED"]
        if self.redirected_to:
            protocol, port = self.redirected_to
            words += ["-p", protocol, "--dport", str(port), "-m", "conntrack", "--ctstate", "DNAT"]
        if self.comment:
            words += ["-m", "comment", "--comment", self.comment]
        return [*words, "-j", "ACCEPT"]

    def ufw(self) -> str:
        """The command for ufw. Empty for established connections, which ufw accepts anyway."""
        if self.redirected_to:
            protocol, port = self.redirected_to
            interface = f" on {self.in_interface}" if self.in_interface else ""
            return f"ufw allow in{interface} to any port {port} proto {protocol}"
        if self.established:
            return ""

        words = ["ufw route allow"]
        if self.in_interface:
            words.append(f"in on {_iptables_wildcard(self.in_interface)}")
        if self.out_interface:
            words.append(f"out on {_iptables_wildcard(self.out_interface)}")
        if self.source:
            words.append(f"from {self.source}")
        return " ".join(words)


def _iptables_wildcard(interface: str) -> str:
    return interface.replace("*", "+")


class RuleChange(Struct, frozen=True):
    program: str
    action: str
    chain: str
    words: list[str]

    @property
    def command(self) -> list[str]:
        if self.program == "nft":
            return ["nft", " ".join([self.action, "rule", self.chain, *self.words])]
        return [self.program, "-w", "4", self.action, self.chain, *self.words]  # Wait up to 4 s for the lock.


def needed_rules(chain: FilterChain, opening: Opening) -> list[AcceptRule]:
    """Empty if the chain accepts by default, or its owner (a user or firewall manager) has rules for this traffic."""
    if opening.family not in chain.families or not chain.drops_by_default:
        return []

    if chain.hook == "input":
        rules = [rule for rule in _input_rules(opening) if not _owner_accepts(chain, rule)]
    else:
        owner_has_rules = any(_mentions_interface(text, opening.interface) for text in _owners_rules(chain))
        rules = [] if owner_has_rules else list(_forward_rules(chain, opening))

    is_dual_stack = len(chain.families) > 1
    if is_dual_stack:
        return [replace(rule, family=opening.family) for rule in rules]
    return rules


def added_rules(chain: FilterChain) -> list[FilterRule]:
    """The rules that any release of smegmesh has put into a chain."""
    return [rule for rule in chain.rules if rule.comment.startswith(COMMENT_PREFIX)]


def interface_of(rule: FilterRule) -> str:
    return rule.comment.removeprefix(COMMENT_PREFIX).partition(" ")[0]


def insertions(chain: FilterChain, rules: Collection[AcceptRule]) -> list[RuleChange]:
    """The changes that insert these rules. If any rule uses conntrack and the chain belongs to iptables, all are
    inserted with iptables (`writable_view`), because iptables cannot read such a rule that nft has added."""
    is_stateful = any(rule.established or rule.redirected_to for rule in rules)
    target = chain.writable_view if is_stateful else chain
    return [_insertion(target, rule) for rule in rules]


def _insertion(chain: FilterChain, rule: AcceptRule) -> RuleChange:
    if chain.program == "nft":
        return RuleChange("nft", "insert", chain.name, [rule.nftables()])
    return RuleChange(chain.program, "-I", chain.name, rule.iptables())


def deletion(chain: FilterChain, rule: FilterRule) -> RuleChange:
    if chain.program == "nft":
        return RuleChange("nft", "delete", chain.name, [f"handle {rule.handle}"])
    _, name, *words = shlex.split(rule.text)
    return RuleChange(chain.program, "-D", name, words)


def command_for_user(chain: FilterChain, rule: AcceptRule) -> str:
    """The command with which the owner adds a rule; empty if none is needed.

    The rule covers both families, because smegmesh adds none for either once the owner's rules name the interface."""
    if chain.manager == "ufw":
        return rule.ufw()
    owners_rule = replace(rule, comment="", family=None)
    return shlex.join(_insertion(chain.writable_view, owners_rule).command)


def _comment_prefix(opening: Opening) -> str:
    return f"{COMMENT_PREFIX}{opening.interface} IPv{opening.family}"


def _forward_rules(chain: FilterChain, opening: Opening) -> Iterator[AcceptRule]:
    name = _comment_prefix(opening)
    interface = opening.interface
    if opening.between_members:
        yield AcceptRule(f"{name} to members", in_interface=interface, out_interface=f"{MESH_PREFIX}*")
        yield AcceptRule(f"{name} from members", in_interface=f"{MESH_PREFIX}*", out_interface=interface)
    if opening.beyond:  # From members to networks outside the meshes, and the replies.
        yield AcceptRule(f"{name} out", in_interface=interface)
        is_iptables_chain_seen_by_nft = chain.writable_view != chain
        # Avoid conntrack there if possible: smegmesh's own table drops all but replies from the `untracked` networks.
        if is_iptables_chain_seen_by_nft and opening.untracked:
            for network in opening.untracked:
                yield AcceptRule(f"{name} answers of {network}", out_interface=interface, source=network)
        else:
            yield AcceptRule(f"{name} answers", out_interface=interface, established=True)
    for network in opening.behind:  # Shared subnets, whose hosts may connect into the mesh.
        if network.prefixlen > 0:  # A default route would let any host in.
            yield AcceptRule(f"{name} from {network}", out_interface=interface, source=network)


def _input_rules(opening: Opening) -> Iterator[AcceptRule]:
    """Accept redirected DNS queries. The rules for containers name no interface, as their bridges come and go."""
    interface = "" if opening == FOR_CONTAINERS else opening.interface
    if port := opening.dns_port:
        for protocol in ("udp", "tcp"):
            comment = f"{_comment_prefix(opening)} DNS {protocol} {port}"
            yield AcceptRule(comment, interface, redirected_to=(protocol, port))


def _owners_rules(chain: FilterChain) -> list[str]:
    added = {rule.text for rule in added_rules(chain)}
    return [text for text in chain.reachable_rules if text not in added]


def _mentions_interface(text: str, interface: str) -> bool:
    in_nft = (f'"{interface}"', f'"{MESH_PREFIX}*"')
    in_iptables = (f" {interface} ", f" {MESH_PREFIX}+ ")
    return any(spelling in text for spelling in (*in_nft, *in_iptables))


def _owner_accepts(chain: FilterChain, rule: AcceptRule) -> bool:
    """Whether the owner's rules accept the redirected DNS queries, by their port or by their whole interface.

    Other rules for the interface, such as one for ssh, say nothing about DNS."""
    assert rule.redirected_to is not None
    protocol, port = rule.redirected_to
    accepting = [text for text in _owners_rules(chain) if _ACCEPTS.search(text) and not _NEGATED_MATCH.search(text)]
    if not rule.in_interface:
        return any(_matches_port(text, protocol, port) and not _NAMES_INTERFACE.search(text) for text in accepting)
    for_interface = (text for text in accepting if _mentions_interface(text, rule.in_interface))
    return any(_has_single_match(text) or _matches_port(text, protocol, port) for text in for_interface)


def _matches_port(text: str, protocol: str, port: int) -> bool:
    """Whether a rule names this very port. A wider range shows no decision about it."""
    return range(port, port + 1) in destination_ports(text, protocol)


def _has_single_match(text: str) -> bool:
    """Whether an nft rule has just one condition, or an iptables rule just its input interface."""
    return text.count('"match":') == 1 or bool(re.fullmatch(r"-A \S+ -i \S+ -j ACCEPT", text))
