"""Builds each member's `PathState` from the negotiated paths, the tunnels over TCP and the last poll of WireGuard."""

from __future__ import annotations

from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.tunnels.path_state import LOCALHOST, NO_AGREEMENT, PathState


def path_states(paths: m.PathsChanged, tcp: m.TcpTunnels, seen: m.TunnelsPolled) -> dict[NodeKey, PathState]:
    """Members on a working default path are left out."""
    keys = {*paths.agreements, *tcp.all(), *seen.silent, *seen.silent_through_relay, *seen.roamed_relays}
    return {
        key: PathState(
            paths.agreements.get(key, NO_AGREEMENT),
            _local(tcp.initiated.get(key)),
            _local(tcp.accepted.get(key)),
            seen.silent.get(key),
            key in seen.silent_through_relay,
            seen.roamed_relays.get(key),
            seen.diagnoses.get(key),
        )
        for key in sorted(keys)
    }


def _local(port: int | None) -> Endpoint | None:
    return None if port is None else Endpoint(LOCALHOST, port)
