"""What a command says about a node that is no longer a member."""

from smeg.crdt.former_members import FormerMembers
from tests.helpers.builders import MadeMesh
from tests.membership.replicas import store_with


def test_a_forgotten_node_needs_no_token_to_return() -> None:
    mesh, former = MadeMesh("former"), FormerMembers()
    node = mesh.founder("laptop")
    former.remember(store_with(node).members, [(node.key, "forgotten")])
    assert former.explain("laptop", "home").problem.hint == "it rejoins by itself when it starts again"
