"""The members that a node announces name the guests, whether the tag comes with them or later."""

import pytest

from smeg.documents.addresses import overlay_address
from smeg.documents.keys import wireguard_text
from tests.mesh.admins_world import MESH, AdminsWorld

PHONE_KEY = b"p" * 32


@pytest.mark.slow
def test_the_announced_guests_follow_the_tags_of_members_and_devices() -> None:
    world = AdminsWorld(1, hosts=2, admins=1)
    admin, member = world.hosts
    view = member.dashboard.find(MESH)
    address = view.table[member.key].address
    phone = overlay_address(view.id, PHONE_KEY)

    def announces(*guests) -> bool:
        return world.run(5.0, lambda: view.snapshot.members.guests == set(guests))

    admin.tag(member, "guest")
    assert announces(address)
    admin.do("add-device", name="phone", wireguard=wireguard_text(PHONE_KEY), tags=["guest"])
    assert announces(address, phone)
    admin.tag(member, "guest", revoke=True)
    assert announces(phone)
    admin.do("delete-static", name="phone")
    assert announces()
