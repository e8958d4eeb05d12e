"""Decides who answers a DNS query. The DNS actors call `route_query`, which never raises, and carry out its result.

An *accepted* domain is an external domain in which the host's owner lets a mesh define names. A *hidden* mesh is a mesh
of this host that the requester must not see. The first matching row applies:

| Requester | The query is | Result |
|---|---|---|
| an exit node's user | an update, signed or non-recursive, and was sent to a public server | `ToOriginalServer` |
| an exit node's user, a container, a device | malformed, for `localhost`, or for a hidden mesh | `Reply` |
| an exit node's user that is its DNS server | any other that was sent to a public server | `ToOriginalServer` |
| an exit node's user that is its DNS server | a reverse lookup of a private address (RFC 6303) | `Reply`: NXDOMAIN |
| an exit node's user that is its DNS server | any other | `ToInternetDns` |
| an exit node's user | any other | `ToResolvers` |
| a disabled device | for any mesh, its DNS records or split DNS domains, or below `.local` | `Reply`: NXDOMAIN |
| a disabled device | any other | `ToInternetDns` |
| a guest's device | in a split DNS domain | `ToSplitDns`, with only the addresses that she may reach |
| a guest's device | for an external DNS record that she may not reach | `ToInternetDns` |
| a guest's device | for another name of a mesh that she may not reach, or a single-label name | `Reply`: NXDOMAIN |
| another member | in an accepted domain, which is accepted only for this host | `Reply`: REFUSED |
| this host, a container | a test lookup of the daemon (`resolver_checks.py`) | `FromZone` |
| this host, a container, a device | in an accepted domain: a zone transfer, or the mesh is starting | `Reply` |
| this host, a container, a device | for the addresses of a DNS record that an admin has added | `FromZone` |
| this host, a container, a device | in a split DNS domain | `ToSplitDns` |
| this host, a container, a device | below `.local` in an accepted domain (RFC 6762) | `Reply`: NXDOMAIN |
| this host; a container if `dnsUpstream` is set | any other in an accepted domain | `ToUpstream` |
| this host, another member | any other | `FromZone` |
| a container | for a name in a mesh of this host, or for a member's single-label name | `FromZone` |
| a container | any other | `ToResolvers` |
| a device | for a name in its mesh, or in a bridged mesh | `FromZone` |
| a device | below `.local` | `Reply`: NXDOMAIN |
| a remote device | any other, unless this host is an exit node | `ToPublicDns` |
| a device with `--exit` | any other, while this host uses an exit node | `ToExit` |
| a device with `--exit` | any other, while the kill switch blocks its traffic | `Reply`: SERVFAIL |
| a device | any other | `ToDeviceDns` if `deviceDns` is set, or `ToResolvers` |
"""

from collections.abc import Callable
from ipaddress import ip_address

import dns.exception
import dns.flags
import dns.message
import dns.rcode
import dns.reversename
from dns.rdataclass import RdataClass
from dns.rdatatype import RdataType
from msgspec import Struct

from actors.dns.container_names import ContainerZone
from actors.dns.device_names import VisibleNames
from actors.dns.forwarding import (
    ForwardedQuery,
    ToDeviceDns,
    ToExit,
    ToInternetDns,
    ToOriginalServer,
    ToPublicDns,
    ToResolvers,
    ToSplitDns,
    ToUpstream,
)
from actors.dns.guest_names import GuestZone
from smeg import messages as m
from smeg.dns.dns_messages import empty_response, labels_of, parse_standard_query, query_name
from smeg.dns.exit_queries import HiddenMeshes, final_answer, query_for_original_server, read_query
from smeg.dns.zone import Zone
from smeg.dns.zone_meshes import dotted, is_check_name
from smeg.util.domains import is_within
from smeg.util.replacing import replace

_ADDRESS_TYPES = (RdataType.A, RdataType.AAAA, RdataType.CNAME, RdataType.HTTPS, RdataType.SVCB, RdataType.ANY)
"""Public records of these types would let a client bypass the mesh's own record for a name."""


class ThisHost(Struct, frozen=True):
    zone: Zone


class OtherMember(Struct, frozen=True):
    """A member that queries this node's `dnsAddress`."""

    zone: Zone


class Container(Struct, frozen=True):
    zone: ContainerZone
    has_upstream: bool = False
    """Whether `dnsUpstream` is configured. The host's resolver may then be a container, which would cause a loop."""


