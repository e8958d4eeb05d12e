"""Replicas that are filled with statements directly, without any verification; and ledgers that know some nodes."""

from collections.abc import Iterable

from smeg.crdt.replica import Replica
from smeg.documents.annexes import Annex
from smeg.documents.records import Record
from smeg.documents.removes import AdminDocument, Leave
from tests.helpers.builders import Node, NodeStore

Statement = Record | Leave | AdminDocument | Annex


def fill(replica: Replica, statements: Iterable[Statement]) -> Replica:
    for statement in statements:
        match statement:
            case Record():
                replica.add_record(statement)
            case Annex():
                replica.add_annex(statement)
            case _:
                replica.add_remove(statement)
    return replica


def replica_of(statements: Iterable[Statement]) -> Replica:
    return fill(Replica(), statements)


def contents(replica: Replica) -> list[Statement]:
    statements = [statement for node in replica for statement in replica.statements(node)]
    return [*statements, *(annex for node in replica for annex in replica.sorted_annexes(node))]


def merged(*replicas: Replica) -> Replica:
    return replica_of(statement for replica in replicas for statement in contents(replica))


def store_with(*nodes: Node) -> NodeStore:
    store = NodeStore(nodes[0].mesh)
    for node in nodes:
        store.take(node.documents())
    return store
