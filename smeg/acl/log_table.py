"""Generates the nftables table that records who connects from a mesh, and interprets its sets. It filters nothing.

A row is a connection's original source, destination, protocol and port. Its first packet updates `tried` before all
filters. Every packet from the source updates `passed` after all filters, so a connection that stays open for weeks
stays listed. An attempt has failed if its row in `tried` is the newer one. Ages come from the rows' timeouts.

| Set, for each of the two points and IP versions | Contents |
|---|---|
| `tried4` | the rows for the destinations that this host protects, and for its devices' IPv4 into the mesh |
| `tried_beyond4` | the sources of all other packets, such as an exit node's users; never their destinations |
| `tried_budget4` | a token bucket for each source's new rows, so that a port scan hides nobody else |
| `tried_lost4` | the sources that have lost a row to their budget, or to a full set |
"""

import struct
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import cache
from ipaddress import ip_address
from itertools import product

from smeg.acl.entities import Entity, Kind
from smeg.documents.addresses import overlay_prefix
from smeg.model.host_setup.connection_log import Attempt, ConnectionLog, Outcome
from smeg.model.host_setup.kernel_routing import Address
from smeg.model.host_setup.nft_text import FAMILIES, MESHES, REQUEST, base_chain, chain, collapsed
from smeg.model.tunnels.interface import EXIT_MARK
from smeg.wire.own_pings import ECHO_ID

TABLE_PREFIX = "smeg-connections-"
"""Longer than any interface name, so it cannot collide with the access rule tables."""
KEPT_SECONDS = 7 * 86400
MAX_ROWS = 16_384
MAX_SOURCES = 4096
FIRST_ROWS, ROWS_PER_HOUR = 64, 10
_PRIORITIES = {"tried": -(2**31) + 2, "passed": 2**31 - 2}
"""Only conntrack's confirmation comes later than `passed`."""
_TCP = 6
_ROW_KEYS = {4: struct.Struct(">4s4sB3xH2x"), 6: struct.Struct(">16s16sB3xH2x")}
"""By IP version. The kernel pads each part of a key to four bytes."""
Ages = Mapping[tuple[str | int, ...], int]
"""The seconds since each element of a set was updated, by the parts of its key."""


def log_table_name(mesh: str) -> str:
    """Ends in the mesh's /64, which outlasts a key rotation, and tells whether an interface still needs the table."""
    return log_table_for(overlay_prefix(mesh).network_address)


def log_table_for(mesh_address: Address) -> str:
    return TABLE_PREFIX + mesh_address.packed[:8].hex()


def log_sets() -> str:
    lines = [f"set began {{ type inet_proto; flags timeout; elements = {{ 0 timeout {KEPT_SECONDS}s }}; }}"]
    dynamic = "flags dynamic, timeout; gc-interval 10m;"
    for point, version in product(_PRIORITIES, FAMILIES):
        address = f"ipv{version}_addr"
        row = f"type {address} . {address} . inet_proto . inet_service; size {MAX_ROWS}; {dynamic}"
        source = f"type {address}; size {MAX_SOURCES}; {dynamic}"
        lines += [
            f"set {point}{version} {{ {row} timeout {KEPT_SECONDS}s; }}",
            f"set {point}_beyond{version} {{ {source} timeout {KEPT_SECONDS}s; }}",
            f"set {point}_budget{version} {{ {source} timeout 7h; }}",  # By then the bucket is full again.
            f"set {point}_lost{version} {{ {source} timeout {KEPT_SECONDS}s; }}",
        ]
    return "".join(f"  {line}\n" for line in lines)


def log_chains(interfaces: Collection[str], protected: Collection[Entity], gossip_port: int) -> str:
    """`protected` are the members, devices and subnets for which this host enforces the access rules."""
    ifnames = "{ " + ", ".join(f'"{each}"' for each in interfaces if each) + " }"
    hosts = [each for each in protected if each.kind is not Kind.NETWORK]
    subnets = [each for each in protected if each.kind is Kind.NETWORK]
    devices = [each for each in protected if each.kind is Kind.DEVICE]
    into_mesh = f"oifname {ifnames} meta mark != {EXIT_MARK:#x}"
    chains = []
    for point, priority in _PRIORITIES.items():
        # One-way UDP stays in `ct state new`, but only its first packet is unconfirmed.
        first_only = "ct status & confirmed == 0 " if point == "tried" else ""
        # `ct state related` would be the ICMP errors about a connection.
        request = f"{first_only}{REQUEST} ct state new,established"
        arriving = f"iifname {ifnames} {request}"
        from_lan = [f"{each} {request}" for each in _from_subnets_to_router(protected)]
        beyond = [rule for version in FAMILIES for rule in _beyond_rules(point, version)]
        local = [
            "meta l4proto != { 6, 17 } accept",
            f"tcp dport {gossip_port} accept" if gossip_port else "",
            *_dispatch(point, protected),
        ]
        forwarded = [
            *_dispatch(point, hosts),
            f"icmpv6 id {ECHO_ID} accept",
            *(f"{into_mesh} {rule}" for rule in _from_devices(point, devices)),
            f"{into_mesh} accept",  # Its destination records it.
            # A shared subnet may cover addresses that are routed into a mesh.
            *(f"oifname != {MESHES} {rule}" for rule in _dispatch(point, subnets)),
        ]
        chains += [chain(f"{point}_row{version}", _row_rules(point, version)) for version in FAMILIES]
        for hook, entries, rules in (("input", [arriving, *from_lan], local), ("forward", [arriving], forwarded)):
            name = f"{point}_{hook}"
            chains.append(chain(name, [*rules, *beyond]))
            hooked = f"filter hook {hook} priority {priority}"
            chains.append(base_chain(f"{name}_hook", hooked, [f"{each} goto {name}" for each in entries]))
    return "".join(chains)


