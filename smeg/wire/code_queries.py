"""Encodes the query for the boxes of long codes, which a gossip port answers like a key query (`key_queries.py`).

The answer is the number of boxes in one byte, and then each box with its length in two bytes. The client closes.
"""

from collections.abc import Callable, Iterable, Sequence
from itertools import chain, zip_longest

CODE_QUERY = b"\xffcode?\n"
MAX_BOXES = 16


GREETING_BYTES = 10


def encode_boxes(by_mesh: Iterable[Sequence[bytes]]) -> bytes:
    """The meshes take turns, so that one cannot crowd out the others."""
    boxes = [box for box in chain.from_iterable(zip_longest(*by_mesh)) if box][:MAX_BOXES]
    return bytes([len(boxes)]) + b"".join(len(box).to_bytes(2) + box for box in boxes)


def read_boxes(read: Callable[[int], bytes]) -> list[bytes]:
    """`read` returns the next bytes of the answer. Raises `ValueError`."""
    count = int.from_bytes(read(1))
    if count > MAX_BOXES:
        raise ValueError("the answer is no list of codes")
    return [read(int.from_bytes(read(2))) for _ in range(count)]
