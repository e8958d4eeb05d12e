"""Creates and removes interfaces and sets their addresses, by rtnetlink. The kernel and userspace backends share this.

It handles only IPv6. The interface's routes are in `routes`. It contains nothing about WireGuard.
"""

from __future__ import annotations

import errno
from collections.abc import Mapping
from dataclasses import dataclass
from ipaddress import IPv6Interface, IPv6Network
from pathlib import Path
from socket import AF_INET6
from typing import TYPE_CHECKING, Any

from smeg.edges.wireguard.netlink_errors import GONE, device_gone, explained, no_permission
from smeg.edges.wireguard.route_socket import RouteSocket
from smeg.edges.wireguard.routes import Routes, check_ipv6
from smeg.errors import LocalError
from smeg.model.device import (
    MAX_INTERFACE_NAME,
    AddAddress,
    AddRoute,
    InterfaceSpec,
    Operation,
    RemoveAddress,
    RemoveRoute,
    SetInterface,
    Table,
)

if TYPE_CHECKING:
    from types import TracebackType

MIN_MTU = 1280
"""bytes. With a smaller MTU, Linux disables IPv6 on an interface (RFC 8200, section 5)."""
MAX_MTU = 65535
"""bytes"""

_IFF_UP = 1
_IFA_F_NODAD = 2
_CAP_NET_ADMIN = 12


@dataclass(frozen=True, slots=True)
class Link:
    """An interface as the kernel lists it."""

    index: int
    kind: str
    """`wireguard`, `tun`, …; empty for hardware."""
    mtu: int
    up: bool


class LinkEditor:
    """A netlink socket in the network namespace of the calling thread. For use from one thread. `close` has to be
    called."""

    def __init__(self) -> None:
        with explained("open a netlink socket", "the kernel"):
            self._ip = RouteSocket()
        self.routes = Routes(self._ip)

    def __enter__(self) -> LinkEditor:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        self._ip.close()

    def find(self, name: str) -> Link | None:
        """The interface of this name, or None if there is none."""
        try:
            with explained("look for the interface", name):
                (message,) = self._ip.link("get", ifname=name)
        except LocalError as error:
            if error.problem.code == "device-gone":
                return None
            raise
        info = message.get_attr("IFLA_LINKINFO")
        kind = info.get_attr("IFLA_INFO_KIND") if info is not None else None
        return Link(int(message["index"]), str(kind or ""), int(message.get_attr("IFLA_MTU")), up=_is_up(message))

    def get(self, name: str) -> Link:
        """The interface of this name. Raises `LocalError` with code `device-gone`."""
        link = self.find(name)
        if link is None:
            raise device_gone(name)
        return link

    def create(self, name: str, kind: str) -> Link:
        """Create an interface, which is down at first. Raises `LocalError`: `no-backend` if the kernel does not know
        the kind."""
        with explained(f"make a {kind} interface", name, {errno.EOPNOTSUPP: "no-backend"}):
            self._ip.link("add", ifname=name, kind=kind)
        return self.get(name)

    def remove(self, link: Link) -> None:
        """Remove an interface with its addresses and routes, unless it is gone already. It is identified by its index,
        because another interface may have its name by now."""
        with explained("remove", f"interface {link.index}", ignored=GONE):
            self._ip.link("del", index=link.index)

    def bring_up(self, name: str, mtu: int) -> None:
        """Set the MTU (bytes) if it differs, and bring the interface up. Raises `LocalError`: `bad-mtu`, `port-in-use`,
        `device-failed`."""
        check_mtu(name, mtu)
        link = self.get(name)
        if link.mtu != mtu:
            with explained("set the MTU", name):
                self._ip.link("set", index=link.index, mtu=mtu)
        if not link.up:
            with explained("bring up the interface", name):
                self._ip.link("set", index=link.index, state="up")

    def addresses(self, link: Link) -> tuple[IPv6Interface, ...]:
        """IPv6 addresses of an interface, sorted, without the link-local ones."""
        messages: list[Any] = []
        with explained("read the addresses", f"interface {link.index}", ignored=GONE):
            messages = self._ip.addr("dump", family=AF_INET6, index=link.index)
        ours = (message for message in messages if message["index"] == link.index)
        found = (IPv6Interface((message.get_attr("IFA_ADDRESS"), message["prefixlen"])) for message in ours)
        return tuple(sorted(address for address in found if not address.is_link_local))

    def apply(self, name: str, operation: Operation) -> None:
        """Carry out one operation on addresses or routes. Does nothing if it is done already.

        Raises `LocalError`: `device-gone`, `ipv6-disabled`, `no-policy-routing`, `no-permission`, `device-failed`.
        """
        index = self.get(name).index
        match operation:
            case AddAddress(address):
                self._add_address(name, index, address)
            case RemoveAddress(address):
                with explained(f"remove the address {address}", name, ignored=(errno.EADDRNOTAVAIL,)):
                    arguments = {"index": index, "family": AF_INET6}
                    self._ip.addr("del", address=str(address.ip), prefixlen=_length(address), **arguments)
            case AddRoute() | RemoveRoute():
                self.routes.apply(name, index, operation)
            case _:
                raise TypeError(f"not about addresses or routes: {operation!r}")

    def narrow(self, name: str, sizes: Mapping[tuple[Table, IPv6Network], int]) -> None:
        """Limit the size of packets that take these routes, in bytes."""
        self.routes.narrow(name, self.get(name).index, sizes)

    def settle(self, link: Link, gossip_ports: tuple[int, ...] = (), behind: tuple[IPv6Network, ...] = ()) -> None:
        """Add the rules that routes need, and remove all others, also if this interface no longer exists."""
        self.routes.settle(link.index, self.addresses(link), gossip_ports, behind)

    def settle_after(self, spec: InterfaceSpec, operations: tuple[Operation, ...]) -> None:
        """Call `settle` if any of these operations may have changed which rules are needed."""
        changes = AddRoute | RemoveRoute | AddAddress | RemoveAddress | SetInterface
        if any(isinstance(operation, changes) for operation in operations):
            self.settle(self.get(spec.name), spec.gossip_ports, spec.behind)

    def _add_address(self, name: str, index: int, address: IPv6Interface) -> None:
        check_ipv6(name)
        with explained(f"add the address {address}", name, {errno.EACCES: "ipv6-disabled"}, ignored=(errno.EEXIST,)):
            # A WireGuard link cannot answer duplicate address detection. Without it, the address is usable at once.
            arguments = {"index": index, "family": AF_INET6, "flags": _IFA_F_NODAD}
            self._ip.addr("add", address=str(address.ip), prefixlen=_length(address), **arguments)


