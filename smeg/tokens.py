"""Exports the Python API for join tokens (`docs/reference/api.md`)."""

from smeg.documents.tokens import Token, read_token

__all__ = ["Token", "read_token"]
