"""Creates a mesh: its root key, a first admin that the root key certifies, and this node's certificate from that admin.
The two certificates are saved as `admission`. A `seed` is an Ed25519 secret key, and `wall` is in Unix seconds."""

from collections.abc import Collection
from ipaddress import IPv4Network

from smeg.commands.argument_limits import ADMIN_CERTIFICATE_LIFETIME
from smeg.documents.addresses import mesh_id
from smeg.documents.certificates import ALL_PREFIXES, Grant, Role, certify_node, new_admin
from smeg.documents.exchange_proofs import prove_keys
from smeg.documents.keys import Entropy, Secret, new_secret, node_key, x25519_public
from smeg.documents.tokens import MESH_NAME
from smeg.errors import LocalError
from smeg.model.addressing import ipv4
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.problems.clock_check import check_clock
from smeg.util.dns_labels import LABEL_RULE, did_you_mean

ROOT_KEY_ATTEMPTS = 1000
"""Attempts to find a mesh id with a free IPv4 network. There are 256 networks."""


def create_mesh(
    name: str,
    identity: Secret,
    curve: Secret,
    wireguard: Secret,
    interface: str,
    port: int,
    entropy: Entropy,
    wall: int,
    routed: Collection[IPv4Network] = (),
) -> StoredMesh:
    """Create a mesh with this node as its first member and admin. `identity`, `curve` and `wireguard` are the node's
    secret keys for signing, for gossip connections (ZeroMQ CURVE) and for tunnels. The mesh's IPv4 network is derived
    from its id, which avoids the `routed` networks if possible. Raises `LocalError`: `bad-name`, `clock-wrong`."""
    if not MESH_NAME.match(name):
        message = f"{name!r} cannot be the name of a mesh{did_you_mean(name)}"
        raise LocalError("bad-name", message, f"a name is {LABEL_RULE}")
    check_clock(wall)
    root = _new_root(entropy, routed)
    admin = new_secret(entropy)
    grant = Grant(Role.PEER, ALL_PREFIXES, exit=True, expires=wall + ADMIN_CERTIFICATE_LIFETIME)
    admin_certificate = new_admin(root, node_key(admin), wall, grant)
    mesh = mesh_id(node_key(root))
    node = node_key(identity)
    proof = prove_keys(mesh, node, wireguard, curve)
    public_keys = x25519_public(wireguard), x25519_public(curve)
    own = certify_node(admin_certificate, admin, node, *public_keys, serial=wall, grant=grant, proof=proof)
    return StoredMesh(
        id=mesh,
        name=name,
        root=node_key(root),
        interface=interface,
        listen_port=port,
        wireguard=wireguard,
        admission=(admin_certificate.raw, own.raw),
        root_seed=root,
        admin_seed=admin,
    )


def _new_root(entropy: Entropy, routed: Collection[IPv4Network]) -> Secret:
    """A root key whose mesh gets a free IPv4 network, or else the last one tried."""
    for _ in range(ROOT_KEY_ATTEMPTS):
        root = new_secret(entropy)
        network = ipv4.derived_network(mesh_id(node_key(root)))
        if not any(network.overlaps(each) for each in routed):
            break
    return root
