"""Concludes from one test handshake why a tunnel does not answer. The first cause that the evidence supports counts."""

from msgspec import Struct

from actors.wireguard_device.diagnosis.steps import Report
from smeg.model.tunnels.path_state import Cause, Diagnosis

CLOCK_TOLERANCE = 5
"""Seconds by which two clocks may seem to differ because the report took time."""


class Observation(Struct, frozen=True):
    """What the initiator of the test knows by itself."""

    was_sent: bool
    """Whether the handshake was sent. That takes a usable endpoint and, through a relay, the capability NET_RAW."""
    was_answered: bool
    is_relayed: bool
    is_stuck: bool
    """Whether no path at all works between the two ends."""
    udp_works_elsewhere: bool
    """Whether the other end is a peer, and another member has answered by UDP since the tunnel stopped answering."""
    wall: int
    """Unix time."""


def diagnose(own: Observation, report: Report | None) -> Diagnosis:
    """The other end reports if the handshake `has_arrived` at its port, and if WireGuard `has_accepted` any packet."""
    if own.was_answered:
        return Diagnosis(Cause.ANSWERED)
    if report is None:
        return Diagnosis(Cause.NO_REPORT)
    if not own.was_sent and not own.is_relayed:
        return Diagnosis(Cause.NO_ENDPOINT)
    if not report.knows_key:
        return Diagnosis(Cause.UNKNOWN_KEY)

    has_arrived = own.was_sent and report.has_arrived
    # While another path works, the accepted packets may have taken that one.
    if report.has_accepted and (has_arrived or own.is_stuck):
        return Diagnosis(Cause.ANSWERS_LOST)
    lacks_net_raw = not own.was_sent or report.has_arrived is None
    if lacks_net_raw:
        return Diagnosis(Cause.UNWATCHED)  # One end could not capture packets, so the loss cannot be located.

    if has_arrived:
        # WireGuard refuses a handshake that is dated before the sender's last one.
        seconds_behind = report.wall - own.wall
        if seconds_behind > CLOCK_TOLERANCE:
            return Diagnosis(Cause.CLOCK_BEHIND, seconds_behind)
        return Diagnosis(Cause.REFUSED)

    if own.is_relayed:
        return Diagnosis(Cause.LOST_NEAR_RELAY)
    return Diagnosis(Cause.PORT_CLOSED if own.udp_works_elsewhere else Cause.NOT_ARRIVING)
