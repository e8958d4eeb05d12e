"""An expired device gets no route. Behind a peer that may ignore the expiry, its address is also blocked."""

import pytest

from smeg import messages as m
from smeg.documents.addresses import host_prefix, overlay_address
from smeg.documents.restrictions import Restriction
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import NEVER, Device
from smeg.model.membership.members import Members
from smeg.model.settings.restrictions import device_setting_name
from smeg.util.replacing import replace
from tests.helpers.builders import WALL
from tests.routing_table.routed_meshes import Daemon, Meshes

PHONE_KEY = b"p" * 32
GOSSIP_OF_1_9 = 12


class World(Meshes):
    """`peer` serves a phone until the time `ends`, and `spare` is its spare peer."""

    def __init__(self, unsupported: str, ends: int) -> None:
        super().__init__("a")
        self.user, self.peer, spare, _ = (self.add(name, "a") for name in ("user", "peer", "spare", "bystander"))
        self.unsupported = self.daemons[unsupported].key
        self.phone = Device("phone", PHONE_KEY, NEVER, DeviceDetails(PHONE_KEY, spare=spare.key))
        self.address = overlay_address(self["a"].id, PHONE_KEY)
        self.restriction = Restriction(ends=ends)
        self.wait()

    def members(self, mesh: str) -> Members:
        members = super().members(mesh)
        member = members[self.unsupported]
        return members.change({member.key: replace(member, record=replace(member.record, protocol=GOSSIP_OF_1_9))})

    def _deliver(self, daemon: Daemon, message: object) -> None:
        if isinstance(message, m.FactsChanged):
            vars(message.facts)["devices"] = {self.address: (self.peer.key, self.phone)}
            vars(message.facts.settings)["device_restrictions"] = {device_setting_name(self.phone): self.restriction}
        super()._deliver(daemon, message)

    def is_routed(self) -> bool:
        return host_prefix(self.address) in self.user.vias(self["a"])

    def is_blocked(self) -> bool:
        return host_prefix(self.address) in self.user.routes[self["a"].id].blocked


@pytest.mark.parametrize(("unsupported", "is_blocked"), [("peer", True), ("spare", True), ("bystander", False)])
def test_an_expired_device_is_blocked_if_one_of_its_peers_is_unsupported(unsupported: str, is_blocked: bool) -> None:
    world = World(unsupported, ends=WALL)
    assert not world.is_routed()
    assert world.is_blocked() is is_blocked


def test_a_device_of_an_unsupported_peer_is_routed_until_it_expires() -> None:
    world = World("peer", ends=WALL + 1)
    assert world.is_routed()
    assert not world.is_blocked()
