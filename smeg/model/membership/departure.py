"""Describes what becomes of a node's admin role and keys when it leaves a mesh."""

from msgspec import Struct

from smeg.errors import Problem


class Departure(Struct, frozen=True, kw_only=True):
    deletes_keys: bool = False
    """Whether the user has agreed that the admin key and the root key are deleted."""
    has_resigned: bool = False
    """Whether another member has stored the removal of this node's admin role."""
    cancelled_tokens: tuple[str, ...] = ()
    still_admin: Problem | None = None
    """Why the role stays, or may stay."""
