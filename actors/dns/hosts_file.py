"""Merges the names of the members into the contents of `/etc/hosts`, which works with any resolver.

    fd51:bb2a:d9a9:429e:a442:f7bf:a0db:ac0c web.home.smeg web # smeg-node
    10.98.17.4 web.home.smeg web # smeg-node
    10.98.17.4 wiki.example.org # smeg-node

Other tools sort the file, remove its comments, and join or split its lines. So each line is recognised on its own:
by its comment, or because this daemon has written that name with that address, or by an address in one of this node's
meshes together with a name in its zone that the daemon publishes or that has the form `LABEL.MESH.ZONE`. Everything
else in the file is *foreign*, and stays as it is.

Lines between the comments `BEGIN` and `END` are own lines without `OWN_COMMENT`. Releases up to 1.1 leave them behind.
"""

from collections.abc import Collection, Container, Iterable, Mapping
from contextlib import suppress
from io import BytesIO
from ipaddress import IPv4Network, ip_address
from typing import NamedTuple

from smeg.dns.index import may_be_written
from smeg.model.addressing.ipv4 import is_private
from smeg.model.host_setup.kernel_routing import Address, Network

OWN_COMMENT = b"smeg-node"
BEGIN = b"# Members of this machine's meshes, kept up to date by smeg-node. Do not change these lines."
END = b"# End of the lines of smeg-node."
_ADDRESS_PREFIXES = (b"fd", b"10.", b"172.", b"192.168.")
"""Every address in a mesh begins with one of these."""
_RESERVED_NAMES = frozenset({"localhost", "ip6-localhost", "ip6-loopback", "broadcasthost"})
HostEntry = tuple[str, str, tuple[Address, ...]]
"""A label, the label of its mesh, and its addresses."""
FqdnEntry = tuple[str, tuple[Address, ...]]
"""An FQDN that has no single-label form, and its addresses."""
OwnPairs = frozenset[tuple[bytes, bytes]]
"""Pairs of an address and an FQDN that smeg-node has written."""
MeshZones = Mapping[Network, tuple[str, ...]]
"""The networks of each mesh, and the zones of its names, such as `home.smeg`."""
_ShortForms = dict[tuple[Address | None, bytes], set[bytes]]
"""The first labels of the meshes' FQDNs in the file, by the address and the comment of their lines."""


class _OwnNames(NamedTuple):
    """The data that identifies smeg-node's names in a line without its comment."""

    meshes: MeshZones
    published: Container[bytes]
    """The FQDNs that have no single-label form."""
    rewritten: OwnPairs
    """The lines of smeg-node that another tool has changed."""


def with_names(
    file: bytes,
    names: Iterable[HostEntry],
    resolvable: Container[str],
    hostname: str,
    meshes: MeshZones | None = None,
    zone: str = "smeg",
    long_names: Iterable[FqdnEntry] = (),
    written: OwnPairs = frozenset(),
) -> bytes:
    """The hosts file with lines for exactly these names of members. New lines are appended.

    `hostname` is the name of this host. `resolvable` has the single-label names to omit, because the host's resolver
    knows them. If several meshes have a name, the first gets the single-label form. `meshes` are the meshes in which
    this node is or was. `written` is `own_pairs` of the last result. `long_names` are FQDNs without a single-label
    form. They are omitted if a foreign line has them.
    """
    lines = BytesIO(file).readlines()
    long_names = list(long_names)
    own = _OwnNames(meshes or {}, {name.encode() for name, _ in long_names}, rewritten=written - own_pairs(file))
    foreign_parts = _foreign_parts(lines, own)

    taken = {*_RESERVED_NAMES, hostname.partition(".")[0].lower()}
    for line in foreign_parts:
        without_comment = line.partition(b"#")[0]
        for foreign_name in without_comment.split()[1:]:
            taken.add(foreign_name.decode("latin-1").lower())

    wanted = []
    for label, mesh, addresses in names:
        short = "" if label in taken or label in resolvable else f" {label}"
        taken.add(label)
        wanted += [_line(address, f"{label}.{mesh}.{zone}{short}") for address in addresses]
    for name, addresses in long_names:
        if name not in taken:
            wanted += [_line(address, name) for address in addresses]
    return _merge(list(zip(lines, foreign_parts, strict=True)), wanted)


