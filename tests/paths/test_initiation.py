"""A handshake initiation for a real WireGuard interface: the interface answers its peers, and nobody else."""

import os
import shlex
import sys

import pytest

from smeg.documents.keys import Secret, wireguard_text, x25519_public
from smeg.paths.initiation import ENTROPY_BYTES, initiation, is_response_to

PORT = 51820
OWN, KNOCKING, STRANGE = (Secret(bytes([number]) * 32) for number in (1, 2, 3))
SETUP = f"""
wireguard-go wg0 >/dev/null 2>&1 && ip link set wg0 up
echo {wireguard_text(OWN.reveal())} |
  wg set wg0 private-key /dev/stdin listen-port {PORT} peer {wireguard_text(x25519_public(KNOCKING))}
exec {shlex.join([sys.executable, __file__])}
"""


def main() -> None:
    import socket
    import time

    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as one:
        for secret, patience in ((KNOCKING, 20.0), (STRANGE, 0.5)):
            entropy = os.urandom(ENTROPY_BYTES)
            one.settimeout(patience)
            one.sendto(initiation(secret, x25519_public(OWN), time.time(), entropy), ("127.0.0.1", PORT))
            try:
                print(is_response_to(one.recv(200), entropy))
            except TimeoutError:
                print(None)


@pytest.mark.slow
def test_an_interface_answers_only_the_expected_key() -> None:
    from tests.helpers.left_out import need
    from tests.helpers.nodes import make_world

    need("wireguard-go")
    with make_world() as world:
        world.wireguard()
        host = world.host("one")
        done = host.run(["sh", "-c", SETUP], timeout=30.0)
        assert done.stdout.split() == ["True", "None"], done


def test_only_an_answer_to_this_packet_is_one() -> None:
    entropy = bytes(range(ENTROPY_BYTES))
    cookie = (bytes([3, 0, 0, 0]) + entropy[-4:]).ljust(64, b"\0")
    assert is_response_to(cookie, entropy)
    assert not is_response_to(cookie, bytes(ENTROPY_BYTES))
    assert not is_response_to(b"", entropy)


if __name__ == "__main__":
    main()
