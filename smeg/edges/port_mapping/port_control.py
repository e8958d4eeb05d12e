"""Implements a client for the MAP opcode of the Port Control Protocol (PCP, RFC 6887)."""

import struct
from ipaddress import IPv6Address

from smeg.documents.endpoints import Endpoint
from smeg.edges.port_mapping.router import Epoch, InternalPort, Lease, clock, exchange
from smeg.errors import RemoteError

_VERSION = 2
_MAP_OPCODE = 1
_RESPONSE_BIT = 0x80
_PROTOCOLS = {"TCP": 6, "UDP": 17}
_REQUEST = struct.Struct(">BBxxI16s")
"""Version, opcode, lifetime in seconds, the client's address."""
_RESPONSE = struct.Struct(">BBxBII12x")
"""Version, opcode, result, lifetime in seconds, epoch time."""
_MAPPING = struct.Struct(">12sB3xHH16s")
"""Nonce, protocol, internal port, external port, external address."""
_ANY_IPV4_ADDRESS = IPv6Address("::ffff:0.0.0.0").packed
_UNSUPPORTED_RESULTS = 1, 4
"""Result codes for an unsupported version or opcode."""
_REFUSAL_REASONS = {
    2: "it is not allowed",
    8: "it is out of resources",
    10: "this host has too many ports already",
    11: "it cannot provide such a port",
    12: "there is another router in between",
}


class PortControl:
    """Manages port mappings on one router. Only the 12-byte `nonce` that created a mapping can renew or delete it."""

    def __init__(self, router: str, nonce: bytes) -> None:
        self._router = router
        self._nonce = nonce
        self._epoch = Epoch()

    def open(self, port: InternalPort, external: int, seconds: int) -> Lease | None:
        """Create or renew a mapping. Returns None without a valid PCP response. Raises `RemoteError` on a refusal."""
        protocol, internal = port
        mapping = _MAPPING.pack(self._nonce, _PROTOCOLS[protocol], internal, external, _ANY_IPV4_ADDRESS)
        response = exchange(self._router, lambda own: _REQUEST.pack(_VERSION, _MAP_OPCODE, seconds, own) + mapping)
        if len(response) < _RESPONSE.size or response[:2] != bytes((_VERSION, _RESPONSE_BIT | _MAP_OPCODE)):
            return None
        _, _, result, lifetime, epoch = _RESPONSE.unpack_from(response)
        self._epoch.observe(epoch, clock())
        if result in _UNSUPPORTED_RESULTS:
            return None
        if result != 0:
            reason = _REFUSAL_REASONS.get(result, f"its answer has the PCP result {result}")
            raise RemoteError("port-refused", f"the router does not open {protocol} port {external}: {reason}")
        if len(response) < _RESPONSE.size + _MAPPING.size:
            return None
        nonce, _, _, assigned_port, address = _MAPPING.unpack_from(response, _RESPONSE.size)
        external_address = IPv6Address(address).ipv4_mapped
        if nonce != self._nonce or external_address is None:
            return None
        return Lease(Endpoint(str(external_address), assigned_port), lifetime)

    def close(self, port: InternalPort, external: int) -> bool:
        """Delete the mapping, by a lifetime of 0. Returns whether the router responded, even with a refusal."""
        try:
            return self.open(port, external, 0) is not None
        except RemoteError:
            return True

    def take_lost_flag(self) -> bool:
        """Whether the router has restarted, and so lost its mappings, since the last call."""
        return self._epoch.take_restart_flag()
