"""The name of `access` that `tests/measuring/rules.py` imports from here."""

from smeg.rules.access import targets

__all__ = ["targets"]
