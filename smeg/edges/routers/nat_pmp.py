"""NAT-PMP (RFC 6886), the predecessor of PCP, for routers that do not support PCP. Each request and each answer is one
packet."""

from __future__ import annotations

import struct
from ipaddress import IPv4Address
from typing import Any

from smeg.documents.endpoints import Endpoint
from smeg.edges.routers.router import Epoch, InternalPort, Lease, clock, exchange
from smeg.errors import RemoteError

_HEADER = struct.Struct(">BBHI")
"""The header of every answer: version, opcode, result, epoch time in seconds."""
_ADDRESS_REQUEST = b"\0\0"
"""Version, opcode."""
_ADDRESS_ANSWER = struct.Struct(">4s")
"""After the header: the router's external address."""
_OPCODES = {"UDP": 1, "TCP": 2}
_MAPPING_REQUEST = struct.Struct(">BBxxHHI")
"""Version, opcode, internal port, external port, lifetime in seconds."""
_MAPPING_ANSWER = struct.Struct(">HHI")
"""After the header: internal port, external port, lifetime in seconds."""
_ANSWER_BIT = 0x80
_UNSUPPORTED = 1, 5
"""Result codes for an unsupported version or opcode."""
_REFUSALS = {2: "it is not allowed", 3: "it has no connection itself", 4: "it is out of resources"}


class NatPmp:
    """A client for one router."""

    def __init__(self, router: str) -> None:
        self._router = router
        self._epoch = Epoch()

    def open(self, port: InternalPort, external: int, seconds: int) -> Lease | None:
        """See `MappingClient.open`."""
        address = self._ask(0, _ADDRESS_REQUEST, _ADDRESS_ANSWER)
        mapped = self._map(port, external, seconds) if address is not None else None
        if address is None or mapped is None:
            return None
        return Lease(Endpoint(str(IPv4Address(address[0])), mapped[0]), mapped[1])

    def close(self, port: InternalPort, external: int) -> bool:
        # A request that ends a mapping has 0 as external port and as lifetime.
        try:
            return self._map(port, 0, 0) is not None
        except RemoteError:
            return True

    def take_lost_flag(self) -> bool:
        return self._epoch.take_restart_flag()

    def _map(self, port: InternalPort, external: int, seconds: int) -> tuple[int, int] | None:
        """The external port, and the lifetime of its mapping in seconds."""
        protocol, internal = port
        opcode = _OPCODES[protocol]
        answer = self._ask(opcode, _MAPPING_REQUEST.pack(0, opcode, internal, external, seconds), _MAPPING_ANSWER)
        return (answer[1], answer[2]) if answer is not None and answer[0] == internal else None

    def _ask(self, opcode: int, request: bytes, form: struct.Struct) -> tuple[Any, ...] | None:
        """Send a request. Returns the fields after the header of the answer, or None if there is no valid answer.
        Raises `RemoteError` if the router refuses."""
        answer = exchange(self._router, lambda _: request)
        if len(answer) < _HEADER.size or answer[:2] != bytes((0, _ANSWER_BIT | opcode)):
            return None
        _, _, result, age = _HEADER.unpack_from(answer)
        self._epoch.observe(age, clock())
        if result in _UNSUPPORTED:
            return None
        if result != 0:
            why = _REFUSALS.get(result, f"its answer has the NAT-PMP result {result}")
            raise RemoteError("port-refused", f"the router does not open a port: {why}")
        return form.unpack_from(answer, _HEADER.size) if len(answer) >= _HEADER.size + form.size else None
