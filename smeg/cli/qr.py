"""Draws QR codes on a terminal, to be scanned by a camera."""

import segno


def print_qr_code(text: str) -> None:
    segno.make(text, error="l", micro=False).terminal(compact=True)
