"""The codec of gossip connections: any bytes give messages or `ProtocolError`, and only the right ones a connection."""

import os
from contextlib import suppress
from itertools import product

import pytest
from hypothesis import given
from hypothesis import strategies as st
from nacl.bindings import crypto_box_keypair

from actors.gossip.edges import curve
from actors.gossip.edges.curve import (
    MAX_MESSAGE_BYTES,
    MORE,
    SEALED_COMMAND,
    CurveClient,
    CurveServer,
    RejectedError,
    Stage,
)
from actors.gossip.edges.zmtp import COMMAND, GREETING, METADATA, SIGNATURE, ProtocolError, encode_frame
from tests.edges.curve_pairs import CLIENT, CLIENT_KEY, SERVER, SERVER_KEY, exchange, new_pair, read, ready_pair
from tests.helpers.builders import QUICK, secret

MESSAGE = [b"mesh", b"M", b"payload"]
both_directions = pytest.mark.parametrize("step", [1, -1], ids=["to-server", "to-client"])


def fault_of(session, data: bytes) -> tuple[str, bool]:
    with pytest.raises(ProtocolError) as caught:
        read(session, data)
    return str(caught.value), caught.value.is_authenticated


@QUICK
@both_directions
@given(st.lists(st.lists(st.binary(max_size=300), min_size=1, max_size=3), max_size=5), st.integers(1, 300))
def test_messages_arrive_unchanged_however_the_bytes_are_split(step: int, sent, size: int) -> None:
    sender, receiver = new_pair()[::step]
    received = []

    def carry(data: bytes, to) -> None:
        for start in range(0, len(data), size):
            to.feed(data[start : start + size], received)

    while sender.has_output or receiver.has_output:
        carry(sender.take_output(), receiver)
        carry(receiver.take_output(), sender)
    carry(b"".join(map(sender.seal, sent)), receiver)
    assert received == sent


def test_the_server_learns_the_key_of_the_client_and_is_silent_if_it_does_not_admit_it() -> None:
    asked = []
    client, server = new_pair(asked.append)
    exchange(client, server)
    assert asked == [server.client] == [CLIENT_KEY]
    assert (client.stage, server.stage) == (Stage.AUTHENTICATION, Stage.NOT_ADMITTED)
    assert fault_of(server, encode_frame(COMMAND, b"\x05HELLO"))


def test_the_rest_of_the_servers_greeting_waits_for_the_signature_of_the_client() -> None:
    _, server = new_pair()
    read(server, SIGNATURE[:-1])
    assert server.take_output() == SIGNATURE
    read(server, SIGNATURE[-1:])
    assert server.take_output() == GREETING[len(SIGNATURE) :]


def commands_of_a_connection() -> dict[str, bytes]:
    sender, receiver = new_pair()
    commands = {"ERROR": encode_frame(COMMAND, b"\x05ERROR\x03400")}
    for name in ("HELLO", "WELCOME", "INITIATE", "READY"):
        receiver.feed(output := sender.take_output(), [])
        commands[name] = output.removeprefix(GREETING)
        sender, receiver = receiver, sender
    return commands | {"MESSAGE": sender.seal([b""])}


@pytest.mark.parametrize(("step", "order"), [(1, ("HELLO", "INITIATE")), (-1, ("WELCOME", "READY"))])
def test_of_all_orders_of_commands_only_one_is_accepted(step: int, order: tuple[str, str]) -> None:
    """A command is the partner's own if the partner has made it by then. Otherwise it is from another connection."""
    foreign, accepted = commands_of_a_connection(), []
    for names in (each for length in (1, 2, 3) for each in product(foreign, repeat=length)):
        partner, tested = new_pair()[::step]
        commands, unmade = dict(foreign), list(order)
        tested.feed(GREETING, [])
        with suppress(ProtocolError):
            for name in names:
                partner.feed(tested.take_output(), [])
                if partner.has_output:
                    commands[unmade.pop(0)] = partner.take_output().removeprefix(GREETING)
                if name == "MESSAGE" and partner.stage is Stage.READY:
                    commands[name] = partner.seal([b""])
                tested.feed(commands[name], [])
            accepted.append((names, tested.stage))
    assert accepted == [(order[:1], Stage.AUTHENTICATION), (order, Stage.READY), ((*order, "MESSAGE"), Stage.READY)]


