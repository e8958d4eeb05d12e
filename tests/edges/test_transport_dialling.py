"""Dialling other nodes: which endpoints are tried, how often, and when a connection ends."""

import os
import select
import socket
import time
from ipaddress import ip_address
from itertools import pairwise

import pytest
import zmq

from actors.gossip.edges.curve import Stage
from actors.gossip.edges.dialler import RETURN_JITTER
from actors.gossip.edges.events import (
    AddressReported,
    ClosedIdle,
    Connected,
    ConnectFailed,
    Disconnected,
    InboundClosed,
    Reason,
    TcpConnected,
)
from actors.gossip.edges.limits import Limits
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import new_secret, x25519_public
from smeg.errors import LocalError
from smeg.util.schedule import Schedule
from tests.edges.transport_checks import reasons_of_failed_dials, waits_without_routes
from tests.edges.transports import HOST, MESH, Outside, free_port, in_namespace, until
from tests.helpers.child_calls import call_in_child
from tests.helpers.left_out import need, need_address
from tests.helpers.nodes import GENEROUS

KEY = x25519_public(new_secret(os.urandom))
"""No node has this key."""


def test_the_next_endpoint_is_tried_when_one_refuses_or_says_nothing(outside: Outside) -> None:
    server, client = outside.node(), outside.node()
    refusing, silent = Endpoint(HOST, free_port()), Endpoint(HOST, outside.silent_port())
    client.transport.dial(server.key, (refusing, silent, server.at()), time.monotonic())

    assert until(lambda: client.events_of(Connected), server, client)
    events = [event for event in client.events if not isinstance(event, (TcpConnected, AddressReported))]
    assert events[:2] == [
        ConnectFailed(server.key, refusing, Reason.REFUSED),
        ConnectFailed(server.key, silent, Reason.HANDSHAKE_TIMEOUT),
    ]
    # On a busy machine the handshake with the server may time out, too. Then there is another round.
    assert events[2].endpoint == server.at()
    assert events[-1] == Connected(server.key, server.at())


@pytest.mark.parametrize("host", [HOST, "::1"])
def test_a_dialling_node_learns_from_which_address_it_came(outside: Outside, host: str) -> None:
    need_address(host)
    server, client = outside.node(), outside.node()
    client.dial(server, host)
    assert until(lambda: client.events_of(AddressReported), server, client)
    assert client.events_of(AddressReported) == [AddressReported(server.key, ip_address(host).packed)]
    assert server.events_of(AddressReported) == []


def test_a_restarted_daemon_is_seen_as_lost_then_refusing_then_connected(outside: Outside) -> None:
    server, client = outside.pair()
    server.transport.close()
    assert until(lambda: client.events_of(Disconnected) and client.refusals(), client)
    assert not client.transport.send(server.key, MESH, b"M", b"x")

    again = outside.node(port=server.transport.port, curve=server.curve)
    assert until(lambda: len(client.events_of(Connected)) == 2, again, client)


def test_attempts_are_spread_ever_further_apart_with_jitter(outside: Outside) -> None:
    client = outside.node(Limits(min_backoff=0.1, max_backoff=2.0, connect_timeout=500.0, min_hello_reply_wait=500.0))
    gone = Endpoint(HOST, free_port())
    now, waits = 1000.0, []
    client.transport.dial(KEY, (gone,), now)
    for _ in range(8):
        deadline = time.monotonic() + GENEROUS
        while not client.events:
            assert time.monotonic() < deadline
            zmq.zmq_poll([(client.transport.descriptor(), zmq.POLLIN)], 10)
            client.step(now)
        again = client.deadline
        assert again is not None
        waits.append(again - now)
        client.step(again - 0.01)
        assert (client.events, client.deadline) == ([ConnectFailed(KEY, gone, Reason.REFUSED)], again)
        client.events.clear()
        now = again
        client.transport.act(Schedule(now))

    for number, wait in enumerate(waits, start=1):
        most = min(2.0, 0.1 * 2**number)
        assert most / 2 - 1e-6 <= wait <= most + 1e-6
    assert len({round(wait / min(2.0, 0.1 * 2**number), 6) for number, wait in enumerate(waits, 1)}) > 4


