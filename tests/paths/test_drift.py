"""A late packet draws a simulated tunnel away from its plan, and the daemons fix that."""

import pytest

from actors.runtime.address import ActorKind
from actors.wireguard_device.monitor import FAST_POLL
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.messages import EndpointsNeeded
from smeg.model.tunnels.flow import MOVE_GRACE
from smeg.model.tunnels.path_state import LOCALHOST, is_by_tcp
from tests.paths.random_networks import started_stage
from tests.paths.talking import STEP, talk


def tunnel(stage, host, to):
    (here,), (there,) = (stage.tunnels.devices[each].values() for each in (host, to))
    return here.tunnels[there.key]


def other_family(stage, host, endpoint):
    return next(Endpoint(at, endpoint.port) for at in stage.internet.sites[host].addresses if at != endpoint.host)


@pytest.mark.slow
@pytest.mark.parametrize("is_crossed", [False, True], ids=["both ends have roamed", "the ends have crossed"])
def test_a_relayed_tunnel_follows_the_tunnel_with_its_relay_to_the_other_address_family(is_crossed):
    stage = started_stage({"open": 4, "hotel": 1}, seed=1)
    relay = stage.relay("hotel-1")
    sender = next(host for host in stage.hosts if "open" in host and stage.path(host, "hotel-1") == "relay")
    there, back = tunnel(stage, sender, relay), tunnel(stage, relay, sender)
    back.endpoint = other_family(stage, sender, back.endpoint)
    if not is_crossed:
        there.endpoint = other_family(stage, relay, there.endpoint)
    pairs = [(sender, "hotel-1")]
    stage.hosts[relay].actors(ActorKind.WIREGUARD_DEVICE)[0].address.tell(EndpointsNeeded(stage.ids["demo"]))
    stage.run(0.0)
    assert talk(stage, pairs, 0.0) == pairs
    assert talk(stage, pairs, 5.0) == []


@pytest.mark.slow
@pytest.mark.parametrize("ends", [("home-1", "home-2"), ("open-1", "open-2")], ids=["clients", "peers after a detour"])
def test_tunnels_that_late_packets_draw_back_to_their_relay_return_to_the_direct_path_at_once(ends):
    stage = started_stage({"open": 3, "home": 2}, seed=0)
    stage.internet.blocked.add(frozenset(ends))
    assert talk(stage, [ends], 10.0) == []
    relays = [tunnel(stage, *ends).endpoint, tunnel(stage, *reversed(ends)).endpoint]
    stage.internet.blocked.clear()
    deadline = stage.now + 120.0
    while any(each.endpoint in relays for each in (tunnel(stage, *ends), tunnel(stage, *reversed(ends)))):
        assert stage.now < deadline
        talk(stage, [ends], STEP)
    talk(stage, [ends], MOVE_GRACE - STEP)

    both = [tunnel(stage, *ends), tunnel(stage, *reversed(ends))]
    direct = [each.endpoint for each in both]
    for each, relay in zip(both, relays, strict=True):
        each.endpoint = relay
    stage.run(FAST_POLL + 0.05)
    assert [each.endpoint for each in both] == direct


@pytest.mark.slow
def test_a_tunnel_that_has_chosen_tcp_returns_there_after_a_late_packet_by_udp():
    stage = started_stage({"open": 1, "hotel": 1}, seed=0)
    pairs = [("hotel-1", "open-1")]
    assert talk(stage, pairs, 10.0) == []
    drawn = tunnel(stage, "hotel-1", "open-1")
    drawn.endpoint = Endpoint(stage.internet.sites["open-1"].addresses[0], 51820)
    # Without traffic nothing would suspect the tunnel, as nothing does where small packets pass.
    (actor,) = stage.hosts["hotel-1"].actors(ActorKind.WIREGUARD_DEVICE)
    actor.address.tell(m.PeerStatsNeeded(actor.mesh))
    stage.run(0.3)
    assert is_by_tcp(tunnel(stage, "hotel-1", "open-1").endpoint)


def test_a_tunnel_that_sends_to_the_closed_port_of_a_tunnel_by_tcp_returns_to_udp():
    stage = started_stage({"open": 2}, seed=0)
    stuck = tunnel(stage, "open-1", "open-2")
    by_udp, stuck.endpoint = stuck.endpoint, Endpoint(LOCALHOST, 40_000)
    (actor,) = stage.hosts["open-1"].actors(ActorKind.WIREGUARD_DEVICE)
    for served in ({stage.hosts["open-2"].key: 40_000}, {}):
        actor.address.tell(m.TcpTunnels(actor.mesh, {}, served))
        stage.run(0.05)
    assert tunnel(stage, "open-1", "open-2").endpoint == by_udp
