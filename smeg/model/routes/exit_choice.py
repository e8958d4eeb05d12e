"""Defines the runtime override of `smeg-cli exit`, and the addresses of the chosen exit node's resolver."""

from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network

from msgspec import Struct

EXIT_DNS_IPS = (IPv4Address("192.0.0.8"), IPv6Address("100::53"))
"""Addresses that belong to no host (RFC 7600, RFC 6666). A query to one of them is answered by the exit."""
ANY_EXIT_USE = "*"
"""The wildcard for `ExitOverride.turned_off`. It is written while no daemon runs, when `exitUse` is not known."""
MAX_EXCEPTIONS = 64
"""Each exception is a routing rule, which the kernel checks for each packet."""
MAX_USER_ID = 2**32 - 2
"""The next number is `(uid_t) -1`, which means "no user"."""
USER_PREFIX = "user:"
"""Marks a user among the networks in a list of exceptions, as in `user:backup`."""


class ExitExceptions(Struct, frozen=True):
    """The traffic that bypasses the exit node and the kill switch (split tunnelling). Entries may overlap or repeat.
    Raises `ValueError` for a list that the kernel could not load."""

    networks: tuple[IPv4Network | IPv6Network, ...] = ()
    """Destinations, for this host and its containers. Meshes and shared subnets within them stay in the mesh."""
    users: tuple[int, ...] = ()
    """The numeric ids of local users."""

    def __post_init__(self) -> None:
        if len(self.networks) + len(self.users) > MAX_EXCEPTIONS:
            raise ValueError(f"there can be at most {MAX_EXCEPTIONS} exceptions")
        for user in self.users:
            if type(user) is not int or not 0 <= user <= MAX_USER_ID:
                raise ValueError(f"{user!r} is not a user id")
        for network in self.networks:
            if "%" in str(network):  # Python accepts any text as the zone of an IPv6 address.
                raise ValueError(f"the network {str(network)!r} must not have a zone")

    def __bool__(self) -> bool:
        return bool(self.networks or self.users)

    def texts(self) -> list[str]:
        """The entries as `exit use --except` takes them."""
        return [*map(str, self.networks), *(f"{USER_PREFIX}{user}" for user in self.users)]


class ExitPin(Struct, frozen=True):
    """The ids of the meshes in which the `name` in `exitUse` first matched. Any mesh can have a member of that name."""

    name: str = ""
    meshes: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ExitOverride:
    """Overrides the exit node settings of the configuration. Where a field is None, the configuration decides."""

    use: bool | None = None
    """Whether this node sends its internet traffic through an exit, unless that is paused."""
    node: str = ""
    """The id of the only exit to use. Empty if all exits are load-balanced."""
    or_direct: bool = False
    """Whether traffic may leave directly while there is no exit, which disables the kill switch."""
    offer: bool | None = None
    """Whether this node is an exit for others."""
    local_names: bool = False
    """Whether queries to the DNS servers of the local network bypass the exit."""
    paused_until: int = 0
    """The end of `exit off --for`, in seconds since 1970. The daemon sets it to 0 when that time has come."""
    turned_off: str = ""
    """The value of the configuration key `exitUse` that `exit off` has suspended, so that editing the key turns the
    exit on again. Empty if none is suspended, and `ANY_EXIT_USE` if every value is."""
    exceptions: ExitExceptions = field(default_factory=ExitExceptions)
    """The traffic that bypasses the exit. It reaches the host's plan in `HostSettings.exit`."""
    pin: ExitPin = field(default_factory=ExitPin)

    @property
    def use_now(self) -> bool | None:
        return False if self.paused_until else self.use