def test_a_host_that_is_late_with_handshakes_gets_ever_more_time_until_it_has_answered(outside: Outside) -> None:
    limits = Limits(min_handshake=3.0, min_backoff=1.0, max_backoff_if_accepted=1.0)
    server, client = outside.node(), outside.node(limits)
    now = 1000.0
    client.transport.dial(server.key, (server.at(),), now)

    def run_until(kind, *others) -> None:
        """The client's clock stands still."""
        client.events.clear()
        assert until(lambda: client.step(now) or client.events_of(kind), *others)

    def timeouts_of_a_connection(count: int) -> list[float]:
        """The server's sockets accept a connection, but nobody answers the request for access."""
        nonlocal now
        run_until(TcpConnected)
        connected_at, timeouts = now, []
        for _ in range(count):
            now = client.deadline
            timeouts.append(now - connected_at)
            run_until(ConnectFailed)
        return timeouts

    assert timeouts_of_a_connection(3) == pytest.approx([3.0, 6.0, 12.0])
    now = client.deadline
    assert timeouts_of_a_connection(1) == pytest.approx([12.0])
    now = client.deadline
    run_until(Connected, server)
    server.transport.close()
    server = outside.node(port=server.transport.port, curve=server.curve)
    run_until(Disconnected)
    now = client.deadline
    assert timeouts_of_a_connection(1) == pytest.approx([3.0])
    run_until(Connected, server)
    assert not client.events_of(TcpConnected), "the handshake that was late has gone on"


SEGMENT = (
    "ip link set lo up && ip link add near type veth peer name far && ip link set near up && ip link set far up"
    " && ip addr add 192.0.2.1/24 dev near && ip addr add 2001:db8::1/64 dev near nodad"
    " && sysctl -qw net.ipv4.neigh.near.retrans_time_ms=50 net.ipv6.neigh.near.retrans_time_ms=50"
)


@pytest.mark.slow
def test_a_host_that_nobody_finds_on_the_segment_is_unreachable_and_one_that_refuses_is_not() -> None:
    """The kernel gives up after three requests for the hardware address. Here this happens soon, elsewhere it takes
    seconds."""
    hosts = ["192.0.2.2", "192.0.2.1", "2001:db8::2", "2001:db8::1"]
    assert call_in_child(reasons_of_failed_dials, hosts, wrapper=in_namespace(SEGMENT)) == {
        "192.0.2.2": Reason.UNREACHABLE,
        "192.0.2.1": Reason.REFUSED,
        "2001:db8::2": Reason.UNREACHABLE,
        "2001:db8::1": Reason.REFUSED,
    }


def test_a_key_that_is_no_longer_at_an_endpoint_does_not_make_the_new_key_fail(outside: Outside) -> None:
    server, client, now = outside.node(), outside.node(), time.monotonic()
    client.transport.dial(x25519_public(new_secret(os.urandom)), (server.at(),), now)
    client.transport.dial(server.key, (server.at(),), now)
    client.step(now)
    assert server.key not in {event.curve for event in client.events_of(ConnectFailed)}
    assert until(lambda: client.events_of(Connected), server, client)


def test_in_a_new_network_the_wait_between_attempts_ends(outside: Outside) -> None:
    patient = Limits(min_backoff=0.02, max_backoff=1000.0)
    client, now = outside.node(patient), time.monotonic()
    client.transport.dial(x25519_public(new_secret(os.urandom)), (Endpoint(HOST, free_port()),), now)
    for _ in range(100):
        now = max(now, client.deadline or now)
        client.step(now)
        if client.deadline > now + 10:
            break
    assert client.deadline > now + 10
    client.transport.reset_backoff(now)
    client.step(now)
    assert client.deadline <= now + patient.min_backoff


def test_the_news_that_a_node_is_back_ends_the_wait_for_it_and_for_no_other(outside: Outside) -> None:
    client, now = outside.node(Limits(min_backoff=1000.0, max_backoff=1000.0)), time.monotonic()
    back, still_gone = (x25519_public(new_secret(os.urandom)) for _ in range(2))
    for key in (back, still_gone):
        client.transport.dial(key, (Endpoint(HOST, free_port()),), now)
    assert until(lambda: len(client.events_of(ConnectFailed)) == 2, client)
    client.transport.nodes_returned([back], now - RETURN_JITTER)
    assert until(lambda: len(client.events_of(ConnectFailed)) > 2, client)
    assert [event.curve for event in client.events_of(ConnectFailed)[2:]] == [back]


