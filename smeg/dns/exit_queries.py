"""Filters the DNS queries that an exit node resolves for its users, and the answers. No input raises an exception.

| Query | Answer |
|---|---|
| for `localhost` | Local (RFC 6761, 6.3). `smeg-cli exit use` sends this query as a probe. |
| for a name in another mesh of the exit node | NXDOMAIN, even if the host's resolver knows the name |
| for an *external* name (outside the meshes' zones) that another mesh defines on this host | NXDOMAIN |
| an update, a signed or a non-recursive query, to a public server | That server's answer |
| a zone transfer, any other update, a class other than IN | An error |
| any other | The answer of the host's resolvers. SERVFAIL with `NO_RESOLVER` if none of them responds. |
"""

from collections.abc import Callable
from ipaddress import IPv4Network, IPv6Network, ip_address

import dns.edns
import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.opcode
import dns.rcode
import dns.reversename
import dns.rrset
from dns.rdataclass import RdataClass
from dns.rdatatype import RdataType
from dns.rdtypes.ANY.CNAME import CNAME
from dns.rdtypes.ANY.PTR import PTR
from dns.rdtypes.IN.A import A
from dns.rdtypes.IN.AAAA import AAAA
from msgspec import Struct

from smeg.dns.dns_messages import MAX_UDP_SIZE, TTL, empty_response, error_header, labels_of, query_flags
from smeg.dns.zone import Zone, reverse_zone
from smeg.dns.zone_meshes import SHORT_LABEL, dotted
from smeg.documents.addresses import overlay_prefix
from smeg.util.replacing import replace

LOCALHOST = dns.name.from_text("localhost")
NO_RESOLVER = dns.edns.EDEOption(dns.edns.EDECode.NETWORK_ERROR, "no DNS server of the exit node answers")
"""An extended error (RFC 8914), which distinguishes this failure from a SERVFAIL that a resolver has sent."""
_NSID_PREFIX = b"smeg-exit "
_LOOPBACK = {RdataType.A: "127.0.0.1", RdataType.AAAA: "::1"}


class HiddenMeshes(Struct, frozen=True):
    """The names and addresses that the users in one mesh must not learn from the exit node."""

    zones: tuple[dns.name.Name, ...] = ()
    networks: tuple[IPv4Network | IPv6Network, ...] = ()
    has_external_name: Callable[[dns.name.Name], bool] | None = None
    """None if this host lets none of these meshes define external names."""

    def has_name(self, name: dns.name.Name) -> bool:
        is_external = self.has_external_name is not None and self.has_external_name(name)
        return is_external or any(name.is_subdomain(zone) for zone in self.zones)


def hidden_meshes(zone: Zone, users_mesh: str | None = None, *also_visible: str) -> HiddenMeshes:
    """Hide all running meshes except these. External names are visible only if `users_mesh` defines them. The search
    domain of single-label names (`SHORT_LABEL`) is always hidden, because they may belong to any mesh."""
    hidden_ids = [mesh_id for mesh_id in zone.started if mesh_id not in (users_mesh, *also_visible)]
    mesh_zones = {name for mesh_id in hidden_ids for name in zone.mesh_zones(mesh_id)}
    networks = tuple(network for network, names in zone.zones_by_network().items() if mesh_zones.issuperset(names))
    reverse_zones = {".".join(reverse_zone(overlay_prefix(mesh_id))) for mesh_id in hidden_ids}
    search_domain = ".".join((SHORT_LABEL, *zone.apex))
    zones = tuple(map(dns.name.from_text, sorted({*mesh_zones, *reverse_zones, search_domain})))

    if all(mesh_id == users_mesh for mesh_id in zone.external.accepted.values()):
        return HiddenMeshes(zones, networks)

    def has_external_name(name: dns.name.Name) -> bool:
        text = dotted(labels_of(name))
        return zone.external.mesh_of(text) != users_mesh and zone.external.find(text) is not None

    return HiddenMeshes(zones, networks, has_external_name)


def all_meshes_hidden(zone: Zone) -> HiddenMeshes:
    """Hide every mesh, even the reverse names of its IPv4 network, a /16."""
    hidden = hidden_meshes(zone)
    first_addresses = (str(each.network_address) for each in hidden.networks if each.version == 4)
    reverse_zones = (dns.reversename.from_address(each).parent().parent() for each in first_addresses)
    return replace(hidden, zones=(*hidden.zones, *reverse_zones))


def query_for_exit() -> dns.message.Message:
    """A probe that needs no recursion, and asks for the id of the responding server (NSID, RFC 5001)."""
    return dns.message.make_query(LOCALHOST, RdataType.A, options=[dns.edns.NSIDOption(b"")])


