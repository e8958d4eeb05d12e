"""Validates configuration values. The `parse_…` functions read plain text, for the validators and for the commands.

A validator (`Check`) gets the text that the user wrote: None for `key:` without a value, which is always an error, and
"" for `key: ""`, which unsets some keys. It raises `ValueError` with a message that is printed between the name of the
key and the expected type, so "is 'x'" can be a complete message.
"""

import re
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from difflib import get_close_matches
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network
from pathlib import Path
from unicodedata import normalize
from urllib.parse import urlsplit

from smeg.model.host_setup.hooks import Command, parse_command
from smeg.model.routes.route_policy import PrefixRule
from smeg.util import dns_labels, notation
from smeg.util.default_paths import control_socket
from smeg.util.domains import external_domain
from smeg.util.notation import short_repr
from smeg.util.text_decoding import one_line_problem

PUBLIC_DNS_SERVER = "9.9.9.9"
"""Quad9. A peer's own resolvers will not do for a remote device: they may know private names."""
MAX_SOCKET_PATH = 107
"""In bytes. This is the length of Linux's `sun_path` without the terminating zero, see unix(7)."""
_EMPTY = "is empty (leave the line out to keep the default)"
_UNIQUE_LOCAL = IPv6Network("fc00::/7")
_GROUP = re.compile(r"[A-Za-z_][A-Za-z0-9_.-]{0,31}")
_RESERVED_ZONES = {
    "local": "which is reserved for mDNS",
    "localhost": "which is reserved for loopback",
    "arpa": "which is reserved for reverse DNS",
}
_HOME_ZONE = ".home.arpa"
"""The zone for home networks (RFC 8375), which is the only one allowed under `arpa`."""
_ENDPOINT = re.compile(r"\[(?P<v6>[^\[\]]*)\](:(?P<port6>[0-9]{1,5}))?|(?P<host>[^:\[\]]+)(:(?P<port>[0-9]{1,5}))?")


@dataclass(frozen=True, slots=True)
class HostPort:
    """An IP address (without brackets) or a DNS name, and a port. For `publicEndpoint`, None means `gossipPort`."""

    host: str
    port: int | None = None

    def __str__(self) -> str:
        if self.port is None:
            return self.host
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


def parse_public_endpoint(text: str) -> HostPort:
    """Read an endpoint: `2001:db8::1`, `[2001:db8::1]:51800`, `192.0.2.1` or `host.example:51800`."""
    found = parse_host_and_port(text)
    if _looks_like_address(found.host):
        address = ip_address(found.host)
        if address.is_unspecified or address.is_multicast or address.is_link_local:
            raise ValueError(f"{short_repr(found.host)} is not an address that others can reach")
    return found


def parse_host_and_port(text: str, lowest_port: int = 1) -> HostPort:
    """Like `parse_public_endpoint`, but accepts any address."""
    if "://" in text:
        raise ValueError(f"is a URL{_url_suggestion(text)}")
    if meant := _with_colon_before_port(text):
        raise ValueError(f"{short_repr(text)} has no colon before its port (did you mean {meant}?)")

    is_bare_ipv6 = text.count(":") > 1 and not text.startswith("[")
    if is_bare_ipv6:
        return HostPort(str(parse_address(text)))

    found = _ENDPOINT.fullmatch(text)
    if found is None:
        raise ValueError(f"{short_repr(text)} is not an endpoint")

    digits = found["port6"] or found["port"]
    port = int(digits) if digits else None
    if port is not None and not lowest_port <= port <= 65535:
        raise ValueError(f"{short_repr(text)} has a port out of range")

    if found["v6"] is not None:
        if ":" not in found["v6"]:
            raise ValueError(f"{short_repr(text)} has brackets, but no IPv6 address in them")
        return HostPort(str(parse_address(found["v6"])), port)

    host = found["host"]
    if _looks_like_address(host):
        host = str(parse_address(host))
    else:
        # Names here are always fully qualified, so a trailing dot adds nothing.
        host = host.lower().removesuffix(".")
        if len(host) > 253 or not all(dns_labels.LABEL.fullmatch(part) for part in host.split(".")):
            raise ValueError(f"{short_repr(text)} is neither an address nor a host name")
    return HostPort(host, port)


def _url_suggestion(text: str) -> str:
    """Quotes only the host and the port, because the login and the path of a URL may be secret."""
    with suppress(ValueError):
        url = urlsplit(text)
        has_cut_login = "@" in url.path + url.query + url.fragment
        if url.hostname and not has_cut_login:
            host = parse_host_and_port(url.hostname).host
            return f" (did you mean {HostPort(host, url.port)}?)"
    return ""


