"""Fakes a WireGuard `Backend` in memory, for the simulator and for users who may not create an interface.

As in the real backends, each allowed IP belongs to one peer, and port 0 means any port. Nothing on the host changes.
"""

from collections.abc import Mapping
from ipaddress import IPv6Network
from zlib import crc32

from smeg.documents.keys import x25519_public
from smeg.edges.wireguard.errors import check_mtu, check_name
from smeg.model.tunnels.interface import InterfaceSpec, InterfaceState, Operation, PeerStats, SetInterface, Table
from smeg.model.tunnels.interface_model import InterfaceModel
from smeg.problems.interfaces import INTERFACE_GONE

_FIRST_DYNAMIC_PORT = 49152  # RFC 6335, section 6.


class DryRunBackend:
    kind = "dry-run"

    def __init__(self) -> None:
        self._model: InterfaceModel | None = None

    def open(self, spec: InterfaceSpec) -> None:
        check_name(spec.name)
        check_mtu(spec.name, spec.mtu)
        # The port is derived from the name, so that simulated runs can be repeated exactly.
        default_port = _FIRST_DYNAMIC_PORT + crc32(spec.name.encode()) % (0x10000 - _FIRST_DYNAMIC_PORT)
        state = InterfaceState(
            public_key=x25519_public(spec.private_key),
            listen_port=spec.listen_port or default_port,
            mtu=spec.mtu,
            up=True,
            addresses=(),
            routes=(),
            peers={},
        )
        self._model = InterfaceModel(state)

    def read(self) -> InterfaceState:
        return self._require_open().state()

    def apply(self, operations: tuple[Operation, ...]) -> None:
        model = self._require_open()
        for operation in operations:
            if isinstance(operation, SetInterface):
                check_mtu("the interface", operation.mtu)
            model.apply((operation,))

    def handshakes(self) -> Mapping[bytes, PeerStats]:
        return {key: PeerStats(peer.endpoint, age=None, received=0, sent=0) for key, peer in self.read().peers.items()}

    def limit_packet_sizes(self, sizes: Mapping[tuple[Table, IPv6Network], int]) -> None:
        pass

    def close(self) -> None:
        self._model = None

    def _require_open(self) -> InterfaceModel:
        if self._model is None:
            raise INTERFACE_GONE.error("the interface is not open")
        return self._model
