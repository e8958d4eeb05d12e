"""Limits the MTU of each path to what this host can send to the tunnel's endpoint without fragments.

Probes do not find this limit, because the kernel fragments a single packet, and the probe is answered. But the kernel
refuses a batch of such packets (UDP GSO), so a WireGuard that sends batches would carry next to nothing.
If not even `MIN_MTU` fits, fragments are needed, and the meter turns batches off while that path is in use.
"""

from collections.abc import Callable, Mapping

from msgspec import Struct

from actors.wireguard_device.probing.path_mtu import CHECK_INTERVAL
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.tunnels.interface import MIN_MTU

_OVERHEAD_OVER_IPV4 = 60
_OVERHEAD_OVER_IPV6 = 80
"""Bytes of the IP, UDP and WireGuard headers."""
_PADDING_MULTIPLE = 16
"""WireGuard pads a packet to a multiple of so many bytes, but not beyond the MTU of its interface."""
RAISE_DELAY = 2 * CHECK_INTERVAL
"""Seconds before a limit is raised. The kernel forgets an ICMP error after ten minutes. Within this delay a probe
causes the next one, so that no transfer has to stall for it."""


class _Limit(Struct, frozen=True):
    mtu: int
    """It may be below `MIN_MTU`."""
    seen_at: float


class UplinkMtus:
    """Remembers the limit of each path. `mtu_to` is `Underlay.mtu_to`. Times are monotonic seconds."""

    def __init__(self, mtu_to: Callable[[Endpoint], int | None]) -> None:
        self._mtu_to = mtu_to
        self._limits: dict[NodeKey, _Limit] = {}

    def update(self, endpoints: Mapping[NodeKey, Endpoint], interface_mtu: int, now: float) -> None:
        """Look up the limits of the paths in use. `endpoints` says where WireGuard sends the packets of each."""
        fitting = {endpoint: self._fitting_mtu(endpoint, interface_mtu) for endpoint in set(endpoints.values())}
        for key, endpoint in endpoints.items():
            mtu = fitting[endpoint]
            if mtu is None:
                continue
            known = self._limits.get(key)
            if known is None or mtu <= known.mtu or now >= known.seen_at + RAISE_DELAY:
                self._limits[key] = _Limit(mtu, now)
        self._limits = {key: limit for key, limit in self._limits.items() if limit.mtu < interface_mtu}

    def keep_only(self, exists: Callable[[NodeKey], bool]) -> None:
        self._limits = {key: limit for key, limit in self._limits.items() if exists(key)}

    def mtus(self) -> dict[NodeKey, int]:
        """The limits that are below the MTU of the interface. That of an idle path stays, for its next transfer."""
        return {key: max(limit.mtu, MIN_MTU) for key, limit in self._limits.items()}

    def needs_fragments(self, now: float) -> bool:
        """Whether a path was recently used on which the smallest MTU does not fit."""
        recent = (limit for limit in self._limits.values() if now < limit.seen_at + RAISE_DELAY)
        return any(limit.mtu < MIN_MTU for limit in recent)

    def _fitting_mtu(self, endpoint: Endpoint, interface_mtu: int) -> int | None:
        outer_mtu = self._mtu_to(endpoint)
        if outer_mtu is None:
            return None
        overhead = _OVERHEAD_OVER_IPV6 if ":" in endpoint.host else _OVERHEAD_OVER_IPV4
        room = outer_mtu - overhead
        if room >= interface_mtu:
            return interface_mtu
        return room - room % _PADDING_MULTIPLE