def _with_colon_before_port(text: str) -> HostPort | None:
    """The endpoint that is meant by `HOST#PORT` as dnsmasq writes it, `HOST@PORT` as unbound does, or `HOST PORT`."""
    found = re.fullmatch(r"([^#@ ]+)[#@ ]([0-9]{1,5})", text)
    if found is None:
        return None
    try:
        return HostPort(parse_host_and_port(found[1]).host, int(found[2]))
    except ValueError:
        return None


def _looks_like_address(host: str) -> bool:
    return ":" in host or re.fullmatch(r"[0-9.]+", host) is not None


def parse_address(text: str) -> IPv4Address | IPv6Address:
    """Read an IP address, with or without brackets."""
    bare = text[1:-1] if text.startswith("[") and text.endswith("]") else text
    try:
        found = ip_address(bare)
    except ValueError:
        raise ValueError(f"{short_repr(text)} is not an IP address{_address_suggestion(bare)}") from None
    if isinstance(found, IPv6Address) and found.scope_id is not None and not found.is_link_local:
        scope = found.scope_id
        raise ValueError(f"{short_repr(text)} has the zone %{scope}, which only this host knows (leave it out)")
    return found


def _address_suggestion(text: str) -> str:
    is_dotted_quad = re.fullmatch(r"[0-9]{1,3}(\.[0-9]{1,3}){3}", text)
    if is_dotted_quad and all(int(part) < 256 for part in text.split(".")):
        decimal = ".".join(str(int(part)) for part in text.split("."))
        return f", as a part of it begins with 0 (did you mean {decimal}?)"

    before, _, last = text.rpartition(":")
    if last.isdecimal() and len(last) == 5:  # Too long for a group of an IPv6 address, so probably a port.
        with suppress(ValueError):
            return f" (did you mean [{IPv6Address(before)}]:{last}?)"
    if with_port := re.fullmatch(r"([0-9.]+|\[.+\])[:#@][0-9]{1,5}", text):
        with suppress(ValueError):
            return f" (did you mean {ip_address(with_port[1].strip('[]'))}, without the port?)"
    return ""


Check = Callable[[str | None], object]


def text_line(value: str | None) -> str:
    """A non-empty line without control or invisible characters."""
    if value is None or not value.strip():
        raise ValueError(_EMPTY)
    if mistake := one_line_problem(value):
        raise ValueError(mistake)
    return value


def normalised_text(value: str | None) -> str:
    """Like `text_line`, after NFKC normalisation and with whitespace collapsed."""
    if value and not value.isascii():
        value = normalize("NFKC", value)
    return text_line(notation.single_spaced(value or ""))


def absolute_path(value: str | None) -> Path:
    text = text_line(value)
    if not text.startswith("/"):
        raise ValueError(f"is {short_repr(text)}")
    return Path(text)


def optional_file(value: str | None) -> str:
    return "" if value in ("", "none") else str(absolute_path(value))


def token_path(value: str | None) -> str:
    if re.search(r"smeg[0-9]+\.[A-Za-z0-9_-]{20}", value or ""):
        raise ValueError("is a token itself (put it into a file, or into the variable SMEG_TOKEN)")
    return optional_file(value)


def runtime_folder(value: str | None) -> Path:
    path = absolute_path(value)
    length = len(str(control_socket(path)).encode())
    if length > MAX_SOCKET_PATH:
        raise ValueError(f"makes a socket path of {length} bytes, {length - MAX_SOCKET_PATH} too many")
    return path


def label(value: str | None) -> str:
    """A name as a DNS label. Unicode is allowed."""
    return dns_labels.label(text_line(notation.single_spaced(value or "")))


def parse_tag(text: str) -> str:
    """A tag as a DNS label. The prefix `tag:` belongs only in access rules, and is refused here."""
    prefix, colon, name = text.strip().partition(":")
    if colon and prefix.lower() == "tag":
        name = dns_labels.label_or_text(name)
        if dns_labels.is_label(name):
            raise ValueError(f"is {short_repr(text)} (did you mean {dns_labels.readable(name)}?)")
    return label(text)


def zone(value: str | None) -> str:
    """A DNS zone that this host may serve, without leading or trailing dots."""
    text = text_line(value).strip(".")
    found = ".".join(dns_labels.label(each) for each in text.split("."))
    why = _RESERVED_ZONES.get(found.split(".")[-1])
    if why and not f".{found}".endswith(_HOME_ZONE):
        raise ValueError(f"is {short_repr(text)}, {why}")
    return found


