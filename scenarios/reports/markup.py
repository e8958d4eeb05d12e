"""Builds the HTML and SVG elements, inline PNG images and formatted numbers of a run's report."""

from __future__ import annotations

import zlib
from base64 import b64encode
from collections.abc import Sequence
from html import escape
from struct import pack

Colour = tuple[int, int, int, int]
"""Red, green, blue and opacity, each from 0 to 255."""


def tag(name: str, content: str = "", **attributes: object) -> str:
    """Build an element around the markup `content`. `class_` is written `class`, and `a_b` is written `a-b`."""
    attribute_text = "".join(
        f' {key.rstrip("_").replace("_", "-")}="{escape(number(value) if isinstance(value, float) else str(value))}"'
        for key, value in attributes.items()
    )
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
    head = pack(">IIBBBBB", len(rows[0]), len(rows), 8, 3, 0, 0, 0)
    colours = b"".join(bytes(colour[:3]) for colour in palette)
    alphas = bytes(colour[3] for colour in palette)
    body = zlib.compress(b"".join(b"\0" + row for row in rows), 9)
    chunks = ((b"IHDR", head), (b"PLTE", colours), (b"tRNS", alphas), (b"IDAT", body), (b"IEND", b""))
    image = b"\x89PNG\r\n\x1a\n" + b"".join(
        pack(">I", len(data)) + kind + data + pack(">I", zlib.crc32(kind + data)) for kind, data in chunks
    )
    return "data:image/png;base64," + b64encode(image).decode()
