"""Parses and compares domain names. The canonical form is lower case without a trailing dot: `nas.office.lan`."""

from collections.abc import Container, Iterable, Iterator

from smeg.util.dns_labels import label, label_or_text
from smeg.util.notation import short_repr, single_spaced

MAX_LENGTH = 253
MAX_DOMAINS = 100
"""The most split DNS domains that a mesh may use or a host may accept. systemd-resolved takes about 250 for a link."""
PRIVATE_TOP_LEVEL = ("corp", "example", "home", "internal", "intranet", "lan", "localdomain", "private", "test")
"""Top-level domains that private networks use, and that the internet does not have."""
DEFAULT_ZONE = "smeg"


def domain(text: str) -> str:
    """Convert user input to the canonical form. Raises `ValueError`, which says what is wrong."""
    plain = single_spaced(text).removesuffix(".")
    if not plain:
        raise ValueError("is the root, which contains every name")
    try:
        found = ".".join(map(label, plain.split(".")))
    except ValueError:
        raise ValueError(f"is {short_repr(text)}, which is not a DNS name") from None
    if len(found) > MAX_LENGTH:
        raise ValueError(f"has more than {MAX_LENGTH} characters")
    return found


def external_domain(text: str) -> str:
    """Like `domain`, for a split DNS domain outside the mesh zone. Rejects special-use names."""
    found = domain(text)
    last = found.rpartition(".")[2]
    if last.isdigit():
        raise ValueError(f"is {short_repr(text)}, which looks like an address")
    if last == DEFAULT_ZONE:
        raise ValueError(f"is {short_repr(text)}, but .{DEFAULT_ZONE} is reserved for the zones of meshes")
    is_reserved_arpa = last == "arpa" and not is_within(found, "home.arpa")  # RFC 8375 gives that to home networks.
    if found == "local" or last == "localhost" or is_reserved_arpa:
        raise ValueError(f"is {short_repr(text)}, which is reserved for a special use")
    return found


def is_within(name: str, parent: str) -> bool:
    return name == parent or name.endswith(f".{parent}")


def without_zone(text: str, zones: Iterable[str]) -> str:
    """`web` for a typed `Web.home.smeg.`, if `home.smeg` is among the zones. Any other text stays as it is."""
    labels = text.lower().removesuffix(".").split(".")
    name = ".".join(map(label_or_text, labels))
    for zone in zones:
        if name.endswith(f".{zone}"):
            return name.removesuffix(f".{zone}")
    return text


def with_parents(name: str) -> Iterator[str]:
    """Yield the name and its ancestors: `nas.office.lan`, `office.lan`, and `lan`."""
    while name:
        yield name
        name = name.partition(".")[2]


def closest(name: str, domains: Container[str]) -> str | None:
    """The longest of `domains` that contains `name` (longest-suffix match)."""
    return next((each for each in with_parents(name) if each in domains), None)


def outermost(domains: Iterable[str]) -> list[str]:
    """The domains that are not below any of the others, in alphabetical order."""
    found = set(domains)
    return sorted(each for each in found if closest(each.partition(".")[2], found) is None)
