"""Builds each member's `PathState` from the negotiated paths, the tunnels over TCP and the last poll of WireGuard."""

from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.tunnels.path_state import LOCALHOST, NO_AGREEMENT, PathState


def path_states(paths: m.PathsChanged, tcp: m.TcpTunnels, poll: m.TunnelsPolled) -> dict[NodeKey, PathState]:
    """Members on a working default path are left out. The tunnels to `silent` members do not answer, and WireGuard
    reaches the `roamed_relays` at other endpoints than the configured ones."""
    keys = {*paths.agreements, *tcp.all(), *poll.silent, *poll.silent_through_relay, *poll.roamed_relays}
    return {
        key: PathState(
            agreement=paths.agreements.get(key, NO_AGREEMENT),
            initiated_tcp=_local_endpoint(tcp.initiated.get(key)),
            accepted_tcp=_local_endpoint(tcp.accepted.get(key)),
            silence=poll.silent.get(key),
            is_silent_through_relay=key in poll.silent_through_relay,
            roamed_to=poll.roamed_relays.get(key),
            diagnosis=poll.diagnoses.get(key),
        )
        for key in sorted(keys)
    }


def _local_endpoint(port: int | None) -> Endpoint | None:
    return None if port is None else Endpoint(LOCALHOST, port)
