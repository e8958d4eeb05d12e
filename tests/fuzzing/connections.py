"""The target for the codec of gossip connections."""

from actors.gossip.edges.curve import MAX_MESSAGE_BYTES, MAX_PARTS, MORE, SEALED_COMMAND
from actors.gossip.edges.zmtp import METADATA, ProtocolError, is_valid_metadata
from tests.edges.curve_pairs import new_pair
from tests.fuzzing.target import Target, as_steps, steps_of

STEPS = ("swap", "deliver", "inject", "overwrite", "seal", "metadata")


class Connection(Target):
    """Two sides take turns. An input delivers or changes their bytes, and makes one of them encrypt any frame."""

    def examples(self):
        handshake = [("deliver", b""), ("swap", b"")] * 4
        frames = [("seal", bytes([MORE]) + b"mesh"), ("seal", bytes([SEALED_COMMAND]) + b"\x04PING"), ("seal", b"\0x")]
        yield as_steps(STEPS, *handshake, *frames, ("metadata", METADATA))
        yield as_steps(STEPS, *handshake, ("swap", b""), *frames, ("inject", b"\x02"))
        yield as_steps(STEPS, ("overwrite", b"\x01padding"), *handshake[1:], *frames)

    def feed(self, data):
        sender, receiver = new_pair()
        sealed, messages = [], []
        try:
            for step, content in steps_of(STEPS, data):
                match step:
                    case "swap":
                        sender, receiver = receiver, sender
                    case "deliver" | "overwrite":
                        output = sender.take_output()
                        at, new = (content[0], content[1:]) if step == "overwrite" and content else (0, b"")
                        receiver.feed(output[:at] + new + output[at + len(new) :], messages)
                    case "inject":
                        receiver.feed(content, messages)
                    case "seal" if sender.is_ready and content:
                        sealed.append(content[1:])
                        receiver.feed(sender.take_output() + sender.seal_frame(content[0], content[1:]), messages)
                    case "metadata":
                        is_valid_metadata(content)
        except ProtocolError:
            pass
        for parts in messages:
            assert len(parts) <= MAX_PARTS
            assert sum(map(len, parts)) <= MAX_MESSAGE_BYTES
            assert all(part in sealed for part in parts)
        return bool(messages)
