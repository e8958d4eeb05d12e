"""Lists the read-only commands that an admin may send to any member with `ask-peer`, and how asking can end.

An answer has no free text: only codes, ids, addresses and numbers of the asking admin's mesh.
"""

from collections.abc import Mapping
from typing import Literal

QUESTIONS = ("member-report", "connections")
ASKS_ITSELF = "peer-is-self"
"""The error of `ask-peer` for a question to this node, which anybody at its control socket can ask directly."""
Outcome = Literal["answered", "offline", "too-old", "refused", "unanswered"]
OUTCOME_OF_ERROR: Mapping[str, Outcome] = {
    "peer-offline": "offline",
    "peer-too-old": "too-old",
    "peer-refused": "refused",
    "peer-unanswered": "unanswered",
}
"""Any other error of `ask-peer` is about the asking machine."""
