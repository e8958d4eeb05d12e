"""Detects that a foreign firewall drops all requests for a service that this host provides.

The health check cannot see that, because it does not arrive from the mesh. So members' new connections to the service's
ports are counted as in `dropped_packets.py`. All ports count together: a firewall may close one on purpose, such as the
UDP port of a web server.
"""

from collections import Counter
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv4Network

from actors.host.dropped_packets import POINTS, Drops, was_dropped
from actors.host.layout import Layout
from smeg.model.addressing.ipv4 import mapped
from smeg.model.host_setup.nft_text import MESHES, Chains
from smeg.model.routes.withheld_offers import FIREWALL_DROPS, Withheld


def counting_chains(layout: Layout) -> Chains:
    if not any(layout.service_addresses()):
        return
    for hook in ("input", "forward"):  # A container's published port is forwarded.
        for point, priority in POINTS.items():
            rules = ["ct state != new accept", f"iifname != {MESHES} accept", *_counting_rules(layout, point)]
            yield f"count_services_{hook}_{point}", f"filter hook {hook} priority {priority}", rules


def _counting_rules(layout: Layout, point: str) -> Iterator[str]:
    for service, own in layout.service_addresses():
        # Users avoid a last resort, so a request to its own address has to count as well.
        to_service = f"ct original ip daddr {{ {service.address}, {own} }}"
        for each in service.ports:
            to_port = f"meta l4proto {each.protocol} ct original proto-dst {each.ports}"
            yield f"{to_service} {to_port} counter name {_counter(service.address, point)}"


def _counter(service: IPv4Address, point: str) -> str:
    return f"service_{service.packed.hex()}_{point}"


class BlockedServices:
    """Marks a service whose requests keep being dropped, until one passes. Silence does not end the mark, because it
    is the mark that keeps the users away."""

    def __init__(self) -> None:
        self.served: list[IPv4Address] = []
        self._drops: dict[IPv4Address, Drops] = {}
        self._blocked: set[IPv4Address] = set()

    @property
    def impairments(self) -> Withheld:
        return {mapped(IPv4Network(address)): FIREWALL_DROPS for address in self._blocked}

    def record(self, increments: Counter[str], now: float) -> None:
        """`increments` has the growth of each counter since the last call."""
        before, self._drops = self._drops, {}
        for address in self.served:
            counts = {point: increments[_counter(address, point)] for point in POINTS}
            if counts["passed"]:
                self._blocked.discard(address)
                continue
            drops = before.get(address)
            if was_dropped(counts):
                drops = Drops(first_at=drops.first_at if drops else now, last_at=now)
            if drops and not drops.has_expired(now):
                self._drops[address] = drops
                if drops.is_persistent(now):
                    self._blocked.add(address)
