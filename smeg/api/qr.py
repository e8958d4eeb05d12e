"""Draws QR codes for the web UI."""

import io
from typing import Annotated, NotRequired, TypedDict

import segno

from smeg.commands.values import Constraints


class QrOption(TypedDict):
    # "unparsed" turns off this API's own parser for booleans that are sent as text, so only pydantic checks the value.
    qr: NotRequired[Annotated[bool, Constraints("unparsed")]]
    """Include the secret as a QR code."""


class QrField(TypedDict):
    qr: NotRequired[str | None]
    """The secret as a QR code in SVG; only on request."""


def qr_field(arguments: QrOption, text: str) -> QrField:
    return {"qr": svg(text)} if arguments.get("qr") else {}


def svg(text: str) -> str | None:
    """A QR code as an SVG picture, dark on light on any background. None if the text is too long."""
    try:
        code = segno.make(text, error="l", micro=False)
    except segno.DataOverflowError:
        return None
    out = io.BytesIO()
    code.save(out, kind="svg", border=4, scale=4, dark="#000", light="#fff", xmldecl=False, svgns=True)
    return out.getvalue().decode()