def accepted_domain(value: str | None) -> str:
    return external_domain(text_line(value))


def group(value: str | None) -> str:
    """The name of a Unix group, which need not exist, or "" for `""` and `none`."""
    if value == "":
        return ""
    text = normalised_text(value)
    if text == "none":
        return ""
    if not _GROUP.fullmatch(text):
        raise ValueError(f"is {short_repr(text)}")
    return text


def program(value: str | None) -> str:
    text = text_line(value)
    if "/" in text and not text.startswith("/"):
        raise ValueError(f"is {short_repr(text)}")
    return text


def bind_address(value: str | None) -> str:
    text = normalised_text(value)
    return "*" if text == "*" else str(parse_address(text))


def private_address(value: str | None) -> IPv4Address | IPv6Address:
    """A loopback address (RFC 1122 and 4291), or a unique local IPv6 address (RFC 4193)."""
    text = normalised_text(value)
    found = parse_address(text)
    is_unique_local = isinstance(found, IPv6Address) and found in _UNIQUE_LOCAL
    if not found.is_loopback and not is_unique_local:
        raise ValueError(f"is {short_repr(text)}, where other hosts could send queries")
    return found


def member_ipv4(value: str | None) -> IPv4Address | None:
    """An IPv4 address, or None for `auto`, `none` and `""`. A prefix length, as wg-quick has it, is ignored."""
    if value == "":
        return None
    text = normalised_text(value)
    if text.lower() in ("auto", "none"):
        return None

    without_length = re.sub(r"/([12]?[0-9]|3[0-2])$", "", text)
    found = parse_address(without_length)
    if isinstance(found, IPv6Address):
        raise ValueError(f"{short_repr(text)} is an IPv6 address, and those cannot be chosen")
    return found


def endpoint(value: str | None) -> HostPort:
    return parse_public_endpoint(normalised_text(value))


def prefix_to_advertise(value: str | None) -> IPv6Network:
    found = parse_prefix(normalised_text(value))
    if found.prefixlen == 0:
        raise ValueError("is the default route; use advertiseDefaults for that")
    return found


def parse_prefix(text: str) -> IPv6Network:
    shown = short_repr(text)
    if "/" not in text:
        # A bare address would be parsed as a /128, which is rarely intended.
        raise ValueError(f"is {shown}, which has no length (2001:db8::/32 has one; a single address ends in /128)")
    if "%" in text:
        raise ValueError(f"is {shown}, which has a zone (leave out % and what follows it, up to the /)")
    try:
        return IPv6Network(text)
    except ValueError:
        if _is_ipv4(text):
            raise ValueError(f"is {shown}, which is an IPv4 network (`smeg-cli share` offers these)") from None
        raise ValueError(f"is {shown}{_prefix_suggestion(text)}") from None


def parse_granted_prefix(text: str) -> IPv4Network | IPv6Network:
    """Parse an IPv4 or IPv6 prefix, such as one that a node is allowed to advertise. Raises `ValueError`."""
    if re.fullmatch(r"[0-9]+(\.[0-9]+){3}", text):
        example = f"{text.rpartition('.')[0]}.0/24"
        raise ValueError(f"is {short_repr(text)}, which has no length (a subnet is {example}; one address ends in /32)")
    if not _is_ipv4(text):
        return parse_prefix(text)
    try:
        return IPv4Network(text)
    except ValueError:
        raise ValueError(f"is {short_repr(text)}{_prefix_suggestion(text)}") from None


def missing_length_warning(text: str) -> str:
    """A warning if the text is a single address that looks like the start of a subnet. Otherwise empty."""
    try:
        address = ip_address(text.strip().removeprefix("!").lstrip())
        subnet = ip_network(f"{address}/{24 if address.version == 4 else 64}")
    except ValueError:
        return ""
    single = ip_network(address)
    return f"{address} has no length, so it is one address; write {subnet} for the subnet, or {single} to confirm"


def _is_ipv4(text: str) -> bool:
    return re.fullmatch(r"[0-9.]+/[0-9]+", text) is not None


def _prefix_suggestion(text: str) -> str:
    """If the text is a prefix with host bits set, a hint that suggests the masked prefix."""
    with suppress(ValueError):
        return f" (did you mean {ip_network(text, strict=False)}?)"
    return ""


class AllRoutes(tuple[PrefixRule, ...]):
    """`all` in a route filter: no rules. Only its type tells it from `[]`, which is ambiguous (`empty_filters.py`)."""

    __slots__ = ()


