"""Models Linux routes and policy routing rules, own and foreign, and defines smegmesh's tables and metrics.

`DIRECT_MARK` is the fwmark on WireGuard's own packets, which must bypass the tunnels.
"""

from ipaddress import IPv4Address, IPv6Address
from typing import Literal

from msgspec import Struct

from smeg.model.tunnels.interface import DIRECT_MARK
from smeg.util.prefixes import Network as Network

Address = IPv4Address | IPv6Address
RouteKind = Literal["unicast", "local", "unreachable"]
Refusal = Literal["blackhole", "unreachable", "prohibit"]

PROTOCOL = 0x53
"""The protocol number that marks smegmesh's own routes and routing rules (`proto` in `ip route` and `ip rule`)."""
GOSSIP_DSCP = 3
"""The code point (DSCP, RFC 2474) in the packets of gossip connections. ZeroMQ cannot set a firewall mark, so packet
filters of this host recognise the connections by it. It is in the pool for local use, and requests no priority."""
MAIN_TABLE = 254
LOCAL_TABLE = 255
UNMARKED_TABLE = DIRECT_MARK
"""The table for packets without `DIRECT_MARK`: routes to shared subnets and exit nodes. All meshes share it, so that
the longest prefix among all their routes wins."""
OVERLAY_TABLE = DIRECT_MARK + (1 << 24)
"""The routes into the meshes themselves, while they must not be in the main table."""
METRIC = 512
"""The metric of smegmesh's routes: after directly connected networks (256), before router advertisements (1024)."""
MTU_METRIC = METRIC - 1
"""The metric of the routes that override others only to set a path MTU."""
SINK_INTERFACE = "smeg_dead_end"
"""A dummy interface that holds a default route of last resort. Its name lacks the prefix of mesh interfaces."""
SINK_METRIC = 4_100_000_000
"""The metric of that default route, so that any route to an exit node is preferred."""
FLOATING_METRIC = SINK_METRIC + 1
"""The metric of the routes that keep a subnet inside its mesh while it has no router."""
INTERFACE_RULES = range(21245, 21254)
"""The priorities of the IPv6 rules that lead to the routes of the mesh interfaces."""
ANY = -1
"""An unset selector."""
TCP = 6
UDP = 17


class KernelRoute(Struct, frozen=True):
    """A route with smegmesh's protocol number."""

    table: int
    prefix: Network
    index: int
    """The index of its link; 0 for an unreachable one."""
    metric: int
    mtu: int = 0
    """In bytes; 0 for that of the link."""
    kind: RouteKind = "unicast"


class RoutingRule(Struct, frozen=True, order=True):
    """One of smegmesh's own rules. Without `table`, `goto` or `refuses` it is a nop, used as a jump target."""

    priority: int
    table: int = 0
    goto: int = 0
    """The priority of the rule to continue with."""
    refuses: bool = False
    """Whether the action is `unreachable`."""
    suppress: int = ANY
    """`suppress_prefixlength`: ignore routes whose prefix is not longer than this."""
    family: int = 6

    # The packets to which the rule applies.
    source: str = ""
    destination: str = ""
    mark: int = ANY
    unmarked: bool = False
    """All packets but those with `DIRECT_MARK`."""
    protocol: int = 0
    source_port: int = 0
    destination_port: int = 0
    tos: int = 0
    """The traffic class."""
    user: int = ANY
    """The uid of the sending process."""
    iif: str = ""
    """The interface by which packets have to arrive. The packets of this host arrive by `lo`."""

    @property
    def does_nothing(self) -> bool:
        return not (self.table or self.goto or self.refuses)


TO_OVERLAY_TABLE = RoutingRule(21247, OVERLAY_TABLE, unmarked=True)


class ListedRoute(Struct, frozen=True):
    """One next hop of a route that the kernel lists, own or foreign."""

    prefix: Network
    interface: str = ""
    table: int = MAIN_TABLE
    kind: Literal["unicast", "local", "throw"] | Refusal = "unicast"
    gateway: Address | None = None
    metric: int = 0
    is_own: bool = False
    """Whether it has smegmesh's protocol number."""

    @property
    def is_default_like(self) -> bool:
        """Whether it is a default route, or one of the few parts into which VPNs divide a default route."""
        return self.prefix.prefixlen <= 3


