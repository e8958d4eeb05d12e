"""Builds the HTML and SVG elements, inline PNG images and formatted numbers of a run's report."""

import zlib
from base64 import b64encode
from collections.abc import Sequence
from html import escape
from struct import pack

Colour = tuple[int, int, int, int]
"""Red, green, blue and opacity, each from 0 to 255."""


def tag(name: str, content: str = "", **attributes: object) -> str:
    """Build an element around the markup `content`. `class_` is written `class`, and `a_b` is written `a-b`."""
    attribute_text = ""
    for key, value in attributes.items():
        attribute = key.rstrip("_").replace("_", "-")
        text = number(value) if isinstance(value, float) else str(value)
        attribute_text += f' {attribute}="{escape(text)}"'
    return f"<{name}{attribute_text}>{content}</{name}>"


def number(value: float) -> str:
    """Format a number with at most two decimals."""
    return f"{value:.2f}".rstrip("0").rstrip(".")


def seconds(value: float) -> str:
    """Format a duration, for example `4.2 s`, `3 min 20 s` or `1 h 5 min`."""
    if value < 100:
        return f"{number(round(value, 1))} s"
    minutes, left = divmod(round(value), 60)
    if minutes < 60:
        return f"{minutes} min {left} s" if left else f"{minutes} min"
    hours, minutes = divmod(minutes, 60)
    return f"{hours} h {minutes} min" if minutes else f"{hours} h"


def format_bytes(value: float) -> str:
    for unit in ("B", "KB", "MB"):
        if value < 1000:
            return f"{value:.3g} {unit}"
        value /= 1000
    return f"{value:.3g} GB"


def png_data_url(rows: Sequence[bytes], palette: Sequence[Colour]) -> str:
    """A PNG image as a `data:` URL. Each byte of a row is an index into the palette. There must be at least one row,
    and all rows must have the same length, which must not be 0."""
    # Width, height, 8 bits for a pixel, colour type 3 (palette), standard compression and filters, no interlacing.
    head = pack(">IIBBBBB", len(rows[0]), len(rows), 8, 3, 0, 0, 0)
    colours = b"".join(bytes(colour[:3]) for colour in palette)
    alphas = bytes(colour[3] for colour in palette)
    # Each row begins with its filter type, where 0 means none.
    body = zlib.compress(b"".join(b"\0" + row for row in rows), level=9)
    chunks = ((b"IHDR", head), (b"PLTE", colours), (b"tRNS", alphas), (b"IDAT", body), (b"IEND", b""))
    image = b"\x89PNG\r\n\x1a\n"
    for kind, data in chunks:
        image += pack(">I", len(data)) + kind + data + pack(">I", zlib.crc32(kind + data))
    return "data:image/png;base64," + b64encode(image).decode()
