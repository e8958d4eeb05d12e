"""Whatever temporary members publish, the names and addresses of permanent machines resolve as before."""

from ipaddress import IPv4Network
from random import Random
from types import SimpleNamespace

import pytest

from smeg.dns.named_mesh import NamedMesh
from smeg.documents.profile import NodeProfile
from smeg.documents.restrictions import Restriction
from smeg.model.addressing import ipv4, seniority
from smeg.model.devices import device_list
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import NEVER, Device
from smeg.model.devices.numbers import assignable_numbers
from smeg.model.membership.members import Members
from smeg.model.routes import shares
from smeg.model.routes.shares import Share
from smeg.util.replacing import replace
from tests.dns.named_meshes import HOME, member
from tests.helpers.builders import WALL, grant
from tests.helpers.mesh_facts import facts_of

LABELS = ["web", "db", "wiki", "mac", "phone"]
NETWORK, LAN = ipv4.derived_network(HOME.id), IPv4Network("192.168.1.0/24")


def machine(number, random, earlier, is_guest):
    base, is_ephemeral = member(HOME.label, number, "x"), is_guest and random.random() < 0.5
    record = replace(
        base.record,
        name=random.choice(LABELS),
        profile=NodeProfile(random.choice([*LABELS, "", "", "", ""])),
        earlier_holders=tuple(random.sample(earlier, random.randint(0, len(earlier)))),
    )
    certified = replace(base.certified, grant=replace(grant(prefixes=("::ffff:0:0/96",)), ephemeral=is_ephemeral))
    restriction = Restriction(ends=WALL + 60 if is_guest and not is_ephemeral else None)
    return replace(base, record=record, certified=certified, restriction=restriction)


def annexes(number, share, device, age):
    bodies = {
        ipv4.LABEL: ipv4.encode_number(number),
        shares.LABEL: shares.annex_body([share]),
        seniority.LABEL: seniority.body(
            {seniority.number_claim(number): age, seniority.mapped_subnet_claim(share.mapped_subnet): age}
        ),
        **device_list.encode_annexes([device]),
    }
    return {label: SimpleNamespace(body=body) for label, body in bodies.items()}


def device(random, key, number, added):
    details = DeviceDetails(key, str(NETWORK[number]), added)
    return Device(random.choice(LABELS), key, random.choice([NEVER, WALL + 60]), details)


def resolved(members, published, offline):
    mesh = NamedMesh(HOME.id)
    mesh.set_facts(facts := facts_of(HOME.id, Members.of({each.key: each for each in members}), published))
    mesh.index.set_pruned(offline)
    found = {label: mesh.label_addresses(label) for label in LABELS}
    found |= {each.key: mesh.member_addresses((each.key,)) for each in members}
    found |= {each.address: (facts.members.at(each.address), mesh.labels_at(each.address)) for each in members}
    found |= {at: (peer, facts.device_ipv4.get(at), mesh.labels_at(at)) for at, (peer, _) in facts.devices.items()}
    return {key: value for key, value in (found | dict(facts.sites.mapped_subnets)).items() if value}


@pytest.mark.slow_variations
@pytest.mark.parametrize("seed", range(4))
def test_guests_change_nothing_for_permanent_machines(seed):
    random = Random(seed)
    for _ in range(50):
        numbers, staff, guests, published, devices = random.sample(range(12), 6), [], [], {}, []
        for number in numbers[:3]:
            staff.append(machine(number, random, [each.key for each in staff], is_guest=False))
        for number in numbers[3:]:
            guests.append(machine(number, random, [each.key for each in (*staff, *guests)], is_guest=True))
        if random.random() < 0.3:  # It has joined with a copy of a WireGuard key.
            guests[0] = replace(guests[0], address=staff[0].address)
        for index, (each, guest) in enumerate(zip(staff, guests, strict=True)):
            own = assignable_numbers(each.key)
            devices.append((random.randbytes(32), min(own & assignable_numbers(guest.key) or own)))
            share = Share(LAN, f"site{index}", 130 + index)
            published[each.key] = annexes(1 + index, share, device(random, *devices[-1], added=WALL), age=0)
        offline = frozenset(each.key for each in (*staff, *guests) if random.random() < 0.4)
        before = resolved(staff, dict(published), offline)
        for guest, (key, number) in zip(guests, devices, strict=True):
            share = Share(LAN, f"site{random.randrange(5)}", random.randint(130, 134))
            copy = device(random, random.choice([key, random.randbytes(32)]), number, added=1)
            published[guest.key] = annexes(random.randint(1, 4), share, copy, random.choice([0, seniority.MAX_SECONDS]))
        after = resolved([*staff, *guests], published, offline)
        assert {key: after.get(key) for key in before} == before
