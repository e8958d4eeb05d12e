"""Encodes and decodes rtnetlink messages about addresses, routes and policy routing rules, using pyroute2.

`DIRECT_MARK` is the fwmark on WireGuard's own packets. An `unmarked` rule is `not fwmark DIRECT_MARK`, as in wg-quick.
A rule's unset fields are 0 or empty, or `ANY` where 0 is a valid value. *Foreign* rules are those of other programs.
"""

from ipaddress import IPv4Interface, IPv6Interface, ip_address, ip_interface, ip_network
from socket import AF_INET

from pyroute2.netlink import nlmsg, rtnl
from pyroute2.netlink.rtnl import fibmsg
from pyroute2.netlink.rtnl.ifaddrmsg import IFA_F_NODAD, ifaddrmsg
from pyroute2.netlink.rtnl.rtmsg import rtmsg

from smeg.edges.netlink.route_decoding import FAMILIES
from smeg.model.host_setup.kernel_routing import (
    ANY,
    MAIN_TABLE,
    PROTOCOL,
    ForeignRule,
    KernelRoute,
    Refusal,
    RouteKind,
    RoutingRule,
)
from smeg.model.tunnels.interface import DIRECT_MARK

_KINDS: dict[int, RouteKind] = {rtnl.rt_type["local"]: "local", rtnl.rt_type["unreachable"]: "unreachable"}
_FIB_RULE_INVERT = 2
_OTHER_SELECTORS = ("oifname", "tun_id", "l3mdev", "sport_range")
"""The selectors that `ForeignRule` does not evaluate, besides `tos`."""
_REFUSALS: dict[int, Refusal] = {
    fibmsg.FR_ACT_BLACKHOLE: "blackhole",
    fibmsg.FR_ACT_UNREACHABLE: "unreachable",
    fibmsg.FR_ACT_PROHIBIT: "prohibit",
}
_ALL_BITS = 0xFFFFFFFF


def message(message_class: type[nlmsg], **values: object) -> nlmsg:
    """Build a message. Lower-case keywords are header fields, upper-case ones are attributes (omitted if None)."""
    msg = message_class()
    msg.update({name: value for name, value in values.items() if name.islower()})
    msg["attrs"] = [(name, value) for name, value in values.items() if name.isupper() and value is not None]
    return msg


def address_message(index: int, address: IPv4Interface | IPv6Interface) -> nlmsg:
    # A WireGuard link cannot answer duplicate address detection. Without it, the address is usable at once.
    flags = IFA_F_NODAD if address.version == 6 else 0
    family = FAMILIES[address.version]
    length = address.network.prefixlen
    return message(ifaddrmsg, family=family, prefixlen=length, flags=flags, index=index, IFA_LOCAL=str(address.ip))


def decode_address(address: nlmsg) -> IPv4Interface | IPv6Interface:
    """Prefers IFA_LOCAL, because on a point-to-point link IFA_ADDRESS is the remote address."""
    return ip_interface(f"{address.get('local') or address.get('address')}/{address['prefixlen']}")


def new_route_message(route: KernelRoute) -> nlmsg:
    """Routes outside the main table get scope `universe`, so that the kernel never resolves a gateway through them."""
    unicast_scope = "link" if route.table == MAIN_TABLE else "universe"
    scope = "host" if route.kind == "local" else unicast_scope
    return route_message(route, scope, type=rtnl.rt_type[route.kind])


def route_message(route: KernelRoute, scope: str = "nowhere", **extra_fields: object) -> nlmsg:
    """In a delete request, scope `nowhere` matches any scope. The MTU distinguishes otherwise equal IPv4 routes."""
    return message(
        rtmsg,
        family=FAMILIES[route.prefix.version],
        dst_len=route.prefix.prefixlen,
        proto=PROTOCOL,
        scope=rtnl.rt_scope[scope],
        RTA_DST=str(route.prefix.network_address),
        RTA_TABLE=route.table,
        RTA_OIF=route.index or None,
        RTA_PRIORITY=route.metric,
        RTA_METRICS={"attrs": [("RTAX_MTU", route.mtu)]} if route.mtu else None,
        **extra_fields,
    )


def decode_own_route(route: nlmsg) -> KernelRoute:
    address = route.get("dst", "0.0.0.0" if route["family"] == AF_INET else "::")
    kind = _KINDS.get(route["type"], "unicast")
    return KernelRoute(
        table=route.get("table"),
        prefix=ip_network(f"{address}/{route['dst_len']}"),
        index=0 if kind == "unreachable" else route.get("oif", 0),
        metric=route.get("priority", 0),
        mtu=route.get(("metrics", "mtu"), 0),
        kind=kind,
    )