def answering_exit(answer: dns.message.Message) -> str | None:
    """The id of the exit node that has answered `query_for_exit`. None if another DNS server has."""
    for option in answer.options:
        if isinstance(option, dns.edns.NSIDOption) and option.nsid.startswith(_NSID_PREFIX):
            return option.nsid.removeprefix(_NSID_PREFIX).decode(errors="replace")
    return None


def query_for_original_server(raw: bytes) -> dns.message.Message | None:
    """The header and question of a message that only its original destination can answer. None for other messages."""
    try:
        query = dns.message.from_wire(raw, question_only=True)
        (question,) = query.question
    except dns.exception.DNSException, ValueError:
        return None
    if query.flags & dns.flags.QR or question.rdtype in (RdataType.AXFR, RdataType.IXFR):
        return None
    is_recursive_query = query.opcode() == dns.opcode.QUERY and query.flags & dns.flags.RD
    return None if is_recursive_query and not _has_tsig(raw) else query


def _has_tsig(raw: bytes) -> bool:
    try:
        dns.message.from_wire(raw)
    except (dns.exception.DNSException, ValueError) as error:
        return isinstance(error, dns.message.UnknownTSIGKey)
    return False


def read_query(
    raw: bytes, hidden: HiddenMeshes, node: str | None, is_own: Callable[[dns.message.Message], bool] = lambda _: False
) -> dns.message.Message | bytes | None:
    """Return the parsed query if it has to be resolved, the response bytes if it is answered here, or None to drop it.
    `is_own` finds the requester's own names, which are never hidden. `node` is this node's id, if it may be told."""
    if (flags := query_flags(raw)) is None:
        return None
    if dns.opcode.from_flags(flags) != dns.opcode.QUERY:
        return raw[:2] + error_header(flags, dns.rcode.NOTIMP)[2:]

    try:
        query = dns.message.from_wire(raw)
        (question,) = query.question
    except dns.exception.DNSException, ValueError:
        return raw[:2] + error_header(flags, dns.rcode.FORMERR)[2:]

    if question.rdclass != RdataClass.IN or question.rdtype in (RdataType.AXFR, RdataType.IXFR):
        return empty_response(query, dns.rcode.REFUSED).to_wire()
    if hidden.has_name(question.name) and not is_own(query):
        return empty_response(query, dns.rcode.NXDOMAIN).to_wire()
    if question.name == LOCALHOST:
        return _localhost_response(query, node).to_wire()
    return query


def _localhost_response(query: dns.message.Message, node: str | None) -> dns.message.Message:
    question = query.question[0]
    response = empty_response(query, dns.rcode.NOERROR)
    if address := _LOOPBACK.get(question.rdtype):
        response.answer = [dns.rrset.from_text(question.name, TTL, RdataClass.IN, question.rdtype, address)]
    if node is not None and any(isinstance(option, dns.edns.NSIDOption) for option in query.options):
        response.use_edns(0, payload=MAX_UDP_SIZE, options=[dns.edns.NSIDOption(_NSID_PREFIX + node.encode())])
    return response


def final_answer(query: dns.message.Message, answer: bytes | None, hidden: HiddenMeshes) -> bytes:
    """Turn a resolver's `answer` (None after a timeout) into the response, which never leaks a hidden mesh."""
    if answer is None:
        response = empty_response(query, dns.rcode.SERVFAIL)
        if query.edns >= 0:
            response.use_edns(0, payload=MAX_UDP_SIZE, options=[NO_RESOLVER])
        return response.to_wire()
    if _leaks_hidden_mesh(query, answer, hidden):
        return empty_response(query, dns.rcode.NXDOMAIN).to_wire()
    return query.id.to_bytes(2) + answer[2:]


def _leaks_hidden_mesh(query: dns.message.Message, answer: bytes, hidden: HiddenMeshes) -> bool:
    """Whether an answer leaks a hidden mesh. Resolvers also answer from /etc/hosts, which has the single-label names
    and the addresses of members, and they follow CNAMEs to the external names of meshes."""
    question = query.question[0]
    is_single_label = len(question.name.labels) == 2
    networks = hidden.networks if is_single_label or question.rdtype == RdataType.PTR else ()
    if not networks and hidden.has_external_name is None:
        return False
    try:
        # A truncated answer may end in the middle of a record. The records that can be read still count.
        rrsets = dns.message.from_wire(answer, continue_on_error=True).answer
    except dns.exception.DNSException, ValueError:
        return False

    # The type of a record does not say what it contains: in another class than IN, an A record has no IP address.
    records = [record for rrset in rrsets for record in rrset]
    targets = [record.target for record in records if isinstance(record, PTR | CNAME)]
    addresses = [ip_address(record.address) for record in records if isinstance(record, A | AAAA)]
    if any(map(hidden.has_name, targets)):
        return True
    return any(address in network for address in addresses for network in networks)
