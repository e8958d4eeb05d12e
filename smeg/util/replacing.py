"""Provides `copy.replace` with a type that lets mypy check the changes.

Most value types are structs, because defining a dataclass costs most of a millisecond at each start. Dataclasses remain
in the released Python API, and where `repr` or `==` has to leave a field out.
"""

from typing import TYPE_CHECKING

__all__ = ["replace"]

if TYPE_CHECKING:
    # mypy checks the names and types of the changes only for this function.
    from dataclasses import replace
else:
    from copy import replace