def test_after_a_change_of_the_port_the_former_port_stays_open_with_its_connections(outside: Outside) -> None:
    server, client = outside.pair()
    first, second, third = server.transport.port, free_port(), free_port()
    for port in (second, first, second):
        server.transport.listen("*", port)
    assert client.transport.send(server.key, MESH, b"M", b"still connected")
    assert until(lambda: server.messages, server, client)
    assert not client.events_of(Disconnected)
    server.transport.listen("*", third)
    assert until(lambda: Endpoint(HOST, first) in client.refusals(), server, client)


def test_one_endpoint_for_two_keys_serves_the_first_and_fails_the_second(outside: Outside) -> None:
    server, client = outside.pair()
    liar = x25519_public(new_secret(os.urandom))
    client.transport.dial(liar, (server.at("::ffff:127.0.0.1"),), time.monotonic())
    assert until(client.reasons, server, client)
    assert client.reasons() == {Reason.NO_HANDSHAKE}

    assert client.transport.send(server.key, MESH, b"M", b"still connected")
    assert until(lambda: server.messages, server, client)


@pytest.mark.parametrize("host", ["example.org", "fe80::1%lo", "0.0.0.0", "::", "ff02::1", "", "127.0.0.1:1;::2"])
def test_an_endpoint_that_is_no_usable_address_is_refused(outside: Outside, host: str) -> None:
    client = outside.node()
    client.transport.dial(KEY, (Endpoint(host, 1000), Endpoint(HOST, 0)), time.monotonic())
    client.step()

    assert client.events == [
        ConnectFailed(KEY, Endpoint(host, 1000), Reason.BAD_ENDPOINT),
        ConnectFailed(KEY, Endpoint(HOST, 0), Reason.BAD_ENDPOINT),
    ]


def test_no_more_keys_are_dialled_than_the_limit(outside: Outside) -> None:
    client = outside.node(Limits(max_outbound=1))
    one, two = Endpoint(HOST, outside.silent_port()), Endpoint(HOST, outside.silent_port())
    client.transport.dial(KEY, (one,), time.monotonic())
    client.transport.dial(bytes(31) + b"\1", (two,), time.monotonic())
    client.step()

    # The first connection may have been accepted by now.
    refused = [event for event in client.events if isinstance(event, ConnectFailed)]
    assert refused == [ConnectFailed(bytes(31) + b"\1", two, Reason.TOO_MANY)]
    with pytest.raises(LocalError, match="32 bytes"):
        client.transport.dial(b"short", (one,), time.monotonic())


@pytest.mark.slow
def test_an_idle_connection_is_closed_and_one_that_is_used_is_not(outside: Outside) -> None:
    limits = Limits(idle_timeout=0.5)
    server, client = outside.pair(limits)
    used = [time.monotonic()]

    def use() -> bool:
        client.transport.send(server.key, MESH, b"M", b"x")
        used.append(time.monotonic())
        return used[-1] > used[0] + 1.0

    assert until(use, server, client)
    # On a busy machine, this process may be unable to use the connection for that long.
    rested = max(later - sooner for sooner, later in pairwise(used))
    assert not client.events_of(ClosedIdle) or rested > limits.idle_timeout / 2
    assert until(lambda: client.events_of(ClosedIdle), server, client)
    assert until(lambda: server.count("connections-in") == 0, server, client)
    assert not client.transport.reaches(server.key)
    assert not server.transport.reaches(client.key)
    assert client.deadline is None


@pytest.mark.slow
def test_an_unused_connection_that_the_server_keeps_cutting_is_given_up(outside: Outside) -> None:
    server = outside.node(Limits(non_member_lifetime=0.1))
    client = outside.node(Limits(idle_timeout=1.0, max_backoff_if_accepted=0.1))
    client.transport.dial(server.key, (Endpoint(HOST, server.transport.port),), time.monotonic())
    assert until(lambda: client.count("dialled") == 0, server, client)


def test_an_unreachable_key_is_no_longer_dialled_when_nothing_asks_for_it(outside: Outside) -> None:
    client = outside.node(Limits(idle_timeout=0.5, min_backoff=0.02, max_backoff=0.1))
    client.transport.dial(KEY, (Endpoint(HOST, free_port()),), time.monotonic())

    assert until(lambda: len(client.refusals()) >= 2, client)
    assert until(lambda: client.count("dialled") == 0, client)
    assert client.deadline is None


