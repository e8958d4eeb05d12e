"""Provides `replace`, which copies a `msgspec.Struct` or a dataclass with changes, like Python 3.13's `copy.replace`.

Most value types are structs, because defining a dataclass costs most of a millisecond at each start. Dataclasses remain
in the released Python API, and where `repr` or `==` has to leave a field out.
"""

from __future__ import annotations

import dataclasses
from typing import TYPE_CHECKING

__all__ = ["replace"]

if TYPE_CHECKING:
    # mypy checks the names and types of the changes only for this function.
    from dataclasses import replace
else:

    def replace(value, /, **changes):
        if dataclasses.is_dataclass(value):
            return dataclasses.replace(value, **changes)
        return value.__replace__(**changes)