ALL_ROUTES = AllRoutes()
NO_ROUTES = (PrefixRule(IPv4Network("0.0.0.0/0"), passes=False), PrefixRule(IPv6Network("::/0"), passes=False))


def prefix_rule(value: str | None) -> PrefixRule:
    """Parse a route filter entry. `2001:db8::/32` permits routes within this prefix, and `!2001:db8::/32` denies them.
    IPv4 works alike, and a bare IPv4 address means a /32, as in `smeg-cli share`."""
    text = normalised_text(value)
    if text.lower() in ("all", "none"):
        raise ValueError(f"has {short_repr(text)} in a list (write it alone, without brackets or commas)")
    network = text.removeprefix("!").lstrip()
    is_bare_ipv4 = re.fullmatch(r"([0-9]+\.){3}[0-9]+", network)
    if is_bare_ipv4:
        network += "/32"
    permits = not text.startswith("!")
    return PrefixRule(parse_granted_prefix(network), permits)


def probe_target(value: str | None) -> HostPort:
    """The target of a TCP health check: an IPv6 address and a port."""
    found = _require_address_and_port(parse_public_endpoint(normalised_text(value)), value)
    if ":" not in found.host:
        raise ValueError(f"is {short_repr(value)}, which is not an IPv6 address")
    return found


def listening_endpoint(value: str | None) -> HostPort:
    """An endpoint to listen on: a port of 127.0.0.1, or a literal address and a port. `*` means every address."""
    if value and value.strip().isdecimal():
        return HostPort("127.0.0.1", _check_range(notation.read_whole_number(value), 0, 65535))
    text = normalised_text(value)
    with_host = re.sub(r"^\*?:(?=[0-9]+$)", "[::]:", text)  # `*:PORT` and `:PORT` become `[::]:PORT`.
    return _require_address_and_port(parse_host_and_port(with_host, lowest_port=0), value)


def dns_server(value: str | None) -> HostPort:
    """An IP address, with port 53 unless another port is given."""
    if re.match(r"(?i)\s*(https|tls|quic|h3|sdns)://", value or ""):
        raise ValueError("is the URL of an encrypted DNS server, but only plain DNS is supported")
    found = parse_public_endpoint(normalised_text(value))
    return _require_address_and_port(HostPort(found.host, found.port or 53), value)


def _require_address_and_port(found: HostPort, value: str | None) -> HostPort:
    if not _looks_like_address(found.host):
        raise ValueError(f"is {short_repr(value)}, which is not an IP address")
    if found.port is None:
        raise ValueError(f"is {short_repr(value)}, which has no port")
    return found


def hook(value: str | None) -> Command:
    return parse_command(text_line(value))


def power_of_two(high: int) -> Check:
    check_integer = integer(1, high)

    def check(value: str | None) -> int:
        number = check_integer(value)
        if number & (number - 1):
            raise ValueError(f"is {number}, which is not a power of two")
        return number

    return check


def boolean(value: str | None) -> bool:
    return notation.read_boolean(normalised_text(value))


def bridge_switch(value: str | None) -> bool | None:
    """The value of `advertiseRoutes`. Tailscale's option of that name takes subnets."""
    if "/" in (value or ""):
        raise ValueError("this key takes no subnets (to route one, run `smeg-cli share SUBNET`)")
    return None if (value or "").lower() == "none" else boolean(value)


def integer(
    low: int, high: int, read: Callable[[str], float] = notation.read_whole_number
) -> Callable[[str | None], int]:
    """A validator for an integer from `low` to `high`. `read` parses the text, and may accept units."""

    def check(value: str | None) -> int:
        number = read(normalised_text(value))
        if number % 1 != 0:
            raise ValueError(f"is a number, {short_repr(number)}")
        return _check_range(int(number), low, high)

    return check


def seconds(low: float, high: float) -> Check:
    """A validator for a duration. A bare number is in seconds."""
    return lambda value: float(_check_range(notation.read_seconds(normalised_text(value)), low, high))


def _check_range[Number: (int, float)](number: Number, low: float, high: float) -> Number:
    if not low <= number <= high:
        raise ValueError(f"is out of range, {short_repr(number)}")
    return number


def one_of(*choices: str) -> Check:
    def check(value: str | None) -> str:
        text = normalised_text(value)
        if text.lower() not in choices:
            near = get_close_matches(text.lower(), choices, 1)
            suggestion = f" (did you mean {near[0]}?)" if near else ""
            raise ValueError(f"is {short_repr(text)}{suggestion}")
        return text.lower()

    return check
