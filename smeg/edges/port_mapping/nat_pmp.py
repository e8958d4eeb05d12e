"""Implements a client for NAT-PMP (RFC 6886), for routers that do not support its successor, PCP."""

import struct
from ipaddress import IPv4Address
from typing import Any

from smeg.documents.endpoints import Endpoint
from smeg.edges.port_mapping.router import Epoch, InternalPort, Lease, clock, exchange
from smeg.errors import RemoteError

_HEADER = struct.Struct(">BBHI")
"""The header of every response: version, opcode, result, epoch time in seconds."""
_VERSION = 0
_ADDRESS_OPCODE = 0
_ADDRESS_RESPONSE = struct.Struct(">4s")
"""After the header: the router's external address."""
_OPCODES = {"UDP": 1, "TCP": 2}
_MAPPING_REQUEST = struct.Struct(">BBxxHHI")
"""Version, opcode, internal port, external port, lifetime in seconds."""
_MAPPING_RESPONSE = struct.Struct(">HHI")
"""After the header: internal port, external port, lifetime in seconds."""
_RESPONSE_BIT = 0x80
_UNSUPPORTED_RESULTS = 1, 5
"""Result codes for an unsupported version or opcode."""
_REFUSAL_REASONS = {2: "it is not allowed", 3: "it has no connection itself", 4: "it is out of resources"}


class NatPmp:
    """A `MappingClient` for one router."""

    def __init__(self, router: str) -> None:
        self._router = router
        self._epoch = Epoch()

    def open(self, port: InternalPort, external: int, seconds: int) -> Lease | None:
        """Create or renew a mapping. Returns None without a valid response. Raises `RemoteError` on a refusal."""
        address_request = bytes((_VERSION, _ADDRESS_OPCODE))
        response = self._request(_ADDRESS_OPCODE, address_request, _ADDRESS_RESPONSE)
        if response is None:
            return None
        (address,) = response

        mapping = self._map(port, external, seconds)
        if mapping is None:
            return None
        mapped_port, lifetime = mapping
        return Lease(Endpoint(str(IPv4Address(address)), mapped_port), lifetime)

    def close(self, port: InternalPort, external: int) -> bool:
        """Request the deletion. Returns whether the router is responsive, which a refusal also proves."""
        try:
            return self._map(port, external=0, seconds=0) is not None  # These values mean "delete".
        except RemoteError:
            return True

    def take_lost_flag(self) -> bool:
        return self._epoch.take_restart_flag()

    def _map(self, port: InternalPort, external: int, seconds: int) -> tuple[int, int] | None:
        """The external port, and the lifetime of its mapping in seconds."""
        protocol, internal = port
        opcode = _OPCODES[protocol]
        request = _MAPPING_REQUEST.pack(_VERSION, opcode, internal, external, seconds)
        response = self._request(opcode, request, _MAPPING_RESPONSE)
        if response is None:
            return None
        answered_internal, mapped_port, lifetime = response
        return (mapped_port, lifetime) if answered_internal == internal else None

    def _request(self, opcode: int, request: bytes, layout: struct.Struct) -> tuple[Any, ...] | None:
        """The response's fields after the header; None without a valid one. Raises `RemoteError` on a refusal."""
        response = exchange(self._router, lambda _: request)
        if len(response) < _HEADER.size or response[:2] != bytes((_VERSION, _RESPONSE_BIT | opcode)):
            return None
        _, _, result, epoch = _HEADER.unpack_from(response)
        self._epoch.observe(epoch, clock())
        if result in _UNSUPPORTED_RESULTS:
            return None
        if result != 0:
            reason = _REFUSAL_REASONS.get(result, f"its answer has the NAT-PMP result {result}")
            raise RemoteError("port-refused", f"the router does not open a port: {reason}")
        return layout.unpack_from(response, _HEADER.size) if len(response) >= _HEADER.size + layout.size else None
