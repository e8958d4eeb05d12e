"""Changing single allowed IPs gives the same peers as setting whole peers. A peer that keeps a prefix has it all the
time."""

from ipaddress import IPv6Network

from hypothesis import given
from hypothesis import strategies as st

from smeg.edges.wireguard.allowed_ips import AllowedIps
from smeg.model.tunnels.interface import InterfaceState, RemovePeer, SetPeer, WgPeer
from smeg.model.tunnels.interface_model import InterfaceModel

KEYS = [bytes([number]) * 32 for number in range(1, 4)]
PREFIXES = [IPv6Network(f"fd00:{number}::/64") for number in range(1, 7)]
EMPTY = InterfaceState(b"", 1, 1420, True, (), (), {})

prefixes = st.lists(st.sampled_from(PREFIXES), unique=True).map(lambda found: tuple(sorted(found)))
operations = st.one_of(
    st.builds(SetPeer, st.builds(WgPeer, st.sampled_from(KEYS), prefixes), st.booleans()),
    st.builds(RemovePeer, st.sampled_from(KEYS)),
)


def owners(device: InterfaceModel) -> dict[IPv6Network, bytes]:
    return {prefix: key for key, peer in device.peers.items() for prefix in peer.allowed_ips}


@given(st.lists(st.lists(operations, max_size=4), max_size=4), st.booleans())
def test_changes_lead_to_the_same_peers_and_never_remove_a_prefix_that_stays(
    batches: list[list[SetPeer | RemovePeer]], looks: bool
) -> None:
    whole, changed, known = InterfaceModel(EMPTY), InterfaceModel(EMPTY), AllowedIps()
    for batch in batches:
        steps = [owners(whole)]
        for operation in batch:
            whole.apply([operation])
            steps.append(owners(whole))
        kept = {prefix: key for prefix, key in steps[0].items() if all(step.get(prefix) == key for step in steps)}
        for operation in known.apply_as_deltas(batch):
            changed.apply([operation])
            assert kept.items() <= owners(changed).items()
        assert changed.state() == whole.state()
        if looks:
            known.load(changed.peers)


def test_one_prefix_more_is_all_that_is_sent() -> None:
    known = AllowedIps()
    known.apply_as_deltas([SetPeer(WgPeer(KEYS[0], tuple(PREFIXES[:3])))])
    assert known.apply_as_deltas([SetPeer(WgPeer(KEYS[0], tuple(PREFIXES[:4])))]) == [
        SetPeer(WgPeer(KEYS[0], (PREFIXES[3],)), appends_allowed_ips=True)
    ]


def test_a_prefix_that_moves_is_given_to_its_new_peer_and_taken_from_nobody() -> None:
    known = AllowedIps()
    known.apply_as_deltas([SetPeer(WgPeer(KEYS[0], tuple(PREFIXES[:2]))), SetPeer(WgPeer(KEYS[1], ()))])
    moved = [SetPeer(WgPeer(KEYS[0], (PREFIXES[0],))), SetPeer(WgPeer(KEYS[1], (PREFIXES[1],)))]
    assert known.apply_as_deltas(moved) == [
        SetPeer(WgPeer(KEYS[0], ()), appends_allowed_ips=True),
        SetPeer(WgPeer(KEYS[1], (PREFIXES[1],)), appends_allowed_ips=True),
    ]


def test_ipv4_prefixes_that_people_have_given_to_a_peer_stay_until_a_mesh_needs_them() -> None:
    known, (office, other) = AllowedIps(), (IPv6Network(f"::ffff:192.0.{number}.0/120") for number in (2, 3))
    read = {KEYS[0]: WgPeer(KEYS[0], (other, office, PREFIXES[0]))}
    assert known.load(read)[KEYS[0]].allowed_ips == (PREFIXES[0],)
    assert known.apply_as_deltas([SetPeer(WgPeer(KEYS[0], (PREFIXES[0], office)))]) == [
        SetPeer(WgPeer(KEYS[0], (office,)), appends_allowed_ips=True)
    ]
    assert known.load(read)[KEYS[0]].allowed_ips == (office, PREFIXES[0])


def test_after_a_failure_peers_are_set_as_a_whole() -> None:
    known = AllowedIps()
    peer = SetPeer(WgPeer(KEYS[0], tuple(PREFIXES[:3])))
    known.apply_as_deltas([peer])
    known.invalidate()
    assert known.apply_as_deltas([peer]) == [peer]
