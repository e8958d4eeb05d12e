"""The interface that a new mesh gets."""

import pytest

from actors.runtime.address import ActorKind
from smeg.model.membership.key_rotation import PreviousKey
from smeg.util.replacing import replace
from tests.actors.failing import actor_of, two_meshes

pytestmark = pytest.mark.slow


def test_a_new_mesh_does_not_take_the_interface_of_a_rotated_key() -> None:
    host = two_meshes(hosts=2).hosts[0]
    entry = vars(actor_of(host, ActorKind.NODE))["_meshes"].find_running("one")
    entry.stored = replace(entry.stored, former=PreviousKey(entry.stored.wireguard, "smeg-three", port=1, until=2**31))
    assert host.ask("new-mesh", name="three")["interface"] != "smeg-three"
