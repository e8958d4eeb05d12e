"""The static clients of a peer stay within one annex."""

import pytest

from actors.membership.core import Membership
from smeg.documents.keys import wireguard_text
from smeg.errors import LocalError
from smeg.model.devices.device_list import LABEL, MAX_LISTED, read_body
from tests.daemons.simulated import core
from tests.mesh.worlds import formed_mesh


@pytest.mark.slow
@pytest.mark.parametrize("name_length", [6, 63])
def test_a_device_that_does_not_fit_the_annex_is_refused_and_the_others_stay(name_length: int) -> None:
    world = formed_mesh(2)
    peer, other = world.hosts
    added, refusals = 0, set[str]()
    for number in range(MAX_LISTED):
        name, key = f"c{number}".ljust(name_length, "x"), wireguard_text(bytes([number + 1]) * 32)
        try:
            peer.ask("add-static", mesh="demo", name=name, wireguard=key)
            added += 1
        except LocalError as error:
            refusals.add(error.problem.code)
    assert refusals == {"too-many-static"}
    world.run(5.0)
    annex = core(other, "membership@", Membership).store.replica.annexes[peer.key][LABEL]
    assert len(read_body(annex.body)) == added > MAX_LISTED / 2


@pytest.mark.slow
def test_a_peer_that_has_become_a_client_can_remove_its_device() -> None:
    world = formed_mesh(2)
    host = world.hosts[1]
    host.ask("add-device", mesh="demo", name="phone", wireguard=wireguard_text(b"p" * 32))
    host.crash()
    host.start(role="client")
    world.run(10.0)
    assert host.ask("delete-static", mesh="demo", name="phone")["changed"]
