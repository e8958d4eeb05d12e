"""A device with an IPv4 address of its own has A and PTR records, whichever of its annexes comes first."""

from __future__ import annotations

from itertools import permutations

import pytest

from smeg.documents.addresses import overlay_address
from smeg.model import ipv4
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.numbers import numbers_of
from smeg.model.devices.static_clients import NEVER, StaticClient, bodies
from smeg.names.zone import Target
from tests.helpers.builders import NodeLedger
from tests.helpers.mesh_facts import facts_changed
from tests.names.named_meshes import HOME, labels, zone_of

PEER = HOME.founder("web")
NETWORK = ipv4.derived_network(HOME.id)
ADDRESS = NETWORK[min(numbers_of(PEER.key))]
PHONE = StaticClient("phone", b"p" * 32, NEVER, DeviceDetails(b"p" * 32, ipv4=str(ADDRESS)))


@pytest.mark.parametrize("annexes", list(permutations(bodies([PHONE]).items())), ids=["details first", "list first"])
def test_names_lead_to_the_ipv4_address_and_back(annexes: tuple[tuple[str, bytes], ...]) -> None:
    ledger = NodeLedger(HOME.id)
    ledger.take([*PEER.documents(), PEER.annex(ipv4.LABEL, 2, ipv4.body(7)).raw])
    zone = zone_of(ledger.members)
    for label, body in annexes:
        ledger.take([PEER.annex(label, 3, body).raw])
        version = zone.version
        zone.update(facts_changed(HOME.id, ledger.members, ledger.replica.annexes))
    assert zone.version > version
    assert zone.find(labels("phone.home.smeg")).records["A"] == (ADDRESS,)
    assert ("phone", "home", (overlay_address(HOME.id, PHONE.wireguard), ADDRESS)) in zone.host_entries()
    for address, name in ((ADDRESS, "phone"), (NETWORK[7], ledger.members[PEER.key].record.name)):
        assert zone.find(labels(address.reverse_pointer)).records == {"PTR": (Target((name, "home", "smeg")),)}
    assert zone.find(labels(NETWORK[8].reverse_pointer)) is None
    assert zone.find(labels("a.b.c.d.in-addr.arpa")) is None