@QUICK
@given(st.integers(0, 5), st.integers(0), st.binary(min_size=1, max_size=20), st.integers(0, 20))
def test_bytes_that_were_changed_on_the_path_blame_nobody_and_forge_nothing(turn: int, at: int, new, cut) -> None:
    sender, receiver = new_pair()
    received = []
    try:
        for number in range(6):
            data = sender.take_output() + (sender.seal(MESSAGE) if sender.stage is Stage.READY else b"")
            if number == turn:
                start = at % (len(data) + 1)
                data = data[:start] + new + data[start + cut :]
            receiver.feed(data, received)
            sender, receiver = receiver, sender
    except ProtocolError as error:
        assert not error.is_authenticated  # noqa: PT017
    assert all(each == MESSAGE for each in received)


@QUICK
@both_directions
@given(st.lists(st.tuples(st.integers(0, 4), st.binary(max_size=30) | st.just(b"\x04PING"))))
def test_any_encrypted_frames_give_short_messages_or_a_fault_of_their_sender(step: int, frames) -> None:
    sender, receiver = ready_pair()[::step]
    received = []
    try:
        receiver.feed(b"".join(sender.seal_frame(*frame) for frame in frames), received)
    except ProtocolError as error:
        assert error.is_authenticated  # noqa: PT017
    assert all(1 <= len(parts) <= 3 for parts in received)
    assert read(sender, receiver.take_output()) == []


@both_directions
@pytest.mark.parametrize("order", [(1,), (0, 0), (0, 2), (0, 1, 0)], ids=str)
def test_a_frame_that_is_lost_or_repeated_ends_the_connection(step: int, order: tuple[int, ...]) -> None:
    sender, receiver = ready_pair()[::step]
    frames = [sender.seal([b"x"]) for _ in range(3)]
    assert fault_of(receiver, b"".join(frames[each] for each in order)) == ("a nonce out of sequence", False)


@both_directions
def test_a_frame_cannot_be_reflected_to_its_sender(step: int) -> None:
    sender, receiver = ready_pair()[::step]
    for _ in range(step > 0):  # Now both sides have used the same number of nonces.
        read(sender, receiver.seal([b""]))
    assert not fault_of(sender, sender.seal([b"x"]))[1]


@both_directions
@pytest.mark.parametrize(
    ("at", "new"), [(0, b"S"), (9, b"\x7e"), (10, b"\x00"), (10, b"\x02"), (12, b"NULL\0"), (17, b"2")], ids=repr
)
def test_another_greeting_is_refused_at_its_first_wrong_byte(step: int, at: int, new: bytes) -> None:
    _, receiver = new_pair()[::step]
    assert read(receiver, GREETING[:at]) == []
    assert not fault_of(receiver, new)[1]


@both_directions
def test_a_later_version_and_the_field_as_server_are_accepted(step: int) -> None:
    _, receiver = new_pair()[::step]
    read(receiver, GREETING[:10] + b"\x04\x00" + GREETING[12:32] + b"\x01" + GREETING[33:])
    assert receiver.stage is Stage.KEY_EXCHANGE


@both_directions
@pytest.mark.parametrize("flags", [1, 8, 16, 32, 64, 128])
def test_reserved_flags_are_refused(step: int, flags: int) -> None:
    sender, receiver = ready_pair()[::step]
    assert fault_of(receiver, bytes([flags]) + sender.seal([b"x"])[1:]) == ("a frame with reserved flags", False)


