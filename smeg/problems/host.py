"""Declares the `status` problems of the host's routing, firewalls and nftables tables. Each has a code, a severity, a
meaning and a default hint. `explains` lists the consequences of a problem, which `status` hides while it lasts. Other
keyword arguments are alternative hints, which the reporting code selects by name."""

from smeg.problems import exits, tunnels
from smeg.problems.kind import ProblemKind, Scope, Severity
from smeg.problems.nftables import nft_problem_kind
from smeg.wire.ports import in_words, inviter_ports

_REMOVE_HINT = "remove it with `{command}`, or change the program that has added it"
_EXEMPT_HINT = "exempt these packets with `{command}`, and add that command to whatever sets up the routing rule"

MISROUTED = ProblemKind(
    "misrouted",
    Severity.PROBLEM,
    Scope.MESH,
    "The kernel misroutes packets for members, shared subnets, the exit node or the host itself.",
    _REMOVE_HINT,
    unknown="`{ip} rule` and `{ip} route show table all` show the routing rules and routes of this host",
    local="add it again with `ip -{family} rule add priority 0 lookup local`",
)
MISROUTED_BY_SOURCE = ProblemKind(
    "misrouted-by-source",
    Severity.PROBLEM,
    Scope.MESH,
    "A source-based routing rule misroutes forwarded packets, or packets from the host's mesh addresses.",
    _REMOVE_HINT,
    throw=_EXEMPT_HINT,  # The command adds a route of the type `throw`.
)
REFUSED_BY_SOURCE = ProblemKind(
    "refused-by-source",
    Severity.NOTE,
    Scope.PRIVATE,
    "A routing rule keeps some machines behind the host from the meshes, perhaps intentionally.",
    _REMOVE_HINT,
    throw=_EXEMPT_HINT,
)
TUNNEL_MISROUTED = ProblemKind(
    "tunnel-misrouted",
    Severity.EXPLANATION,
    Scope.MESH,
    "The kernel refuses WireGuard's packets for all endpoints of a peer, or sends them into a mesh.",
    _REMOVE_HINT,
    unknown="`{ip} rule` and `{ip} route show table all` show the routing rules and routes of this host",
    explains=(*tunnels.CONNECTIVITY_SYMPTOMS, exits.EXIT_UNAVAILABLE),
)
NO_DEFAULT_ROUTE = ProblemKind(
    "no-default-route",
    Severity.EXPLANATION,
    Scope.MACHINE,
    "The host has no default route, and none to the checked peers.",
    "connect this host to its network, or restore its default route",
    explains=(*tunnels.CONNECTIVITY_SYMPTOMS, exits.EXIT_UNAVAILABLE),
)
MAIN_RULE_MISSING = ProblemKind(
    "main-rule-missing",
    Severity.PROBLEM,
    Scope.MACHINE,
    "No routing rule leads to the main table, as after `ip rule flush`.",
    "add it again with `{commands}`",
    explains=(*tunnels.CONNECTIVITY_SYMPTOMS, exits.EXIT_UNAVAILABLE, MISROUTED, TUNNEL_MISROUTED),
)
EXIT_DIVERTED = ProblemKind(
    "exit-diverted",
    Severity.PROBLEM,
    Scope.PRIVATE,
    "Another tool, usually a VPN, takes traffic that should go through the exit node.",
    "turn {interface} off, or run `smeg-cli exit off`",
    refused="nothing was changed; turn that VPN off first",
    dns="tell the program behind {interface} not to set the DNS server; `ip rule` shows its routing rules",
    rules="`ip -{family} rule` shows them; if another VPN carries the internet traffic, turn that off",
    explains=(*tunnels.CONNECTIVITY_SYMPTOMS, exits.EXIT_UNAVAILABLE, MISROUTED, TUNNEL_MISROUTED),
)
SHARES_DIVERTED = ProblemKind(
    "shares-diverted",
    Severity.PROBLEM,
    Scope.PRIVATE,
    "Another VPN's routing rule takes the packets for shared subnets, and cannot be overridden.",
    "give that routing rule a fixed priority above 100, or turn {interface} off",
    explains=(MISROUTED,),
)
HOST_NOT_SET_UP = ProblemKind(
    "host-not-set-up",
    Severity.PROBLEM,
    Scope.MESH,
    "The kernel has refused an address, a route or a routing rule.",
    "smeg-node tries again; `dmesg` may have the reason",
    explains=(MISROUTED,),
    pending="see `smeg-cli status`",
)
KILL_SWITCH_INACTIVE = nft_problem_kind(
    "exit-open",
    Severity.PROBLEM,
    Scope.MESH,
    "The kill switch is not in force: internet traffic can bypass the exit node, now or at the next boot.",
)
KILL_SWITCH_NOT_REMOVED = nft_problem_kind(
    "exit-stays",
    Severity.PROBLEM,
    Scope.MESH,
    "The kill switch could not be removed.",
    root="run this as root",
    held="run `smeg-node --clean-up`, which removes the mesh interfaces, and then this command again",
)
NAT_NOT_LOADED = nft_problem_kind(
    "exit-untranslated",
    Severity.PROBLEM,
    Scope.MESH,
    "The NAT table could not be loaded. Subnet routers, exit nodes and the IPv4 traffic of devices need it.",
)
ACL_FAILED_CLOSED = nft_problem_kind(
    "rules-closed",
    Severity.PROBLEM,
    Scope.MESH,
    "The access rules could not be loaded, and the host blocks all members, or all but admins.",
)
ACL_OUTDATED = nft_problem_kind(
    "rules-outdated",
    Severity.PROBLEM,
    Scope.MESH,
    "The access rules could not be loaded, and earlier rules are in force.",
)
NO_FORWARDING = ProblemKind(
    "no-forwarding",
    Severity.PROBLEM,
    Scope.MACHINE,
    "The host has to forward packets, but forwarding is off.",
    "set `forwarding: host` in the configuration, or run `sysctl net.ipv6.conf.all.forwarding=1` (first set "
    "net.ipv6.conf.NAME.accept_ra=2 for the interface that gets its default route from a router)",
    ipv4="run `sysctl net.ipv4.ip_forward=1`; for a container, add `--sysctl net.ipv4.ip_forward=1`",
)
FIREWALL_BLOCKS_MEMBERS = ProblemKind(
    "packet-filter",
    Severity.PROBLEM,
    Scope.MACHINE,
    "The host's firewall blocks packets of members, and the daemon may not or cannot open it.",
    "allow them with `{commands}`",
)
_FIND_CHAIN_HINT = (
    "find its {hook} chain with `nft list ruleset`, `iptables-legacy -S` or `ip6tables-legacy -S` on the host, and "
    "accept these packets for the interfaces smeg-* there"
)
_SUSPECT_CHAINS_HINT = (
    "accept these packets for the interfaces smeg-* in that firewall; of the chains that smeg-node can read, these "
    "have drop rules: {commands}"
)
FORWARDING_DROPPED = ProblemKind(
    "forwarding-dropped",
    Severity.PROBLEM,
    Scope.MESH,
    "Another firewall drops the packets that the host forwards for members.",
    _FIND_CHAIN_HINT,
    suspects=_SUSPECT_CHAINS_HINT,
)
OWN_TRAFFIC_DROPPED = ProblemKind(
    "own-traffic-dropped",
    Severity.PROBLEM,
    Scope.MESH,
    "Another firewall drops the host's packets to the meshes, or the answers.",
    _FIND_CHAIN_HINT,
    suspects=_SUSPECT_CHAINS_HINT,
)
INBOUND_DROPPED = ProblemKind(
    "members-dropped",
    Severity.NOTE,
    Scope.MESH,
    "Another firewall drops connections from members to the host. This may be intended.",
    _FIND_CHAIN_HINT,
    suspects=_SUSPECT_CHAINS_HINT,
)
CONNTRACK_FULL = ProblemKind(
    "conntrack-full",
    Severity.PROBLEM,
    Scope.MACHINE,
    "The kernel's connection tracking table is nearly full. When it is full, new connections are dropped.",
    "run `sysctl net.netfilter.nf_conntrack_buckets={entries} net.netfilter.nf_conntrack_max={entries}` outside any "
    "container; to keep that, put both into /etc/sysctl.d, and nf_conntrack into /etc/modules-load.d",
)
MESH_ADDRESSES_EXPOSED = nft_problem_kind(
    "mesh-addresses-open",
    Severity.NOTE,
    Scope.MACHINE,
    "The nftables table that shields the host's mesh addresses from the LAN is missing.",
)
BRIDGE_TABLE_MISSING = nft_problem_kind(
    "bridged-frames-filtered",
    Severity.NOTE,
    Scope.MACHINE,
    "The nftables table that exempts bridged VMs from the DNS redirects is missing.",
)
TABLES_NOT_OWNED = ProblemKind(
    "tables-not-held",
    Severity.NOTE,
    Scope.MACHINE,
    "A reload of the host's firewall would briefly remove smegmesh's nftables tables.",
    "smeg-node tries again",
    unsupported="tables that survive a reload need Linux 5.12 and libnftables",
)
SLOW_RELAY = nft_problem_kind(
    "slow-relay",
    Severity.NOTE,
    Scope.MESH,
    "The daemon relays packets in userspace, which is slower, because relaying in the kernel has failed.",
    dropped="look for an egress filter that drops forwarded UDP packets, with `sudo nft list ruleset netdev` and "
    "`tc filter show dev INTERFACE egress`, here and on any other relay of these members; smeg-node tries the kernel "
    "again within about an hour",
)
NO_PORT_MAPPING = ProblemKind(
    "no-port-mapping",
    Severity.PROBLEM,
    Scope.MESH,
    "`portMapping` is on, but the router has opened no usable port.",
    f"turn on PCP or UPnP in the router; or forward the ports there (by default {in_words(inviter_ports())}), "
    "set publicEndpoint, and leave portMapping out",
    useless="leave portMapping out",  # The router itself has no public address.
)
