"""Membership cores of a mesh with twelve members."""

from collections.abc import Iterable
from random import Random

from actors.membership.core import Membership
from smeg import messages as m
from smeg.crdt.document_store import DocumentStore
from smeg.documents.signing import Document
from smeg.wire.payloads import PayloadKind, pack
from tests.helpers.builders import VERIFIER, WALL, MadeMesh, Node

MESH = MadeMesh("membership")
OWN, TALKER, *OTHERS = (MESH.founder(f"member {number}") for number in range(12))


def core(
    reverse: bool = False,
    own: Node = OWN,
    known: Iterable[Node] = (OWN, TALKER, *OTHERS),
    interval: float = 1e6,
) -> Membership:
    documents = [raw for node in known for raw in node.documents()]
    made = Membership(
        MESH.id,
        own.key,
        own.identity,
        own.curve,
        DocumentStore(MESH.id, VERIFIER),
        Random(own.label),
        lambda: WALL,
        interval,
        tuple(dict.fromkeys(documents[::-1] if reverse else documents)),
    )
    made.begin(0.0)
    return made


def received(sender: Node, payload: bytes) -> m.Received:
    return m.Received(MESH.id, m.Channel.MEMBERSHIP, sender.key, b"", payload)


def spread(made: Membership, sender: Node, *documents: Document, now: float = 1.0) -> list[m.Spread]:
    """The messages that pass these documents on at once."""
    out = made.handle(received(sender, pack(PayloadKind.DOCUMENTS, [document.raw for document in documents])), now)
    return [message for message in out if isinstance(message, m.Spread)]