class Guest(Struct, frozen=True):
    zone: GuestZone
    hidden: HiddenMeshes
    """Has her own mesh too, because this host's resolvers may know all its names."""


class Device(Struct, frozen=True):
    names: VisibleNames
    hidden: HiddenMeshes
    peer_id: str  # The id of this node.
    host: m.DeviceServices  # How this host forwards the internet traffic of devices.
    has_exit: bool
    """Whether the device sends all its traffic to this host."""
    has_device_dns: bool = False  # Whether `deviceDns` is configured.
    is_mesh_only: bool = False  # This host's resolvers may know its LAN, which its owner has not opened to the device.
    guest: Guest | None = None


class DisabledDevice(Struct, frozen=True):
    """A device that is disabled or has expired."""

    hidden: HiddenMeshes


class ExitUser(Struct, frozen=True):
    hidden: HiddenMeshes
    exit_id: str  # The id of this node.
    original_server: Callable[[], tuple[str, int] | None]
    """Returns the original destination of the query, if the user may reach that server through this exit node."""
    is_upstream: bool = False
    """Whether the user is a DNS server of this host, which would get its own queries back."""


class Reply(Struct, frozen=True):
    raw: bytes | None
    """None if the query gets no answer."""


class FromZone(Struct, frozen=True):
    """The requester's zone has the answer."""


Requester = ThisHost | OtherMember | Container | Device | DisabledDevice | ExitUser
Choice = Reply | FromZone | ForwardedQuery


def route_query(raw: bytes, requester: Requester) -> Choice:
    match requester:
        case ExitUser():
            return _for_exit_user(raw, requester)
        case Device():
            return _for_device(raw, requester)
        case DisabledDevice():
            return _for_disabled_device(raw, requester)
        case Container():
            return _for_container(raw, requester)
    return _for_member(raw, requester)


def _for_member(raw: bytes, requester: ThisHost | OtherMember) -> Choice:
    zone = requester.zone
    is_accepted = zone.external.accepted and zone.mesh_of_external_name(query_name(raw)) is not None
    query = parse_standard_query(raw) if is_accepted else None
    if query is None:
        return FromZone()
    if isinstance(requester, OtherMember):
        return _error(query, dns.rcode.REFUSED)
    if is_check_name(query_name(raw)):
        return FromZone()
    return _in_accepted_domain(query, zone) or FromZone()


def _for_exit_user(raw: bytes, user: ExitUser) -> Choice:
    query = read_query(raw, user.hidden, user.exit_id)  # The parsed query, or else the final reply.
    is_ordinary = isinstance(query, dns.message.Message) and query.flags & dns.flags.RD
    direct_query = None if is_ordinary else query_for_original_server(raw)
    if direct_query is not None:
        server = user.original_server()
        if server is not None:
            return ToOriginalServer(direct_query, server=server)
    if not isinstance(query, dns.message.Message):
        return Reply(query)
    return _for_upstream_member(query, user) if user.is_upstream else ToResolvers(query, user.hidden)


def _for_upstream_member(query: dns.message.Message, user: ExitUser) -> Choice:
    server = user.original_server()
    if server is not None:
        return ToOriginalServer(query, user.hidden, server=server)
    # The probe of `exit use` is such a lookup, and must not depend on a public service.
    return _error(query, dns.rcode.NXDOMAIN) if _is_private_reverse_name(query) else ToInternetDns(query, user.hidden)


def _for_container(raw: bytes, container: Container) -> Choice:
    query = read_query(raw, HiddenMeshes(), node=None)
    if not isinstance(query, dns.message.Message):
        return Reply(query)
    name = labels_of(query.question[0].name)
    # The daemon's test lookups arrive here if the host's resolver runs in a container.
    choice = None if is_check_name(name) else _in_accepted_domain(query, container.zone)
    if choice is None:
        return FromZone() if container.zone.has(name) else ToResolvers(query)
    if isinstance(choice, ToUpstream) and not container.has_upstream:
        return ToResolvers(query, has_record=choice.has_record)
    return choice


