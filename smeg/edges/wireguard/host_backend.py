"""The common part of backends with real interfaces: the link with its addresses, routes and rules, and the host's
settings."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping
from dataclasses import replace
from ipaddress import IPv6Network

from smeg.device.plan import batches
from smeg.edges.system.address_guard import AddressGuard
from smeg.edges.system.filter_keeper import FilterKeeper
from smeg.edges.system.host_watch import HostWatch
from smeg.edges.system.sysctls import read_forwarding, turn_on
from smeg.edges.wireguard.netlink_errors import device_gone
from smeg.edges.wireguard.offer import remove_unused
from smeg.edges.wireguard.rtnetlink import Link, LinkEditor, check_mtu, check_name, check_permission
from smeg.edges.wireguard.rules_table import RulesTable
from smeg.errors import Problem
from smeg.model.device import DeviceState, InterfaceSpec, Operation, RemovePeer, SetInterface, SetPeer, Table
from smeg.model.forwarding import Forwarding, Need, Setting


class HostBackend(ABC):
    """Implements most of a `Backend`. Subclasses add WireGuard itself."""

    def __init__(self) -> None:
        self._spec: InterfaceSpec | None = None
        self._links: LinkEditor | None = None
        self._link: Link | None = None
        """The interface that `close` removes, as it was when it was opened."""
        self._watch: HostWatch | None = None
        self._filters: FilterKeeper | None = None
        self._guard: AddressGuard | None = None

    def open(self, spec: InterfaceSpec) -> None:
        """Create or adopt the interface. After a failure, it is removed."""
        check_name(spec.name)
        check_mtu(spec.name, spec.mtu)
        check_permission(spec.name)
        self.close()
        self._links = LinkEditor()
        try:
            self._link = self._make(spec, self._links)
            self._spec = spec
            self._configure(spec.listen_port, spec.mtu)
            self._links.settle(self._link, spec.gossip_ports, spec.behind)
            self._watch, self._filters, self._guard = HostWatch(), FilterKeeper(spec.name), AddressGuard(spec.name)
        except BaseException:
            self.close()
            raise

    def read_link(self) -> DeviceState:
        """The state of the interface, without WireGuard's part. Raises `device-gone`."""
        spec, links = self._on_host()
        link = links.get(spec.name)
        addresses, routes = links.addresses(link), links.routes.read(link.index)
        return DeviceState(
            public_key=b"",
            listen_port=0,
            mtu=link.mtu,
            up=link.up,
            addresses=addresses,
            routes=routes[Table.MAIN],
            peers={},
            unmarked_routes=routes[Table.UNMARKED],
            own_routes=routes[Table.OWN],
            behind=spec.behind,
            ruled=links.routes.ruled(link.index, addresses, routes, spec.gossip_ports, spec.behind),
        )

    def apply(self, operations: tuple[Operation, ...]) -> None:
        spec, links = self._on_host()
        for batch in batches(operations):
            match batch[0]:
                case SetInterface(listen_port, mtu, behind):
                    self._configure(listen_port, mtu)
                    self._spec = spec = replace(spec, behind=behind)
                case SetPeer() | RemovePeer():
                    self._set_peers(each for each in batch if isinstance(each, SetPeer | RemovePeer))
                case other:
                    links.apply(spec.name, other)
        links.settle_after(spec, operations)

    def limit_packet_sizes(self, sizes: Mapping[tuple[Table, IPv6Network], int]) -> None:
        spec, links = self._on_host()
        links.narrow(spec.name, sizes)

    def forwarding(self) -> Forwarding:
        return read_forwarding(self._on_host()[0].name)

    def turn_on(self, setting: Setting) -> None:
        turn_on(setting, self._on_host()[0].name)

    def let_pass(self, need: Need, manage: bool) -> list[Problem]:
        """Have packet filters accept the forwarded packets in `need`, if `manage` permits to change the filters. Also
        blocks packets from outside the meshes to this interface's addresses. Returns the remaining problems."""
        passing = self._filters.keep(need, manage) if self._filters is not None else []
        return [*passing, *self._keep_outsiders_away()]

    @property
    def descriptors(self) -> tuple[int, ...]:
        """The file descriptors that become readable when another program has changed something on this host."""
        return self._watch.descriptors if self._watch is not None else ()

    def has_changed(self) -> bool:
        """Whether another program has changed something since the last call."""
        return self._watch is not None and self._watch.has_changed()

    def _keep_outsiders_away(self) -> list[Problem]:
        """Block packets to the addresses of this interface that come from outside the meshes."""
        spec, links = self._on_host()
        link = links.find(spec.name)
        if self._guard is None or link is None:
            return []
        return self._guard.keep((each.ip for each in links.addresses(link)), spec.behind)

    @abstractmethod
    def close(self) -> None: ...

    @abstractmethod
    def _make(self, spec: InterfaceSpec, links: LinkEditor) -> Link:
        """Create the interface, or adopt an existing one."""

    @abstractmethod
    def _configure(self, listen_port: int, mtu: int) -> None:
        """Set the key, the firewall mark, the port and the MTU, and bring the interface up. Only values that differ are
        set, because setting the same key again may end the sessions."""

    @abstractmethod
    def _set_peers(self, operations: Iterable[SetPeer | RemovePeer]) -> None: ...

    def _remove(self) -> None:
        """Remove the interface, and undo the changes that were made for it."""
        links, link, spec = self._links, self._link, self._spec
        try:
            if links is not None and link is not None and spec is not None:
                links.remove(link)
                links.settle(link, spec.gossip_ports, spec.behind)
            # Another actor guards the IPv4 address of the interface.
            guards = (self._guard, AddressGuard(spec.name, "ip")) if spec is not None else ()
            for kept in (self._filters, *guards):
                if kept is not None:
                    kept.close()
            if spec is not None:
                RulesTable(spec.name).remove()
                remove_unused()
        finally:
            for each in (links, self._watch):
                if each is not None:
                    each.close()
            self._spec = self._links = self._link = self._watch = self._filters = self._guard = None

    def _on_host(self) -> tuple[InterfaceSpec, LinkEditor]:
        if self._spec is None or self._links is None:
            raise device_gone("that was never opened, or closed since,")
        return self._spec, self._links
