"""The state that all parts of this node's work in one mesh share."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from random import Random
from typing import Any

from smeg.documents.keys import Entropy
from smeg.documents.verifier import Verifier
from smeg.local.authority import Authority
from smeg.local.directory import MemberDirectory
from smeg.local.progress import Progress
from smeg.local.publishing import Publishing
from smeg.local.saving import Saving
from smeg.local.settings import Keys

Arguments = Mapping[str, Any]
"""The arguments of a command."""
Signed = tuple[tuple[bytes, ...], dict[str, Any]]
"""The result of a command: the documents to publish, if any, and the answer."""


@dataclass(frozen=True, slots=True)
class MeshContext:
    mesh: str
    keys: Keys
    progress: Progress
    directory: MemberDirectory
    authority: Authority
    publishing: Publishing
    saving: Saving
    verifier: Verifier
    random: Random
    entropy: Entropy
    wall: Callable[[], int]
    """Returns seconds since 1970."""
