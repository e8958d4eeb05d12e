"""The checks that every WireGuard backend must pass, by name.

    python -m tests.edges.backend_conformance KIND [CHECK ...]

With - instead of checks, their names are read from standard input, one on each line.

The checks on real devices change the network namespace in which they run, and /run. So they need a private namespace
and a private /run, and `tests/edges/test_backends.py` provides both. Each check leaves the namespace as it was.
"""

import shutil
import sys
from collections.abc import Callable, Mapping
from ipaddress import IPv6Network

from smeg.documents.keys import x25519_public
from smeg.model.tunnels.interface import InterfaceState, RemovePeer, SetInterface, SetPeer, WgPeer
from smeg.model.tunnels.operations import difference
from smeg.util.replacing import replace
from tests.edges.host_checks import KERNEL, REAL, USERSPACE
from tests.edges.interfaces import (
    HERE,
    KEY,
    PEERS,
    PREFIXES,
    THERE,
    code_of,
    first_wish,
    opened,
    second_wish,
    spec,
)

Check = Callable[[str], None]


def many(count: int) -> Mapping[bytes, WgPeer]:
    keys = [b"\x07" + number.to_bytes(31, "big") for number in range(count)]
    base = int(IPv6Network("fd00:7::/64").network_address)
    return {key: WgPeer(key, (IPv6Network((base + at, 128)),), HERE, 25) for at, key in enumerate(keys)}


def an_opened_interface_is_up_with_key_port_and_mtu(kind: str) -> None:
    backend = opened(kind, spec(port=40001))
    assert backend.kind == kind
    assert backend.read() == InterfaceState(x25519_public(KEY), 40001, 1420, True, (), (), {})
    backend.close()


def port_zero_lets_the_system_choose_and_tells_the_choice(kind: str) -> None:
    backend = opened(kind)
    port = backend.read().listen_port
    assert port > 0
    backend.apply((SetInterface(0, 1300),))
    assert (backend.read().listen_port, backend.read().mtu) == (port, 1300)
    backend.close()


def the_planned_operations_lead_to_the_wanted_state(kind: str) -> None:
    backend = opened(kind)
    now = backend.read()
    for wish in (first_wish(now), second_wish(first_wish(now)), first_wish(now), now):
        backend.apply(difference(backend.read(), wish, {}))
        assert backend.read() == wish
        assert difference(backend.read(), wish, {}) == ()
    backend.close()


def an_endpoint_left_out_stays_as_it_is(kind: str) -> None:
    backend = opened(kind)
    backend.apply((SetPeer(WgPeer(PEERS[0], (), HERE)),))
    backend.apply((SetPeer(WgPeer(PEERS[0], (PREFIXES[0],), None, 5)),))
    assert backend.read().peers == {PEERS[0]: WgPeer(PEERS[0], (PREFIXES[0],), HERE, 5)}
    backend.close()


def operations_may_be_repeated(kind: str) -> None:
    backend = opened(kind)
    wish = first_wish(backend.read())
    operations = difference(backend.read(), wish, {})
    backend.apply(operations)
    backend.apply(operations)
    assert backend.read() == wish
    nothing = replace(wish, addresses=(), routes=(), unmarked_routes=(), own_routes=(), peers={})
    undone = difference(wish, nothing, {})
    backend.apply(undone)
    backend.apply(undone)
    assert backend.read() == nothing
    backend.close()


def peers_without_a_handshake_have_no_age(kind: str) -> None:
    backend = opened(kind)
    backend.apply(difference(backend.read(), first_wish(backend.read()), {}))
    handshakes = backend.handshakes()
    assert {key: each.endpoint for key, each in handshakes.items()} == dict(
        zip(PEERS[:4], (HERE, THERE, None, None), strict=True)
    )
    assert {each.age for each in handshakes.values()} == {None}
    backend.close()


def a_closed_backend_is_gone_and_may_be_closed_and_opened_again(kind: str) -> None:
    backend = opened(kind)
    backend.apply(difference(backend.read(), first_wish(backend.read()), {}))
    backend.close()
    backend.close()
    assert code_of(backend.read)[0] == "device-gone"
    assert code_of(backend.handshakes)[0] == "device-gone"
    assert code_of(lambda: backend.apply((RemovePeer(PEERS[0]),)))[0] == "device-gone"
    backend.open(spec())
    assert backend.read().peers == {}
    backend.close()


def impossible_names_and_sizes_are_refused(kind: str) -> None:
    for name in ("", "..", "a/b", "a b", "a" * 16, "a%d", "a:1"):
        assert code_of(lambda name=name: opened(kind, spec(name=name)))[0] == "bad-interface-name"  # type: ignore[misc]
    assert code_of(lambda: opened(kind, replace(spec(), mtu=1279)))[0] == "bad-mtu"
    backend = opened(kind)
    assert code_of(lambda: backend.apply((SetInterface(0, 1000),)))[0] == "bad-mtu"
    backend.close()


def an_interface_may_have_thousands_of_peers(kind: str) -> None:
    backend = opened(kind)
    # The kernel's WireGuard is tested on an emulated processor, where each peer takes 10 ms.
    wish = replace(backend.read(), peers=many(400 if kind == "kernel" else 3000))
    backend.apply(difference(backend.read(), wish, {}))
    assert backend.read() == wish
    assert backend.handshakes().keys() == wish.peers.keys()
    backend.apply(tuple(RemovePeer(key) for key in wish.peers))
    assert backend.read().peers == {}
    backend.close()


def a_peer_may_have_thousands_of_prefixes(kind: str) -> None:
    backend = opened(kind)
    base = int(IPv6Network("fd00:8::/32").network_address)
    prefixes = tuple(IPv6Network((base + (number << 64), 64)) for number in range(4000))
    peer = WgPeer(PEERS[0], prefixes, HERE, 25)
    backend.apply((SetPeer(peer), SetPeer(WgPeer(PEERS[1], (PREFIXES[0],)))))
    assert backend.read().peers == {PEERS[0]: peer, PEERS[1]: WgPeer(PEERS[1], (PREFIXES[0],))}
    backend.apply((SetPeer(replace(peer, allowed_ips=prefixes[-1:])),))
    assert backend.read().peers[PEERS[0]].allowed_ips == prefixes[-1:]
    backend.close()


EVERY: tuple[Check, ...] = (
    an_opened_interface_is_up_with_key_port_and_mtu,
    port_zero_lets_the_system_choose_and_tells_the_choice,
    the_planned_operations_lead_to_the_wanted_state,
    an_endpoint_left_out_stays_as_it_is,
    operations_may_be_repeated,
    peers_without_a_handshake_have_no_age,
    a_closed_backend_is_gone_and_may_be_closed_and_opened_again,
    impossible_names_and_sizes_are_refused,
    an_interface_may_have_thousands_of_peers,
    a_peer_may_have_thousands_of_prefixes,
)
CHECKS: Mapping[str, tuple[Check, ...]] = {
    "dry-run": EVERY,
    "userspace": EVERY + REAL + USERSPACE,
    "kernel": EVERY + REAL + KERNEL,
}


def main(kind: str, names: list[str]) -> None:
    if kind != "dry-run":
        assert shutil.which("ip"), "needs iproute2"
    for check in CHECKS[kind]:
        if not names or check.__name__ in names:
            check(kind)
            print(f"{kind}: {check.__name__}: ok", flush=True)


if __name__ == "__main__":
    for given in ([line.strip()] for line in sys.stdin) if sys.argv[2:] == ["-"] else [sys.argv[2:]]:
        main(sys.argv[1], given)