def _merge(parts: list[tuple[bytes, bytes]], wanted: list[bytes]) -> bytes:
    """`parts` has each line with its foreign part, which is kept. `wanted` lines stay in place, or are appended."""
    unplaced = {tuple(line.split()): line for line in wanted}
    # An entirely foreign line has no words here, so that it matches no wanted line.
    own_words = [() if foreign == line else tuple(line.split()) for line, foreign in parts]
    existing = set(own_words)
    # A reverse lookup finds the first line with an address. If that line is new, the other lines have to follow it.
    first_by_address = {words[0]: words for words in reversed(unplaced)}  # Earlier lines overwrite later ones.
    may_stay = {words for words in unplaced if first_by_address[words[0]] in existing}

    kept = bytearray()
    for (line, foreign), words in zip(parts, own_words, strict=True):
        if words in may_stay and words in unplaced:
            kept += line
            del unplaced[words]
        else:
            kept += foreign
    if unplaced and kept and not kept.endswith(b"\n"):
        kept += b"\n"
    return bytes(kept) + b"".join(unplaced.values())


def short_names_in(file: bytes) -> frozenset[str]:
    """The single-label names in the lines that `with_names` wrote."""
    lines = (line.split() for line in file.splitlines() if OWN_COMMENT in line)
    marked = (words for words in lines if words[3:] == [b"#", OWN_COMMENT])
    return frozenset(short.decode("latin-1") for _address, _fqdn, short, _hash, _comment in marked)


def own_pairs(file: bytes) -> OwnPairs:
    """The address and the FQDN of each line that is marked as smeg-node's."""
    lines = (line.partition(b"#") for line in file.splitlines() if OWN_COMMENT in line)
    marked = (text.split() for text, _, comment in lines if comment.strip() == OWN_COMMENT)
    return frozenset((words[0], words[1]) for words in marked if _is_own_format(words))


def removed_from_unmarked_lines(before: bytes, after: bytes) -> list[str]:
    """The names that `with_names` has removed from lines without smeg-node's comment, each as `ADDRESS NAME`."""
    return sorted(pair.decode("latin-1") for pair in _unmarked_pairs(before) - _unmarked_pairs(after))


def _unmarked_pairs(file: bytes) -> set[bytes]:
    lines = (line.partition(b"#") for line in file.splitlines() if _may_have_mesh_address(line))
    unmarked = (text.split() for text, _, comment in lines if comment.strip().lower() != OWN_COMMENT)
    return {address + b" " + name for address, *names in unmarked for name in names}


def writable_addresses(addresses: Iterable[Address], clashing: Collection[Network]) -> tuple[Address, ...]:
    writable = []
    for address in addresses:
        if may_be_written(address) and not any(address in network for network in clashing):
            writable.append(address)
    return tuple(writable)


def writable_entries(networks: Collection[Network], names: Iterable[HostEntry]) -> list[HostEntry]:
    """Keep the private addresses outside `networks`, which clash with the host's own. Drop entries left empty."""
    entries = ((label, mesh, writable_addresses(addresses, networks)) for label, mesh, addresses in names)
    return [(label, mesh, addresses) for label, mesh, addresses in entries if addresses]


def _line(address: Address, names: str) -> bytes:
    return f"{address} {names} # ".encode() + OWN_COMMENT + b"\n"


def _foreign_parts(lines: list[bytes], own: _OwnNames) -> list[bytes]:
    """The part of each line that other tools wrote: the whole line, some of its names, or nothing."""
    block = _legacy_block(lines)
    outside = (line for number, line in enumerate(lines) if number not in block and _may_have_mesh_address(line))
    short = _short_forms(outside, own.meshes)
    return [_foreign_part(line, number in block, own, short) for number, line in enumerate(lines)]


