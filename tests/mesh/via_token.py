"""A token that names a place at which peers are found."""

from actors.mesh.joining import JoinKeys
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import node_key, x25519_public
from smeg.documents.tokens import Contact, read_token, write_token
from tests.helpers.builders import MadeMesh, secret

MESH, OTHER = MadeMesh("via"), MadeMesh("elsewhere")
INVITE = MESH.invite("fleet", uses=1000)
FOUNDER = MESH.founder()
KEYS = JoinKeys(node_key(secret("joiner")), secret("joiner wireguard"), secret("joiner curve"))
PLACE, ADDRESS = Endpoint("mesh.example.org", 51800), Endpoint("192.0.2.9", 51800)
GONE = Contact(x25519_public(FOUNDER.curve), (Endpoint("192.0.2.1", 51800),))
TOKEN = read_token(write_token("home", MESH.admin, INVITE.document, INVITE.seed, (GONE,), (PLACE,)).reveal().decode())