def test_dialling_again_out_of_turn_waits_for_nothing_and_changes_no_turn(outside: Outside) -> None:
    client = outside.node(Limits(min_backoff=50.0, max_backoff=50.0))
    first, second = Endpoint(HOST, free_port()), Endpoint(HOST, free_port())
    client.transport.dial(KEY, (first, second), time.monotonic())
    assert until(lambda: client.refusals() == [first], client)

    again = client.deadline
    assert client.transport.redial(KEY, (first, second), first, time.monotonic()) == (first, second)
    assert until(lambda: client.refusals() == [first, first], client)
    assert again is not None
    assert until(lambda: (client.deadline or 0.0) >= again, client)
    client.transport.redial(KEY, (first, second), None, time.monotonic())
    assert until(lambda: client.refusals() == [first, first, second], client)


def test_a_host_that_does_not_answer_is_given_up_before_one_that_lets_itself_be_connected_with(
    outside: Outside,
) -> None:
    client = outside.node(Limits(connect_timeout=0.2, min_hello_reply_wait=30.0, min_handshake=30.0))
    hole, silent = Endpoint(HOST, outside.black_hole()), Endpoint(HOST, outside.silent_port())
    client.transport.dial(KEY, (hole, silent), time.monotonic())

    assert until(lambda: client.events, client)
    assert client.events == [ConnectFailed(KEY, hole, Reason.UNREACHABLE)]
    assert until(lambda: (client.deadline or 0.0) > time.monotonic() + 20.0, client)


def test_the_end_of_a_members_last_inbound_connection_is_reported(outside: Outside) -> None:
    server, client = outside.pair()
    assert until(lambda: server.transport.reaches(client.key), server, client)
    client.transport.close()

    assert until(lambda: server.events_of(InboundClosed), server)
    assert server.events_of(InboundClosed) == [InboundClosed(client.key)]
    assert not server.transport.reaches(client.key)


def test_a_connection_that_this_node_cuts_is_not_reported_as_closed(outside: Outside) -> None:
    server, stranger = (
        outside.node(Limits(non_member_lifetime=0.3)),
        outside.node(Limits(min_backoff=50.0, max_backoff=50.0)),
    )
    stranger.dial(server)

    assert until(lambda: stranger.events_of(Disconnected) and server.count("connections-in") == 0, server, stranger)
    assert not server.events_of(InboundClosed)


@pytest.mark.parametrize("host", [HOST, "::1"])
def test_connections_from_an_address_that_this_host_has_lost_are_made_anew_at_once(outside: Outside, host: str) -> None:
    need_address(host)
    server, client = outside.node(), outside.node()
    server.transport.admit(frozenset({client.key}))
    client.dial(server, host)
    assert until(lambda: server.transport.reaches(client.key) and client.events_of(Connected), server, client)
    client.transport.addresses_lost({"192.0.2.1"}, time.monotonic())
    assert client.transport.reaches(server.key), "that was another one"
    client.transport.addresses_lost({host}, time.monotonic())
    assert not client.transport.reaches(server.key)

    assert until(lambda: len(client.events_of(Connected)) == 2, server, client)
    assert len(client.events_of(Disconnected)) == 1


def test_an_inbound_connection_to_a_lost_address_is_no_longer_used(outside: Outside) -> None:
    server, client = outside.pair()
    assert until(lambda: server.transport.reaches(client.key), server, client)
    server.transport.addresses_lost({HOST}, time.monotonic())
    assert not server.transport.reaches(client.key)

    assert until(lambda: server.events_of(InboundClosed) and len(client.events_of(Connected)) == 2, server, client)
    assert server.events_of(InboundClosed) == [InboundClosed(client.key)]


@pytest.mark.parametrize(
    ("dialled", "seconds", "has_left"), [("127.0.0.2", 1, True), ("127.0.0.2", 0, False), (HOST, 1, False)]
)
def test_a_connection_to_a_private_address_ends_when_its_member_connects_from_another_address(
    outside: Outside, dialled: str, seconds: int, has_left: bool
) -> None:
    server, laptop = outside.node(), outside.node()
    server.transport.admit(frozenset({laptop.key}))
    laptop.transport.admit(frozenset({server.key}))
    server.dial(laptop, dialled)
    began = time.monotonic()
    assert until(lambda: server.step(began) or server.events_of(Connected), laptop)
    laptop.dial(server)
    assert until(lambda: server.step(began + seconds) or laptop.events_of(Connected), laptop)
    assert bool(server.events_of(Disconnected)) is has_left