def _dispatch(point: str, entities: Collection[Entity]) -> Iterator[str]:
    for version, ip in FAMILIES.items():
        if found := collapsed((network for each in entities for network in each.networks), version):
            yield f"ct original {ip} daddr {{ {', '.join(map(str, found))} }} goto {point}_row{version}"


def _from_subnets_to_router(protected: Collection[Entity]) -> Iterator[str]:
    """The rules also apply from a shared subnet to its router's mesh address, although that enters no tunnel."""
    own = [network for each in protected if each.kind is Kind.MEMBER for network in each.networks]
    shared = [network for each in protected if each.kind is Kind.NETWORK for network in each.networks]
    for version, ip in FAMILIES.items():
        sources, addresses = (", ".join(map(str, collapsed(each, version))) for each in (shared, own))
        if sources and addresses:
            yield f'iifname != {MESHES} iifname != "lo" {ip} saddr {{ {sources} }} {ip} daddr {{ {addresses} }}'


def _from_devices(point: str, devices: Collection[Entity]) -> Iterator[str]:
    """A peer filters the IPv4 packets of its devices (`senders.py`), so no destination sees those that it refuses."""
    if found := collapsed((network for each in devices for network in each.networks), 4):
        yield f"ct original ip saddr {{ {', '.join(map(str, found))} }} goto {point}_row4"


def _row_rules(point: str, version: int) -> list[str]:
    """An `update` ends its rule if the set is full, or the bucket is empty."""
    ip = FAMILIES[version]
    source = f"ct original {ip} saddr"
    key = f"{source} . ct original {ip} daddr . meta l4proto . ct original proto-dst"
    has_ports = "meta l4proto { 6, 17 }"
    refresh = f"update @{point}{version} {{ {key} }} accept"
    bucket = f"limit rate {ROWS_PER_HOUR}/hour burst {FIRST_ROWS} packets"
    return [
        f"{has_ports} {key} @{point}{version} {refresh}",
        f"{has_ports} update @{point}_budget{version} {{ {source} {bucket} }} {refresh}",
        f"{has_ports} update @{point}_lost{version} {{ {source} }}",
    ]


def _beyond_rules(point: str, version: int) -> list[str]:
    source = f"ct original {FAMILIES[version]} saddr"
    return [f"update @{point}_{kind}{version} {{ {source} }} accept" for kind in ("beyond", "lost")]


def ages_by_set(expiries: Callable[[str], Mapping[bytes, int]]) -> dict[str, Ages]:
    """`expiries` reads a set: the seconds that each element has left, by its key in the kernel's format."""

    def ages(name: str) -> Iterator[tuple[bytes, int]]:
        return ((key, max(0, KEPT_SECONDS - left)) for key, left in expiries(name).items())

    @cache
    def text(address: bytes) -> str:
        return str(ip_address(address))

    sets: dict[str, Ages] = {"began": {tuple(key): age for key, age in ages("began")}}
    # `tried` comes first, so an attempt that succeeds during a listing is not missing in `passed`.
    for point, version in product(_PRIORITIES, FAMILIES):
        rows: dict[tuple[str | int, ...], int] = {}
        for key, age in ages(f"{point}{version}"):
            source, destination, protocol, port = _ROW_KEYS[version].unpack(key)
            rows[text(source), text(destination), protocol, port] = age
        sets[f"{point}{version}"] = rows
        for name in (f"{point}_beyond{version}", f"{point}_lost{version}"):
            sets[name] = {(text(source),): age for source, age in ages(name)}
    return sets


def interpret(sets: Mapping[str, Ages], tolerance: float) -> ConnectionLog:
    """`tolerance`: the seconds by which the ages of one packet's two rows can differ."""
    attempts: list[Attempt] = []
    incomplete: set[str] = set()
    for version in FAMILIES:
        tried, passed = ({**sets[f"{point}{version}"], **sets[f"{point}_beyond{version}"]} for point in _PRIORITIES)
        lost = sets[f"passed_lost{version}"]
        incomplete.update(str(source) for (source,) in (*lost, *sets[f"tried_lost{version}"]))
        attempts += [_attempt(key, "passed", age) for key, age in passed.items()]
        for key, age in tried.items():
            if key not in passed:
                may_be_lost = key[:1] in lost or len(lost) >= MAX_SOURCES
                attempts.append(_attempt(key, "unknown" if may_be_lost else "failed", age))
            elif age + tolerance < passed[key]:
                attempts.append(_attempt(key, "failed", age))
    covers = min(sets["began"].values(), default=KEPT_SECONDS)
    return ConnectionLog(tuple(sorted(attempts)), covers, tuple(sorted(incomplete)))


def _attempt(key: tuple[str | int, ...], outcome: Outcome, age: int) -> Attempt:
    if len(key) == 1:
        return Attempt(str(key[0]), "", "", 0, outcome, age)
    source, destination, protocol, port = key
    return Attempt(str(source), str(destination), "tcp" if protocol == _TCP else "udp", int(port), outcome, age)
