"""Inserts the names of the admins into hints."""

import re
from collections.abc import Sequence

from smeg.util.notation import MAX_NAMED

_AN_ADMIN = re.compile(r"\b(?:on|ask|have) an admin(?:'s machine)?(?! of| \(|')|\ban admin(?= can )")
"""Matches "on an admin", "on an admin's machine", "ask an admin", "have an admin" and "an admin can". It skips "an
admin of" another mesh, "an admin (web)", which has its names, and other possessives, such as "an admin's key".
Hints have no placeholder, because logs and the manual show them as they are. One that does not match stays valid."""


def with_admin_names(hint: str, admins: Sequence[str]) -> str:
    """The hint with the names of the admins after its first `an admin`: `ask an admin (web or db)`."""
    names = " or ".join(admins[:MAX_NAMED])
    return _AN_ADMIN.sub(lambda found: f"{found[0]} ({names})", hint, count=1) if admins else hint


def with_recovery_hint(hint: str, admin: str) -> str:
    """For the hint of `not-an-admin`, if `admin` is the only one, and offline."""
    return f"{hint}; {admin} is offline, and if it is lost or stolen, `smeg-cli recover --help` says how to replace it"
