"""Finds the entries of the allow list that can match nobody as they are written, and guesses what was meant."""

import re
from typing import NamedTuple

from smeg.sso.claims import Claims

DOMAIN = re.compile(r"(?<![\w-])(?:[a-z0-9-]{1,63}\.){1,20}[a-z0-9-]{1,63}")
ADDRESS = re.compile(r"(?<!\w)[a-z0-9.!#$%&'+/=?^_`{|}~-]{1,64}@[a-z0-9-]{1,63}(?:\.[a-z0-9-]{1,63}){0,20}")


class Misspelling(NamedTuple):
    """An entry that is probably mistyped. Policies in use may have these, so they do not invalidate the policy."""

    line: int
    key: str
    text: str
    guesses: tuple[str, ...]

    def __str__(self) -> str:
        kind = {"groups": "is read as one group", "emails": "is no address", "googleDomains": "is no domain"}[self.key]
        guess = f"; did you mean [{', '.join(self.guesses)}]?" if self.guesses else ""
        quoting = " If it is one group, put it in quotes" if self.key == "groups" else ""
        return f"{self.key}: {self.text[:80]!r} {kind}{guess}{quoting}"

    def may_mean(self, claims: Claims) -> bool:
        """Whether the entry may have been meant for the person with these claims. An entry without a guess means
        nobody, or it would keep the policy from refusing anybody."""
        own = {
            "groups": claims.get("groups", []),
            "emails": [claims.get("email", "")],
            "googleDomains": [claims.get("hd", "")],  # Google's claim for the "hosted domain".
        }
        return any(each in self.guesses for each in own[self.key] if each)


def find_misspelling(line: int, key: str, text: str, is_bare: bool) -> Misspelling | None:
    """`is_bare`: the text is neither quoted nor in a list. `cn=staff,ou=groups` is always one group."""
    if key == "groups":
        guesses = tuple(each.strip() for each in text.split(", "))
        return Misspelling(line, key, text, guesses) if is_bare and len(guesses) > 1 else None
    pattern = ADDRESS if key == "emails" else DOMAIN
    if pattern.fullmatch(text.lower()):
        return None
    return Misspelling(line, key, text, guesses=tuple(pattern.findall(text.lower())))