class Packet(Struct, frozen=True):
    """A UDP packet, as far as routing looks at it."""

    destination: Address
    port: int
    mark: int = 0
    source: Address | None = None
    iif: str = ""
    """The interface by which a forwarded packet arrives. Empty for a packet of this host."""


class RouteLookup(Struct, frozen=True):
    """The result of `ip route get`. A packet without a route is `unreachable`."""

    kind: Literal["unicast", "local"] | Refusal
    interface: str = ""
    table: int = 0
    gateway: Address | None = None
    source: Address | None = None


class ForeignRule(Struct, frozen=True):
    """A policy routing rule of the kernel or of other software, which looks up `table` or has the action `refusal`."""

    priority: int
    table: int = 0
    refusal: Refusal | None = None
    suppress: int = ANY
    is_inverted: bool = False
    source: Network | None = None
    destination: Network | None = None
    mark: int = 0
    mask: int = 0
    protocol: int = 0
    ports: range | None = None
    """The destination ports."""
    users: range | None = None
    """`uidrange`."""
    has_other_selector: bool = False
    """Whether it selects on something that `Packet` lacks, such as a source port."""
    iif: str = ""
    """The interface by which packets have to arrive. The packets of this host arrive by `lo`."""

    def matches(self, packet: Packet, user: int) -> bool:
        """Whether the rule applies to this UDP packet of the user with the id `user`."""
        return self._selectors_match(packet, user) != self.is_inverted

    def _selectors_match(self, packet: Packet, user: int) -> bool:
        if self.has_other_selector:
            return False
        if self.iif and self.iif != (packet.iif or "lo"):
            return False
        if self.source is not None and (packet.source is None or packet.source not in self.source):
            return False
        if self.destination is not None and packet.destination not in self.destination:
            return False
        if packet.mark & self.mask != self.mark & self.mask:
            return False
        if self.protocol not in (0, UDP):
            return False
        if self.ports is not None and packet.port not in self.ports:
            return False
        return self.users is None or user in self.users

    @property
    def is_catch_all(self) -> bool:
        """Whether it sends all unmarked packets of this host to a table, and accepts a default route from there."""
        skips_own_packets = self.has_other_selector or self.iif not in ("", "lo")
        is_selective = any((skips_own_packets, self.source, self.destination, self.protocol, self.ports, self.users))
        matches_unmarked = bool(self.mark) == self.is_inverted  # Either `not fwmark N`, or no mark at all.
        return bool(self.table) and not is_selective and matches_unmarked and self.suppress == ANY


class FullTunnelRule(Struct, frozen=True):
    """A foreign rule that sends all traffic to a table with a default route, as a full-tunnel VPN does."""

    priority: int
    table: int
    interface: str
    is_tunnel: bool


class ForeignRuleSummary(Struct, frozen=True):
    """The foreign policy routing rules of one IP family, and what follows from them."""

    local_priority: int = 0
    """The priority of the rule for the `local` table."""
    has_main_rule: bool = True
    diversion: FullTunnelRule | None = None
    """The first full-tunnel rule that packets reach. One for the main table counts only ahead of smegmesh's rules."""
    listed: tuple[ForeignRule, ...] = ()
    """In the order in which the kernel applies them."""


def own_table(index: int) -> int:
    """The number of the table for packets from the own addresses of the interface with this index."""
    return DIRECT_MARK + index % (1 << 24)


def own_packets_to(network: Network, priority: int, goto: int) -> RoutingRule:
    """A jump for the packets that this host itself sends to `network`."""
    destination = str(network) if network.prefixlen else ""  # The kernel lists a rule for /0 without a destination.
    return RoutingRule(priority, goto=goto, destination=destination, iif="lo")


def order_of_adding(rule: RoutingRule) -> tuple[bool, RoutingRule]:
    """The sort key for adding rules; they are removed in reverse. In this order a half-installed set never captures
    foreign packets. Jump targets come first, because a `goto` to a missing rule has no effect."""
    return not rule.does_nothing, rule