def test_a_node_that_has_moved_is_dialled_at_its_new_endpoint(outside: Outside) -> None:
    curve = new_secret(os.urandom)
    before, after = outside.node(curve=curve), outside.node(curve=curve)
    client = outside.node()
    client.dial(before)
    assert until(lambda: client.events_of(Connected), before, client)
    client.transport.update_endpoints(before.key, (before.at(), after.at()), time.monotonic())
    assert client.transport.reaches(before.key), "it is still there too"
    client.transport.update_endpoints(before.key, (after.at(),), time.monotonic())
    assert not client.transport.reaches(before.key)

    assert until(lambda: len(client.events_of(Connected)) == 2, before, after, client)
    assert client.events_of(Connected)[-1] == Connected(after.key, after.at())


def test_a_lost_connection_is_made_anew_at_the_first_of_the_new_endpoints(outside: Outside) -> None:
    server, client = outside.pair()
    client.transport.dial(server.key, (server.at(), Endpoint(HOST, free_port())), time.monotonic())
    client.transport.addresses_lost({HOST}, time.monotonic())
    assert until(lambda: len(client.events_of(Connected)) == 2, server, client)
    assert not client.refusals()


def test_new_keepalive_times_apply_to_a_connection_that_stays_open(outside: Outside) -> None:
    server, client = outside.pair()
    client.transport.set_keepalive(Limits(keepalive=31.0, user_timeout=2.5))
    with socket.socket(fileno=os.dup(client.transport._dialler.link(server.key).descriptor)) as tcp:
        options = [tcp.getsockopt(socket.IPPROTO_TCP, each) for each in (socket.TCP_KEEPIDLE, socket.TCP_USER_TIMEOUT)]
    assert options == [31, 2500]
    assert client.transport.reaches(server.key)


def test_a_node_that_is_late_with_its_own_steps_does_not_blame_the_server(outside: Outside) -> None:
    server, client = outside.node(), outside.node(Limits())
    now = 1000.0
    client.transport.dial(server.key, (server.at(),), now)
    while not client.events_of(Connected):
        assert until(lambda: select.select([client.transport.descriptor()], [], [], 0)[0], server)
        stage = client.transport._dialler._targets[server.key].attempt.link.stage
        client.step(now := now + (0 if stage in (Stage.GREETING, Stage.READY) else 60))
    assert not client.reasons()


@pytest.mark.slow
def test_without_a_route_the_next_endpoint_is_tried_at_once_and_a_round_is_not_hurried() -> None:
    waits = call_in_child(waits_without_routes, wrapper=in_namespace("true"))
    assert waits[0] <= Limits().min_backoff
    assert waits[1] > Limits().connect_timeout


ICMP_ERRORS = {
    "icmp": ("127.0.0.{}", [code for code in range(16) if code != 4]),
    "icmpv6": ("2001:db8::{}", range(7)),
}


@pytest.mark.slow
def test_every_icmp_error_of_a_dialled_host_only_fails_that_attempt() -> None:
    """The codes are those of "destination unreachable", in RFC 1812 and RFC 4443. Code 4 only lowers the MTU."""
    need("nft")
    chain = "nft 'add chain inet t c { type filter hook input priority 0; }'"
    setup, hosts = ["ip link set lo up", "nft add table inet t", chain], []
    for protocol, (pattern, codes) in ICMP_ERRORS.items():
        for code in codes:
            hosts.append(host := pattern.format(10 + code))
            family = "ip6" if ":" in host else "ip"
            setup += [f"ip address add {host} dev lo nodad"] if ":" in host else []
            setup += [f"nft add rule inet t c {family} daddr {host} tcp dport 5 reject with {protocol} type {code}"]
    reasons = call_in_child(reasons_of_failed_dials, hosts, wrapper=in_namespace(" && ".join(setup)))
    assert reasons.keys() == set(hosts)
    assert set(reasons.values()) == {Reason.REFUSED, Reason.UNREACHABLE}
    assert (reasons["127.0.0.13"], reasons["2001:db8::14"]) == (Reason.REFUSED, Reason.REFUSED)