def check_name(name: str) -> None:
    """Raises `LocalError` with code `bad-interface-name` if Linux does not accept the name, or if it cannot be a file
    name."""
    fits = 0 < len(name.encode()) <= MAX_INTERFACE_NAME and name not in (".", "..")
    if not fits or any(character in "/:%" or character.isspace() or not character.isprintable() for character in name):
        hint = f"at most {MAX_INTERFACE_NAME} bytes, no space, '/', ':' or '%'"
        raise LocalError("bad-interface-name", f"{name!r} cannot name an interface", hint)


def check_mtu(name: str, mtu: int) -> None:
    """Raises `LocalError` with code `bad-mtu` if the MTU is out of range."""
    if not MIN_MTU <= mtu <= MAX_MTU:
        hint = f"choose {MIN_MTU} to {MAX_MTU}; below that, the kernel turns off IPv6 on the interface"
        raise LocalError("bad-mtu", f"{name} cannot have an MTU of {mtu} bytes", hint)


def check_permission(name: str) -> None:
    """Raises `LocalError` with code `no-permission` if this process may not change interfaces (capabilities(7))."""
    for line in Path("/proc/self/status").read_text().splitlines():
        field, _, value = line.partition(":")
        if field == "CapEff" and not int(value, 16) >> _CAP_NET_ADMIN & 1:
            raise no_permission(f"this process is not allowed to create the interface {name}")


def _is_up(message: Any) -> bool:
    return bool(int(message["flags"]) & _IFF_UP)


def _length(address: IPv6Interface) -> int:
    return address.network.prefixlen
