"""Chooses the source address of the packets that the daemon sends from WireGuard's port.

A server may have several addresses, and the kernel's routes prefer one of them. But a NAT or a stateful firewall
accepts only packets from the address to which its host has sent. So packets leave from the local address at which the
receiver's packets arrive, as WireGuard's own do.

The daemon does not see the data of its own tunnels. So it may not know that address, for example after a restart, or
may know several, because a member tests all published endpoints. A handshake then leaves from each candidate. The
receiver ignores the copies, and its response shows which address works.
"""

from collections.abc import Callable, Iterable, Sequence
from itertools import islice

from smeg.documents.endpoints import Endpoint
from smeg.model.tunnels.flow import DEFAULT_SOURCE, Flow

MAX_CANDIDATES = 8
"""The most addresses from which one packet is sent."""
MAX_NON_MEMBERS = 4096
"""The most endpoints that are remembered besides those of members."""


class LocalAddresses:
    """Remembers at which local address each endpoint's packets arrive, so that replies leave from that address."""

    def __init__(self, sources_for: Callable[[Endpoint], Iterable[str]] = lambda _: ()) -> None:
        """`sources_for` lists the addresses of this host that can send to an endpoint, the default one first."""
        self._sources_for = sources_for
        self._by_endpoint: dict[tuple[str, int], tuple[str, ...]] = {}
        """The addresses at which each endpoint's packets have arrived, the latest first. Tuples hash faster than
        endpoints, and each relayed packet needs two lookups."""
        self._by_host: dict[str, tuple[str]] = {}
        """The latest address for each host. It stays right when a NAT changes the port."""
        self._trim_threshold = MAX_NON_MEMBERS
        self.changes = 0
        """Grows whenever the packets of a host arrive at another address than before."""

    def note_arrival(self, source: Endpoint, local: str, in_session: bool) -> None:
        """Note that a packet has arrived at `local`. A response or data (`in_session`) replaces earlier addresses."""
        key = source.host, source.port
        known = self._by_endpoint.get(key, ())
        if known == (local,):
            return
        if self.latest(source) not in (local, DEFAULT_SOURCE):
            self.changes += 1
        earlier = () if in_session else (each for each in known if each != local)
        self._by_endpoint[key] = (local, *earlier)[:MAX_CANDIDATES]
        self._by_host[source.host] = (local,)

    def resume(self, flows: Iterable[Flow]) -> None:
        """Adopt the addresses that the previous daemon has given to the kernel."""
        for flow in flows:
            if flow.local != DEFAULT_SOURCE:
                self.note_arrival(flow.to, flow.local, in_session=True)

    def latest(self, to: Endpoint) -> str:
        """The source address for data packets: where the receiver's last packet arrived."""
        known = self._by_endpoint.get((to.host, to.port)) or self._by_host.get(to.host)
        return known[0] if known else DEFAULT_SOURCE

    def candidates(self, to: Endpoint) -> Sequence[str]:
        """The source addresses for relayed handshakes and for answers to probes."""
        known = self._by_endpoint.get((to.host, to.port))
        return known or tuple(islice(self._sources_for(to), MAX_CANDIDATES)) or (DEFAULT_SOURCE,)

    def for_own_packet(self, to: Endpoint) -> Sequence[str]:
        """The source addresses for this node's own packets. They include the default, as this host may have moved."""
        latest = self.latest(to)
        is_default = latest == DEFAULT_SOURCE or latest in islice(self._sources_for(to), 1)
        # A NAT preserves the port only for the first source that uses it. After a change of uplink, a packet from the
        # remembered address would take that port, and leave a random one to WireGuard.
        return (latest,) if is_default else (DEFAULT_SOURCE, latest)

    def trim(self, is_member: Callable[[Endpoint], bool]) -> None:
        """Forget the endpoints of non-members if there are too many."""
        if len(self._by_endpoint) > self._trim_threshold:
            self._by_endpoint = {key: known for key, known in self._by_endpoint.items() if is_member(Endpoint(*key))}
            self._by_host = {host: self._by_host[host] for host, _ in self._by_endpoint}
            self._trim_threshold = len(self._by_endpoint) + MAX_NON_MEMBERS
