"""A knock at a real WireGuard interface: the interface answers its peers, and nobody else."""

from __future__ import annotations

import os
import sys

from smeg.documents.keys import Secret, wireguard_text, x25519_public
from smeg.edges.gossip.knock import answers, knock

PORT = 51820
OWN, KNOCKING, STRANGE = (Secret(bytes([number]) * 32) for number in (1, 2, 3))
SETUP = f"""
wireguard-go wg0 >/dev/null 2>&1 && ip link set wg0 up
echo {wireguard_text(OWN.reveal())} > own
wg set wg0 private-key own listen-port {PORT} peer {wireguard_text(x25519_public(KNOCKING))}
exec {sys.executable} {__file__}
"""


def main() -> None:
    import socket
    import time

    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as one:
        for secret, index, patience in ((KNOCKING, 7, 5.0), (STRANGE, 8, 0.5)):
            one.settimeout(patience)
            one.sendto(knock(secret, x25519_public(OWN), index, time.time(), os.urandom), ("127.0.0.1", PORT))
            try:
                print(answers(one.recv(200), index))
            except TimeoutError:
                print(None)


def test_an_interface_answers_only_the_expected_key() -> None:
    from tests.nodes import make_world

    with make_world() as world:
        host = world.host("one")
        done = host.run(["sh", "-c", SETUP], timeout=30.0)
        assert done.stdout.split() == ["True", "None"], done


def test_only_an_answer_to_this_packet_is_one() -> None:
    assert answers(bytes([3, 0, 0, 0, 7, 0, 0, 0]), 7)
    assert not answers(bytes([3, 0, 0, 0, 7, 0, 0, 0]), 8)
    assert not answers(b"", 0)


if __name__ == "__main__":
    main()