def _for_device(raw: bytes, device: Device) -> Choice:
    hidden = device.hidden
    host = device.host
    query = read_query(raw, hidden, device.peer_id, device.names.has)
    if not isinstance(query, dns.message.Message):
        return Reply(query)

    choice = _in_accepted_domain(query, device.names.zone)
    if device.guest is not None and not isinstance(choice, Reply):
        hidden = device.guest.hidden
        if limited := _for_guest(query, choice, device.names, device.guest):
            return limited
    if isinstance(choice, Reply | ToSplitDns):
        return choice
    if choice is None and device.names.has(query):
        return FromZone()
    if _is_mdns_name(query):
        return _error(query, dns.rcode.NXDOMAIN)

    has_record = choice is not None and choice.has_record
    if device.is_mesh_only:
        return ToPublicDns(query, hidden, has_record)
    must_use_exit_node = device.has_exit and not host.is_direct  # Direct: no exit node and no kill switch applies.
    if must_use_exit_node and host.exit_interface:
        return ToExit(query, hidden, has_record, interface=host.exit_interface)
    if must_use_exit_node:
        # The kill switch blocks the query. That gives the same SERVFAIL as a resolver that does not answer.
        return Reply(final_answer(query, answer=None, hidden=hidden))
    if device.has_device_dns:
        return ToDeviceDns(query, hidden, has_record)
    return ToResolvers(query, hidden, has_record)


def _for_guest(
    query: dns.message.Message, choice: ToSplitDns | ToUpstream | None, names: VisibleNames, guest: Guest
) -> Choice | None:
    """None if she is treated like any other device."""
    if isinstance(choice, ToSplitDns):
        could_ask_herself = guest.zone.may_query(choice.mesh, choice.domain)
        return choice if could_ask_herself else replace(choice, may_learn=guest.zone.may_learn)

    question = query.question[0]
    labels = labels_of(question.name)
    if guest.zone.find(labels) is not None:
        return None
    has_external_record = names.zone.mesh_of_external_name(labels) and names.zone.external.find(dotted(labels))
    if has_external_record and not _is_mdns_name(query):
        return ToInternetDns(query)  # The name may be public too.
    # This host's resolvers may answer a short name from /etc/hosts.
    is_short_name = len(labels) == 1 and question.rdtype in _ADDRESS_TYPES
    if is_short_name or guest.hidden.has_name(question.name) or names.has(query):
        return _error(query, dns.rcode.NXDOMAIN)
    return None


def _for_disabled_device(raw: bytes, device: DisabledDevice) -> Choice:
    query = read_query(raw, device.hidden, node=None)
    if not isinstance(query, dns.message.Message):
        return Reply(query)
    if _is_mdns_name(query):
        return _error(query, dns.rcode.NXDOMAIN)
    return ToInternetDns(query, device.hidden)


def _in_accepted_domain(query: dns.message.Message, zone: Zone) -> Reply | ToSplitDns | ToUpstream | None:
    """Fail or forward a query in an accepted domain. None if the requester's usual lookup in its zone applies."""
    question = query.question[0]
    labels = labels_of(question.name)
    name = dotted(labels)
    mesh_id = zone.mesh_of_external_name(labels)
    if mesh_id is None:
        return None
    if question.rdclass != RdataClass.IN or question.rdtype in (RdataType.AXFR, RdataType.IXFR):
        return _error(query, dns.rcode.REFUSED)

    mesh = zone.started.get(mesh_id)  # None while it is starting.
    record = zone.external.find(name)
    has_loaded_records = mesh_id in zone.external.dns_records
    if record is None and has_loaded_records:
        if _is_mdns_name(query):
            return _error(query, dns.rcode.NXDOMAIN)
        return ToUpstream(query, is_endpoint=zone.external.is_endpoint(name))  # A member's public host name.
    if record is None or mesh is None:
        # The name may be private, so it must not go upstream before the mesh has started.
        return _error(query, dns.rcode.SERVFAIL)

    if not record.is_forwarded and question.rdtype in _ADDRESS_TYPES:
        return None
    if (split_domain := mesh.dns_records.forwarded(f"{name}.")) is not None:
        # A more specific record inside the split DNS domain overrides it.
        return ToSplitDns(query, mesh, split_domain) if record is split_domain else None
    return None if _is_mdns_name(query) else ToUpstream(query, has_record=True)  # The name exists: no NXDOMAIN.


def _is_mdns_name(query: dns.message.Message) -> bool:
    return is_within(dotted(labels_of(query.question[0].name)), "local")


def _is_private_reverse_name(query: dns.message.Message) -> bool:
    try:
        return not ip_address(dns.reversename.to_address(query.question[0].name)).is_global
    except dns.exception.DNSException, ValueError:
        return False


def _error(query: dns.message.Message, rcode: dns.rcode.Rcode) -> Reply:
    return Reply(empty_response(query, rcode).to_wire())
