"""Writes the state folder of a company's admin, as thousands of joins would have left it.

Each person owns two machines, which have her team's tag unless she is a guest. The machines are m0, m1 and so on, the
people p0, p1 and so on. This is a program, and imports only what 2.0.0 has too, so each version writes its own formats.
"""

import os
import time
from copy import replace
from pathlib import Path

import click

from scenarios.simulated.mesh_documents import MeshDocuments
from smeg.documents.annexes import seal_annex
from smeg.documents.certificates import Role
from smeg.documents.keys import new_secret, node_key, x25519_public
from smeg.documents.signed_settings import seal_setting
from smeg.documents.signing import parse
from smeg.documents.version_vectors import CausalContext
from smeg.edges.disk.store import Store
from smeg.model.addressing import ipv4
from smeg.model.settings.tag_merging import write_tags
from smeg.model.settings.tags import member_setting_name

MESH = "home"
TEAMS = 20
PEOPLE_PER_GUEST = 20


def guests(machines: int, scale: int) -> range:
    """The numbers of the people who are guests. All are odd. `scale` is 1 for the usual share of them, or 10."""
    return range(1, machines // 2, PEOPLE_PER_GUEST // scale)


def rules(machines: int, scale: int, port: int) -> str:
    """People reach their own machines and a `port` of m0, teams each other, and each guest m0."""
    lines = ["{from: non-guests, to: user:self}", f"{{from: non-guests, to: m0, ports: [{port}, icmp]}}"]
    for team in range(0, min(TEAMS, machines // 2), 2):
        lines += [f"{{from: tag:team{team}, to: tag:team{team}, ports: {2000 + n}}}" for n in range(2 * scale)]
    lines += [f"{{from: user:p{person}, to: m0, ports: ssh}}" for person in guests(machines, scale)]
    return "allow:\n" + "".join(f"  - {line}\n" for line in lines)


@click.command()
@click.argument("state", type=Path)
@click.argument("address")
@click.argument("machines", type=int)
@click.argument("scale", type=int)
def write(state: Path, address: str, machines: int, scale: int) -> None:
    store = Store(state, os.urandom)
    own, wall = store.load(), int(time.time())
    made = MeshDocuments(MESH, own.identity, own.curve, 100_000, wall, os.urandom)
    mesh, admin_key = made.mesh, node_key(own.identity)
    assert mesh.admin_seed is not None
    admin_certificate = parse(mesh.admission[0])[0]
    documents = [*made.shared, made.record("admin", address, made.credential, own.identity, Role.PEER)]
    for number in range(machines):
        identity, curve, wireguard = (new_secret(os.urandom) for _ in range(3))
        key = node_key(identity)
        certificate, credential = made.admit(key, x25519_public(wireguard), x25519_public(curve), Role.CLIENT)
        record = made.record(f"m{number}", address, credential.hash, identity, Role.CLIENT, (admin_key,))
        host_number = str(number + 1).encode()
        annex = seal_annex(mesh.id, key, ipv4.LABEL, 2, host_number, identity)

        person = number // 2
        group = "guest" if person in guests(machines, scale) else f"team{person % TEAMS}"
        name, tags = member_setting_name(key), write_tags([f"user--p{person}", group], made.invite.hash)
        parts = seal_setting(mesh.id, name, 1, tags, admin_certificate, mesh.admin_seed, wall - 3600, CausalContext())
        documents += [certificate.raw, credential.raw, record, annex.raw, *(part.raw for part in parts)]
    store.save_mesh(replace(mesh, interface=f"smeg-{MESH}", documents=tuple(documents)))
    store.close()


if __name__ == "__main__":
    write()
