"""The lists that an admin's daemon signs every ten minutes."""

import pytest

from actors.membership.core import Membership
from smeg.documents.records import PREFIX_BYTES
from smeg.documents.removes import Confirmation, HistoryList
from tests.daemons.simulated import core
from tests.mesh.worlds import formed_mesh

pytestmark = pytest.mark.slow


def test_members_are_confirmed_and_the_history_is_listed_after_a_while() -> None:
    world = formed_mesh(2)
    _, member = world.hosts

    def signed(kind: type) -> list:
        documents = core(member, "membership@", Membership).store.replica.admin_documents
        return [each for each in documents.values() if isinstance(each, kind)]

    world.run(500.0)
    assert signed(Confirmation) == signed(HistoryList) == []
    world.run(750.0)
    assert [each.members for each in signed(Confirmation)] == [{member.key[:PREFIX_BYTES]}]
    assert signed(HistoryList)
