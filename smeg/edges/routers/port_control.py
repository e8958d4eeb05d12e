"""The Port Control Protocol (PCP, RFC 6887), which asks a router to open ports. Each request and each answer is one
packet."""

from __future__ import annotations

import struct
from ipaddress import IPv6Address

from smeg.documents.endpoints import Endpoint
from smeg.edges.routers.router import Epoch, InternalPort, Lease, clock, exchange
from smeg.errors import RemoteError

_VERSION = 2
_MAP_OPCODE = 1
_ANSWER_BIT = 0x80
_PROTOCOLS = {"TCP": 6, "UDP": 17}
_REQUEST = struct.Struct(">BBxxI16s")
"""Version, opcode, lifetime in seconds, the client's address."""
_RESPONSE = struct.Struct(">BBxBII12x")
"""Version, opcode, result, lifetime in seconds, epoch time."""
_MAPPING = struct.Struct(">12sB3xHH16s")
"""Nonce, protocol, internal port, external port, external address."""
_ANYWHERE = IPv6Address("::ffff:0.0.0.0").packed
_UNSUPPORTED = 1, 4
"""Result codes for an unsupported version or opcode."""
_REFUSALS = {
    2: "it is not allowed",
    8: "it is out of resources",
    10: "this host has too many ports already",
    11: "it cannot provide such a port",
    12: "there is another router in between",
}


class PortControl:
    """A client for one router. The router lets a mapping be renewed or ended only with the `nonce` (12 bytes) that
    created it."""

    def __init__(self, router: str, nonce: bytes) -> None:
        self._router = router
        self._nonce = nonce
        self._epoch = Epoch()

    def open(self, port: InternalPort, external: int, seconds: int) -> Lease | None:
        """See `MappingClient.open`."""
        protocol, internal = port
        mapping = _MAPPING.pack(self._nonce, _PROTOCOLS[protocol], internal, external, _ANYWHERE)
        answer = exchange(self._router, lambda own: _REQUEST.pack(_VERSION, _MAP_OPCODE, seconds, own) + mapping)
        if len(answer) < _RESPONSE.size or answer[:2] != bytes((_VERSION, _ANSWER_BIT | _MAP_OPCODE)):
            return None
        _, _, result, granted, age = _RESPONSE.unpack_from(answer)
        self._epoch.observe(age, clock())
        if result in _UNSUPPORTED:
            return None
        if result != 0:
            why = _REFUSALS.get(result, f"its answer has the PCP result {result}")
            raise RemoteError("port-refused", f"the router does not open {protocol} port {external}: {why}")
        if len(answer) < _RESPONSE.size + _MAPPING.size:
            return None
        nonce, _, _, opened, address = _MAPPING.unpack_from(answer, _RESPONSE.size)
        outside = IPv6Address(address).ipv4_mapped
        if nonce != self._nonce or outside is None:
            return None
        return Lease(Endpoint(str(outside), opened), granted)

    def close(self, port: InternalPort, external: int) -> bool:
        try:
            return self.open(port, external, 0) is not None
        except RemoteError:
            return True

    def take_lost_flag(self) -> bool:
        return self._epoch.take_restart_flag()
