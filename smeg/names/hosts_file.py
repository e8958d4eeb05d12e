"""Lines for `/etc/hosts` with the names of the members. Every program finds them there, whatever resolver the host has.

    fd51:bb2a:d9a9:429e:a442:f7bf:a0db:ac0c web.home.smeg web # smeg-node
    10.98.17.4 web.home.smeg web # smeg-node

Other programs sort the file, remove its comments, and join or split its lines. So each line is recognised on its own:
by its mark, or by an address in one of this node's meshes together with a name in their zone. Everything else in the
file belongs to others and stays as it is.

Releases 1 and 2 wrote their lines without marks, between the comments `BEGIN` and `END`.
"""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable, Iterator, Mapping
from contextlib import suppress
from io import BytesIO
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address

from smeg.model.ipv4 import is_private

MARK = b"smeg-node"
"""The comment at the end of each line."""
BEGIN = b"# Members of this machine's meshes, kept up to date by smeg-node. Do not change these lines."
END = b"# End of the lines of smeg-node."
_BEGINNINGS = (b"fd", b"10.", b"172.", b"192.168.")
_NEVER = frozenset({"localhost", "ip6-localhost", "ip6-loopback", "broadcasthost"})
Address = IPv4Address | IPv6Address
HostEntry = tuple[str, str, tuple[Address, ...]]
"""A label, the label of its mesh, and the addresses to which it leads."""
MeshZones = Mapping[IPv4Network | IPv6Network, tuple[str, ...]]
"""The networks of each mesh, and the zones of its names, such as `home.smeg`."""
ShortNames = dict[tuple[Address | None, bytes], set[bytes]]
"""The short forms of the full names that lines with the same address and the same comment have."""


def with_names(
    file: bytes,
    names: Iterable[HostEntry],
    resolvable: Container[str],
    hostname: str,
    meshes: MeshZones | None = None,
    zone: str = "smeg",
) -> bytes:
    """The hosts file with lines for exactly these names of members. New lines are added at the end.

    `hostname` is the name of this host. `resolvable` has the short names for which the host's resolver has other
    answers. `meshes` are the meshes in which this node is or was.
    """
    lines = BytesIO(file).readlines()
    others = _of_others(lines, meshes or {})
    taken = {*_NEVER, hostname.partition(".")[0].lower(), *_names(others)}
    missing = {tuple(line.split()): line for line in _lines(names, taken, resolvable, zone)}
    kept = b"".join(
        line if foreign_part != line and missing.pop(tuple(line.split()), b"") else foreign_part
        for line, foreign_part in zip(lines, others, strict=True)
    )
    if missing and kept and not kept.endswith(b"\n"):
        kept += b"\n"
    return kept + b"".join(missing.values())


def without(networks: Collection[IPv4Network | IPv6Network], names: Iterable[HostEntry]) -> list[HostEntry]:
    """The names without their addresses in these networks."""
    if not networks:
        return list(names)
    return [
        (label, mesh, tuple(address for address in addresses if not any(address in network for network in networks)))
        for label, mesh, addresses in names
    ]


def _lines(names: Iterable[HostEntry], taken: set[str], resolvable: Container[str], zone: str) -> Iterator[bytes]:
    for label, mesh, addresses in names:
        short = "" if label in taken or label in resolvable else f" {label}"
        taken.add(label)
        yield from (f"{address} {label}.{mesh}.{zone}{short} # ".encode() + MARK + b"\n" for address in addresses)


def _of_others(lines: list[bytes], meshes: MeshZones) -> list[bytes]:
    """The part of each line that other programs wrote: the whole line, some of its names, or nothing."""
    old = {b" ".join(line.split()): number for number, line in enumerate(lines) if line.startswith(b"#")}
    first, last = old.get(BEGIN, 0), old.get(END, 0)
    # If there are other lines between the comments, any line there may belong to another program.
    block = range(first, last) if all(_is_whole(line.split()) for line in lines[first + 1 : last]) else range(0)
    outside = (line for number, line in enumerate(lines) if number not in block and _begins_like_ours(line))
    short = _short_names(outside, meshes)
    return [_of_line(line, number in block, meshes, short) for number, line in enumerate(lines)]


def _short_names(lines: Iterable[bytes], meshes: MeshZones) -> ShortNames:
    found: ShortNames = {}
    for line in lines:
        text, _, comment = line.partition(b"#")
        address, full = _full_names(text, meshes)
        if full:
            found.setdefault((address, comment.strip()), set()).update(name.partition(b".")[0] for name in full)
    return found


def _of_line(line: bytes, in_block: bool, meshes: MeshZones, short: ShortNames) -> bytes:
    if not line.startswith(b"#") and not _begins_like_ours(line):
        return line
    if b" ".join(line.split()) in (BEGIN, END):
        return b""
    text, sign, comment = line.partition(b"#")
    words = text.split()
    marked = in_block or comment.strip().lower() == MARK
    if marked and _is_whole(words):
        return b""
    address, full = _full_names(text, meshes)
    # Another program may have joined lines with the same address, or given each name a line of its own.
    gone = full | {name.partition(b".")[0] for name in full} | short.get((address, comment.strip()), set())
    left = [word for word in words[1:] if word.lower() not in gone]
    if len(left) == len(words[1:]):
        return line
    remark = b"" if marked else sign + comment.rstrip()
    return b" ".join(filter(None, [*(words[:1] if left else []), *left, remark])) + b"\n" if left or remark else b""


def _full_names(text: bytes, meshes: MeshZones) -> tuple[Address | None, set[bytes]]:
    """The address of a line, and its names that are in the zones of the mesh with this address."""
    words = text.lower().split()
    address = _address(words[0]) if words else None
    zones = next((zones for mesh, zones in meshes.items() if address is not None and address in mesh), ())
    ends = tuple(f".{zone}".encode() for zone in zones)
    return address, {word for word in words if word.endswith(ends)}


def _is_whole(words: list[bytes]) -> bool:
    """Whether these are all the words of a line of ours, in any zone: `fd51::1 web.home.smeg web`."""
    if len(words) not in (2, 3) or _address(words[0]) is None or words[1].count(b".") < 2:
        return False
    return len(words) == 2 or words[2] == words[1].partition(b".")[0]


def _begins_like_ours(line: bytes) -> bool:
    """Whether this may begin with an address in a mesh. Long lists of blocked names do not."""
    return line.lstrip()[:8].lower().startswith(_BEGINNINGS)


def _address(word: bytes) -> Address | None:
    """An address that may be in a mesh; None for anything else."""
    with suppress(ValueError):
        if _begins_like_ours(word):
            found = ip_address(word.decode("latin-1"))
            return found if found.version == 6 or is_private(IPv4Network(found)) else None
    return None


def _names(lines: Iterable[bytes]) -> Iterator[str]:
    """All names in these lines."""
    for line in lines:
        yield from (name.decode("latin-1").lower() for name in line.partition(b"#")[0].split()[1:])
