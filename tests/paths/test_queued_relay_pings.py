"""A relay whose pings wait behind this host's upload is not suspected while it delivers the data of other members."""

from math import inf

import pytest

from smeg.documents.endpoints import Endpoint
from smeg.model.timeouts import TimeoutMargin
from smeg.model.tunnels.interface import PeerStats
from smeg.paths.endpoint_search import LONGEST_QUEUE_WAIT, PING_INTERVAL, TUNNEL_SUSPECTED_AFTER, EndpointSearches

OWN, RELAY, OTHER_RELAY, MEMBER = (bytes([letter]) * 32 for letter in b"abcd")
ENDPOINT = Endpoint("192.0.2.1", 51820)
DATA, INITIATION = 1000, 148
"""The bytes that come from the member between two polls."""


def relay_is_suspected_at(member_sends=DATA, until=inf, through=RELAY, relay_answers_from=inf) -> float:
    """The host sends to the relay and to the member from time 0. `inf` if the relay is never suspected."""
    margin = TimeoutMargin[bytes]()
    margin.relays_to = {MEMBER: (through, through)}.get
    searches = EndpointSearches(OWN, margin)
    searches.set_peers([RELAY, OTHER_RELAY, MEMBER], relayed=[MEMBER])
    from_member = 0
    from_relay = 0
    for poll in range(-1, 50):
        now = poll * PING_INTERVAL
        from_member += member_sends if now < until else 0
        from_relay += DATA if now >= relay_answers_from else 0
        sent = DATA * (poll + 1)
        age = 30.0 + now
        stats = {RELAY: PeerStats(ENDPOINT, age, from_relay, sent), MEMBER: PeerStats(ENDPOINT, age, from_member, sent)}
        searches.update(stats, now)
        if RELAY in searches.pending:
            return now
        is_waiting = 0 <= now < relay_answers_from
        assert (RELAY in searches.to_ping) == is_waiting
    return inf


def test_a_late_reply_prevents_the_suspicion_of_a_relay_that_forwards() -> None:
    assert relay_is_suspected_at(relay_answers_from=2 * TUNNEL_SUSPECTED_AFTER) == inf


def test_a_relay_that_forwards_but_has_lost_its_own_session_is_suspected_later() -> None:
    assert relay_is_suspected_at() == pytest.approx(TUNNEL_SUSPECTED_AFTER + LONGEST_QUEUE_WAIT)


@pytest.mark.parametrize("traffic", [{"until": 0.1}, {"member_sends": INITIATION}, {"through": OTHER_RELAY}], ids=str)
def test_a_relay_that_delivers_no_data_is_suspected_in_the_usual_time(traffic) -> None:
    assert relay_is_suspected_at(**traffic) == pytest.approx(TUNNEL_SUSPECTED_AFTER)