def _legacy_block(lines: list[bytes]) -> range:
    """The numbers of the lines between `BEGIN` and `END`. Empty if a line there has another format than smeg-node's,
    because then any of them may belong to another tool."""
    comments = {b" ".join(line.split()): number for number, line in enumerate(lines) if line.startswith(b"#")}
    first = comments.get(BEGIN, len(lines))
    last = comments.get(END, 0)
    if all(_is_own_format(line.split(), min_dots=2) for line in lines[first + 1 : last]):  # Only `LABEL.MESH.ZONE`.
        return range(first, last)
    return range(0)


def _short_forms(lines: Iterable[bytes], meshes: MeshZones) -> _ShortForms:
    found: _ShortForms = {}
    for line in lines:
        text, _, comment = line.partition(b"#")
        address, fqdns, _ = _names_in_zone(text, meshes)
        if fqdns:
            found.setdefault((address, comment.strip()), set()).update(map(_first_label, fqdns))
    return found


def _foreign_part(line: bytes, in_block: bool, own: _OwnNames, short: _ShortForms) -> bytes:
    """Drop a line that is marked as smeg-node's. From any other, drop only the names that smeg-node has written."""
    if not line.startswith(b"#") and not _may_have_mesh_address(line):
        return line
    if b" ".join(line.split()) in (BEGIN, END):
        return b""

    text, hash_sign, comment = line.partition(b"#")
    words = text.split()
    is_marked_as_own = in_block or comment.strip().lower() == OWN_COMMENT
    if is_marked_as_own and _is_own_format(words):
        return b""

    address, fqdns, subdomains = _names_in_zone(text, own.meshes)
    # Another tool may have joined lines with the same address, or given each name a line of its own.
    own_names = fqdns | set(map(_first_label, fqdns)) | short.get((address, comment.strip()), set())
    own_names |= {name for name in subdomains if is_marked_as_own or name in own.published}
    foreign = []
    for name in words[1:]:
        is_own = name.lower() in own_names or (words[0], name) in own.rewritten
        if not is_own:
            foreign.append(name)
    if foreign == words[1:]:
        return line

    kept = [words[0], *foreign] if foreign else []
    if hash_sign and not is_marked_as_own:
        kept.append(hash_sign + comment.rstrip())
    return b" ".join(kept) + b"\n" if kept else b""


def _names_in_zone(text: bytes, meshes: MeshZones) -> tuple[Address | None, set[bytes], set[bytes]]:
    """The address of a line, and its names in the zones of the mesh with this address: first those of the form
    `LABEL.MESH.ZONE`, then those with more labels."""
    words = text.lower().split()
    address = _parse_mesh_address(words[0]) if words else None
    zones = next((zones for mesh, zones in meshes.items() if address is not None and address in mesh), ())
    suffixes = tuple(f".{zone}".encode() for zone in zones)
    names = {word for word in words if word.endswith(suffixes)}
    with_one_label = {name for name in names if name.removeprefix(_first_label(name)) in suffixes}
    return address, with_one_label, names - with_one_label


def _is_own_format(words: list[bytes], min_dots: int = 1) -> bool:
    """Whether these words are a complete line as smeg-node writes it, in any zone: `fd51::1 web.home.smeg web`."""
    if len(words) < 2:
        return False
    address, fqdn, *aliases = words
    has_own_names = fqdn.count(b".") >= min_dots and aliases in ([], [_first_label(fqdn)])
    return has_own_names and _parse_mesh_address(address) is not None


def _first_label(name: bytes) -> bytes:
    return name.partition(b".")[0]


def _may_have_mesh_address(line: bytes) -> bool:
    """A quick test that skips the long lists of blocked names which some hosts files have."""
    return line.lstrip()[:8].lower().startswith(_ADDRESS_PREFIXES)


def _parse_mesh_address(word: bytes) -> Address | None:
    """An address that may be in a mesh; None for anything else."""
    with suppress(ValueError):
        if _may_have_mesh_address(word):
            found = ip_address(word.decode("latin-1"))
            return found if found.version == 6 or is_private(IPv4Network(found)) else None
    return None