def rule_message(rule: RoutingRule) -> nlmsg:
    source, _, source_length = rule.source.partition("/")
    destination, _, destination_length = rule.destination.partition("/")
    mark = DIRECT_MARK if rule.unmarked else rule.mark
    return message(
        fibmsg.fibmsg,
        family=FAMILIES[rule.family],
        src_len=int(source_length or 0),
        dst_len=int(destination_length or 0),
        tos=rule.tos,
        action=_action_of(rule),
        flags=_FIB_RULE_INVERT if rule.unmarked else 0,
        FRA_PRIORITY=rule.priority,
        FRA_PROTOCOL=PROTOCOL,
        FRA_TABLE=rule.table or None,
        FRA_GOTO=rule.goto or None,
        FRA_SRC=source or None,
        FRA_DST=destination or None,
        FRA_SUPPRESS_PREFIXLEN=rule.suppress if rule.suppress != ANY else None,
        FRA_FWMARK=mark if mark != ANY else None,
        FRA_FWMASK=_ALL_BITS if mark != ANY else None,
        FRA_IP_PROTO=rule.protocol or None,
        FRA_SPORT_RANGE=_format_range(rule.source_port) if rule.source_port else None,
        FRA_DPORT_RANGE=_format_range(rule.destination_port) if rule.destination_port else None,
        FRA_UID_RANGE=_format_range(rule.user) if rule.user != ANY else None,
        FRA_IIFNAME=rule.iif or None,
    )


def _action_of(rule: RoutingRule) -> int:
    if rule.table:
        return int(fibmsg.FR_ACT_TO_TBL)
    if rule.goto:
        return int(fibmsg.FR_ACT_GOTO)
    if rule.refuses:
        return int(fibmsg.FR_ACT_UNREACHABLE)
    return int(fibmsg.FR_ACT_NOP)


def decode_rule(rule: nlmsg) -> RoutingRule:
    mark = rule.get("fwmark", 0) if rule.get("fwmask") else ANY
    inverted = bool(rule["flags"] & _FIB_RULE_INVERT)
    suppress = rule.get("suppress_prefixlen", _ALL_BITS)
    return RoutingRule(
        priority=rule.get("priority", 0),
        table=rule.get("table") if rule["action"] == fibmsg.FR_ACT_TO_TBL else 0,
        goto=rule.get("goto", 0),
        refuses=rule["action"] == fibmsg.FR_ACT_UNREACHABLE,
        suppress=ANY if suppress == _ALL_BITS else suppress,
        family=4 if rule["family"] == AF_INET else 6,
        source=f"{ip_address(rule.get('src'))}/{rule['src_len']}" if rule["src_len"] else "",
        destination=f"{ip_address(rule.get('dst'))}/{rule['dst_len']}" if rule["dst_len"] else "",
        mark=ANY if inverted else mark,
        unmarked=inverted and mark == DIRECT_MARK,
        protocol=rule.get("ip_proto", 0),
        source_port=_range_start(rule.get("sport_range"), default=0),
        destination_port=_range_start(rule.get("dport_range"), default=0),
        tos=rule["tos"],
        user=_range_start(rule.get("uid_range"), default=ANY),
        iif=rule.get("iifname", ""),
    )


def decode_foreign_rule(rule: nlmsg) -> ForeignRule:
    parsed = decode_rule(rule)
    return ForeignRule(
        priority=parsed.priority,
        table=parsed.table,
        refusal=_REFUSALS.get(rule["action"]),
        suppress=parsed.suppress,
        is_inverted=bool(rule["flags"] & _FIB_RULE_INVERT),
        source=ip_network(parsed.source, strict=False) if parsed.source else None,
        destination=ip_network(parsed.destination, strict=False) if parsed.destination else None,
        mark=rule.get("fwmark", 0),
        mask=rule.get("fwmask", 0),
        protocol=parsed.protocol,
        ports=_parse_range(rule.get("dport_range")),
        users=_parse_range(rule.get("uid_range")),
        has_other_selector=bool(parsed.tos) or any(map(rule.get, _OTHER_SELECTORS)),
        iif=rule.get("iifname", ""),
    )


def _parse_range(numbers: str | None) -> range | None:
    """pyroute2 writes a range as `first:last`, both inclusive."""
    if not numbers:
        return None
    first = _range_start(numbers, default=0)
    last = int(numbers.rpartition(":")[2])
    return range(first, last + 1)


def _format_range(number: int) -> str:
    return f"{number}:{number}"


def _range_start(numbers: str | None, default: int) -> int:
    return int(numbers.partition(":")[0]) if numbers else default
