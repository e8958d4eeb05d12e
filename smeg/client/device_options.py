"""Validates the options for a device's WireGuard config file: `--networks`, `--endpoint`, `--dns` and `--mtu`."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from ipaddress import ip_network

from smeg.commands.devices import ConfigFileOptions
from smeg.commands.members import ChosenOptions
from smeg.config.values import parse_address, parse_public_endpoint
from smeg.errors import LocalError
from smeg.model.devices.files import MAX_DNS_SERVERS, MAX_NETWORKS, MESH_DNS, NO_DNS, RANGES, FileOptions

_DEFAULT = "auto"


class OptionError(LocalError):
    def __init__(self, option: str, reason: str, hint: str) -> None:
        super().__init__("bad-argument", f"--{option}: {reason}", hint)
        self.args = (option, reason, hint)  # Another process rebuilds the error from them.
        self.about(option, reason)
        self.option = option
        self.reason = reason


def read_options(request: ConfigFileOptions, previous: ChosenOptions) -> FileOptions:
    """Parse the options in `request`. A missing one keeps its `previous` value. Raises `OptionError`.
    The network `ranges` stands for the mapped subnets (1:1 NAT), which then replace the real IPv4 subnets."""
    with _option_errors("networks", "write shared subnets such as 192.168.2.0/24, or `ranges`"):
        words = _split_values(request.get("networks", previous["networks"]), MAX_NETWORKS)
        networks = tuple(word if word == RANGES else str(ip_network(word)) for word in words)

    examples = "home.example.org:443 or [2001:db8::1]:443"
    with _option_errors("endpoint", f"write a host name or an address, such as {examples}"):
        text = request.get("endpoint", previous["endpoint"]).strip()
        endpoint = "" if text.lower() in ("", _DEFAULT) else str(parse_public_endpoint(text))

    with _option_errors("dns", "write addresses such as 192.168.1.1, `mesh` for the peer, or only `none`"):
        words = _split_values(request.get("dns", previous["dns"]), MAX_DNS_SERVERS)
        dns = (NO_DNS,) if words == [NO_DNS] else tuple(map(_dns_server, words))

    mtu = request.get("mtu") or previous["mtu"] or 0  # Like an empty value of the other options, 0 means the default.
    return FileOptions(networks, endpoint, mtu, dns)


def _split_values(texts: Iterable[str], limit: int) -> list[str]:
    """The distinct values in lower case, without `auto`. Commas and blanks separate them. Raises `ValueError`."""
    given = " ".join(texts).lower().replace(",", " ").split()
    words = [word for word in dict.fromkeys(given) if word != _DEFAULT]
    if len(words) > limit:
        raise ValueError(f"at most {limit} values are allowed")
    if any("%" in word for word in words):
        raise ValueError("the address cannot have a zone (%interface)")
    return words


def _dns_server(text: str) -> str:
    if text == MESH_DNS:
        return text
    server = parse_address(text)
    if server.is_unspecified or server.is_multicast:
        raise ValueError(f"{server} is not the address of a server")
    return str(server)


@contextmanager
def _option_errors(option: str, hint: str) -> Iterator[None]:
    try:
        yield
    except ValueError as error:
        raise OptionError(option, str(error)[:200], hint) from None
