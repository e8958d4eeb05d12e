"""`replace` makes a changed copy of a `msgspec.Struct` or of a dataclass, like `copy.replace` of Python 3.13.

Values are structs, because defining a dataclass takes most of a millisecond at each start. Dataclasses remain where
the Python API of a release has them, and where `repr` or `==` has to leave a field out.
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
