"""Creates a simulated mesh with thousands of members at once, by writing its signed documents to the hosts' disks."""

from collections.abc import Iterable, Mapping, Sequence

from actors.runtime.virtual import WALL_START
from scenarios.simulated.mesh_documents import GOSSIP_PORT, WIREGUARD_PORT, MeshDocuments
from scenarios.simulated.simulation import Host, World
from smeg.documents.certificates import Role as NodeRole
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import new_secret, x25519_public
from smeg.documents.tokens import Contact
from smeg.model.membership.rings import Rings
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.util.replacing import replace

CONTACTS = 8
"""The number of peers that each host stores as bootstrap contacts."""


def populate(
    world: World,
    hosts: Sequence[Host],
    clients: Iterable[Host] = (),
    name: str = "demo",
    trusted: bool = False,
    certified: Mapping[Host, int] | None = None,
    extra: Mapping[Host, Mapping[str, str]] | None = None,
) -> str:
    """Store a new mesh, founded by the first host, on these hosts' disks, without starting them. Returns its id.

    - `trusted`: whether their certificates allow them to advertise any prefix, and default routes
    - `certified`: for how many seconds from now the certificates of some hosts are valid
    - `extra`: additional fields for the records of some hosts
    """
    first, *others = hosts
    client_hosts = set(clients)
    signer = MeshDocuments(name, first.identity, first.curve, len(hosts), WALL_START, first.runtime.entropy, trusted)
    founded = signer.mesh
    peers = [host for host in hosts if host not in client_hosts]
    rings = Rings.of(tuple(sorted(host.key for host in peers)))

    documents = [*signer.shared, *signer.confirm(host.key for host in others)]
    record = signer.record(first.name, first.address, signer.credential, first.identity, NodeRole.PEER)
    documents.append(record)
    stored = {first: replace(founded, documents=tuple(documents))}

    for host in others:
        role = NodeRole.CLIENT if host in client_hosts else NodeRole.PEER
        wireguard = new_secret(host.runtime.entropy)
        expires = WALL_START + certified[host] if certified and host in certified else None
        certificate, credential = signer.admit(
            host.key, x25519_public(wireguard), x25519_public(host.curve), role, expires
        )

        via = rings.preferred_peers(host.key)[:1] if role is NodeRole.CLIENT else ()
        extra_fields = (extra or {}).get(host)
        record = signer.record(host.name, host.address, credential.hash, host.identity, role, via, extra_fields)
        documents += [certificate.raw, credential.raw, record]

        admission = (*signer.shared, certificate.raw, credential.raw)
        mesh = StoredMesh(founded.id, name, founded.root, name, WIREGUARD_PORT, wireguard, admission)
        stored[host] = replace(mesh, documents=(*admission, record))

    world.know(founded.id, documents)
    contacts = tuple(Contact(host.station.curve, (Endpoint(host.address, GOSSIP_PORT),)) for host in peers[:CONTACTS])
    for host in hosts:
        host.disk.save_mesh(replace(stored[host], contacts=contacts))
        host.disk.known_from_start[founded.id] = documents
    return founded.id