@both_directions
def test_a_frame_that_is_too_long_is_refused_by_its_header(step: int) -> None:
    _, new = new_pair()[::step]
    assert fault_of(new, GREETING + b"\x06" + (1025).to_bytes(8)) == ("a frame that is too long", False)
    sender, receiver = ready_pair()[::step]
    assert read(receiver, sender.seal([bytes(MAX_MESSAGE_BYTES)])) == [[bytes(MAX_MESSAGE_BYTES)]]
    assert read(receiver, sender.seal_frame(MORE, bytes(60_000))) == []
    assert fault_of(receiver, sender.seal_frame(0, bytes(60_000))[:9]) == ("a frame that is too long", False)


@both_directions
def test_a_fourth_part_is_refused_and_earlier_messages_arrive(step: int) -> None:
    sender, receiver = ready_pair()[::step]
    received = []
    with pytest.raises(ProtocolError, match="a message that is too long") as caught:
        receiver.feed(sender.seal(MESSAGE) + sender.seal([b""] * 4), received)
    assert (received, caught.value.is_authenticated) == ([MESSAGE], True)


@both_directions
def test_pings_within_a_message_get_one_answer_which_may_wait_for_other_messages(step: int) -> None:
    sender, receiver = ready_pair()[::step]
    first = sender.seal_frame(MORE, b"first")
    pings = b"".join(sender.seal_frame(SEALED_COMMAND, b"\x04PING\0\0" + context) for context in (b"1", b"22"))
    assert read(receiver, first + pings + sender.seal([b"last"])) == [[b"first", b"last"]]
    assert read(sender, receiver.seal(MESSAGE) + receiver.take_output()) == [MESSAGE]
    assert (sender.frames_read, receiver.has_output) == (4, False)


@pytest.mark.parametrize("liar", ["client", "server"])
@pytest.mark.parametrize(
    "metadata",
    [b"", METADATA[:-1], METADATA + b"\0\0\0\0\0", METADATA.replace(b"ROUTER", b"STREAM"), METADATA + b"\x01"],
)
def test_invalid_metadata_is_a_fault_of_its_sender(liar: str, metadata: bytes, monkeypatch) -> None:
    client, server = new_pair()
    read(server, client.take_output())
    if liar == "server":
        read(client, server.take_output())
    sender, receiver = (client, server) if liar == "client" else (server, client)
    monkeypatch.setattr(curve, "METADATA", metadata)
    read(sender, receiver.take_output())
    assert fault_of(receiver, sender.take_output()) == ("invalid metadata", True)


def test_a_server_without_the_key_cannot_answer() -> None:
    client, _ = new_pair()
    impostor = CurveServer(secret("impostor"), SERVER_KEY, lambda key: True)
    assert fault_of(impostor, client.take_output()) == ("a box that does not open", False)


def test_a_client_cannot_claim_another_key(monkeypatch) -> None:
    monkeypatch.setattr(curve, "x25519_public", lambda own: CLIENT_KEY)
    client, server = CurveClient(secret("impostor"), SERVER_KEY), new_pair()[1]
    with pytest.raises(ProtocolError) as caught:
        exchange(client, server)
    assert (server.client, caught.value.is_authenticated) == (b"", False)


def test_a_vouch_for_another_server_is_refused() -> None:
    with pytest.raises(ProtocolError, match="another connection"):
        exchange(CurveClient(CLIENT, SERVER_KEY), CurveServer(SERVER, os.urandom(32), lambda key: True))


def test_keys_of_small_order_are_refused(monkeypatch) -> None:
    with pytest.raises(ProtocolError, match="an invalid key"):
        CurveClient(CLIENT, bytes(32))
    client, server = new_pair()
    monkeypatch.setattr(curve, "crypto_box_keypair", lambda: (bytes(32), crypto_box_keypair()[1]))
    read(server, client.take_output())
    assert fault_of(client, server.take_output()) == ("an invalid key", True)
    client, server = new_pair()
    assert fault_of(server, client.take_output()) == ("an invalid key", False)


def test_an_error_command_is_a_rejection_that_blames_nobody() -> None:
    with pytest.raises(RejectedError) as caught:
        read(new_pair()[0], GREETING + encode_frame(COMMAND, b"\x05ERROR\x03400"))
    assert not caught.value.is_authenticated
