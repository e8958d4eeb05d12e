"""Turns the arguments of `name add --served-by` into a `ServiceAddress`, and chooses its address. It signs nothing.

All services of a mesh share one /24 of the mapped subnets in its IPv4 network, which subnet routers then skip.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator
from hashlib import blake2b
from ipaddress import IPv4Address, IPv4Network

from actors.mesh.context import MeshContext
from actors.mesh.lookup import FoundDevice, as_member, find_node_or_device, member_at
from smeg.acl.services import read_service
from smeg.commands.names import AddServiceAddressRequest
from smeg.documents.records import Member
from smeg.errors import LocalError
from smeg.model.membership.published_ports import published_ports
from smeg.model.mesh_facts import MeshFacts
from smeg.model.routes.shares import FIRST_MAPPED_OCTET, LAST_MAPPED_OCTET, MAX_SHARES, Share
from smeg.model.settings.health_checks import HealthCheck, parse_check
from smeg.model.settings.service_addresses import MAX_PORT_RANGES, MAX_PROVIDERS, PortRange, ServiceAddress
from smeg.problems.clock_check import utc_text

_PORT_HINT = "give a port such as 8080, 7000/udp or 8000-8010/tcp"


def define_service(context: MeshContext, name: str, arguments: AddServiceAddressRequest) -> ServiceAddress:
    """`name` is the key of the record. Raises `LocalError`."""
    if "." in name:
        hint = "add it with a label such as wiki; further names are ordinary records for its address"
        raise LocalError("bad-argument", "the name of a service must be a single label", hint)
    ports = _read_ports(arguments["ports"])
    check = _read_check(arguments.get("check") or "", ports)
    _check_is_no_site(context.facts, name)

    named = [_find_provider(context, text) for text in arguments["providers"]]
    providers = {member.key: member for member in named}
    if not 0 < len(providers) <= MAX_PROVIDERS:
        message = f"a service needs 1 to {MAX_PROVIDERS} providers"
        raise LocalError("bad-argument", message, "name each one with --served-by")
    for member in providers.values():
        _check_can_provide(context, member)
        _check_has_room(context.facts, member, name)
    return ServiceAddress(name, _choose_address(context.facts, name), tuple(providers), ports, check)


def service_warnings(context: MeshContext, service: ServiceAddress) -> Iterator[str]:
    members = context.directory.all_members()
    if service.check_port is None:
        yield "without a TCP port there is no health check, so it fails over only when a provider's host fails"
    for key in service.providers:
        member = members[key]
        if member.key in context.facts.members.metered:
            yield f"{member.record.name} has a metered link, so it takes minutes to detect that its host has failed"
        if member.restriction.ends is not None:
            yield f"{member.record.name} stops serving when its access ends, on {utc_text(member.restriction.ends)}"


def _read_ports(texts: Iterable[str]) -> tuple[PortRange, ...]:
    ports: list[PortRange] = []
    for text in texts:
        if "," in text:
            hint = "repeat the option, as in --port 80 --port 443"
            raise LocalError("bad-argument", f"{text[:60]!r} is a list, but --port takes one port or range", hint)
        try:
            ranges = read_service(text)
        except ValueError as error:
            raise LocalError("bad-argument", f"the port {error}", _PORT_HINT) from None
        for each in ranges:
            # An access rule may name a whole protocol, which would expose every port of the provider.
            if each.protocol == "icmp" or each.first == 0:
                raise LocalError("bad-argument", f"{text.strip()} is a protocol, not a port", _PORT_HINT)
            ports.append(PortRange(each.protocol, each.first, each.last))

    distinct = tuple(dict.fromkeys(ports))
    if not 0 < len(distinct) <= MAX_PORT_RANGES:
        message = f"a service needs 1 to {MAX_PORT_RANGES} ports or port ranges, counting TCP and UDP separately"
        raise LocalError("bad-argument", message, _PORT_HINT)
    return distinct


def _read_check(text: str, ports: Iterable[PortRange]) -> HealthCheck:
    try:
        check = parse_check(text)
    except ValueError as error:
        hint = "give /healthz, https://:443/healthz, tcp or none; a path has at most 256 ASCII characters and no spaces"
        raise LocalError("bad-argument", f"the check {text[:60]!r} {error}", hint) from None
    if check.path and check.port is None and all(each.protocol != "tcp" for each in ports):
        hint = "add one, or name it as in --check http://:8080/healthz"
        raise LocalError("bad-argument", "an HTTP check needs a TCP port", hint)
    return check


def _check_is_no_site(facts: MeshFacts, name: str) -> None:
    if name in facts.settings.service_addresses:
        return
    if any(share.site == name and not _is_service(facts, share) for share in _all_shares(facts)):
        message = f"{name} is the site of a shared subnet, whose access rules would also open the service"
        raise LocalError("name-taken", message, "choose another name")


def _find_provider(context: MeshContext, text: str) -> Member:
    member = member_at(context, text)
    if member is not None:
        return member
    found = find_node_or_device(context, text)
    if isinstance(found, FoundDevice):
        message = f"{found.device.name} is a device, so it cannot serve an address"
        raise LocalError("bad-argument", message, "name a member that runs smeg-node")
    return as_member(context.directory, text, found)


def _check_can_provide(context: MeshContext, member: Member) -> None:
    name = member.record.name
    if member.key in context.directory.past_end:
        hint = "extend it with `smeg-cli grant --lasts`, or leave it out"
        raise LocalError("bad-argument", f"the access of {name} has ended", hint)
    if published_ports(context.facts.annexes, member.key) is not None:
        message = f"{name} uses userspace networking, so it cannot serve an address"
        raise LocalError("bad-argument", message, "name a member that has a WireGuard interface")


def _check_has_room(facts: MeshFacts, member: Member, name: str) -> None:
    subnets = [share for share in facts.shares.get(member.key, ()) if not _is_service(facts, share)]
    others = [each for each in facts.settings.service_addresses.values() if each.name != name]
    served = [each for each in others if member.key in each.providers]
    if len(subnets) + len(served) >= MAX_SHARES:
        message = f"{member.record.name} already has {MAX_SHARES} shared subnets and services, which is the limit"
        raise LocalError("bad-argument", message, "choose another provider")


def _choose_address(facts: MeshFacts, name: str) -> IPv4Address:
    """The address that the service has, or else the first free one from a hash of its name."""
    # Another admin may have changed the mesh's network without knowing of a service.
    services = {key: each for key, each in facts.settings.service_addresses.items() if each.address in facts.network}
    taken = {each.address for key, each in services.items() if key != name}
    if name in services and services[name].address not in taken:
        return services[name].address

    subnet = max((each.subnet for each in services.values()), default=None) or _highest_free_subnet(facts)
    # The providers of a service that was just removed may still offer its address.
    taken |= {
        mapped[0] for share, mapped in facts.mapped_subnets.items() if _is_service(facts, share) and share.site != name
    }
    return _hashed_free_address(name, subnet, taken)


def _hashed_free_address(name: str, subnet: IPv4Network, taken: Container[IPv4Address]) -> IPv4Address:
    hosts = list(subnet.hosts())
    start = int.from_bytes(blake2b(name.encode(), digest_size=4, person=b"smeg-service").digest()) % len(hosts)
    for address in hosts[start:] + hosts[:start]:
        if address not in taken:
            return address
    message = f"a mesh can have at most {len(hosts)} services"
    raise LocalError("too-many-names", message, "remove some with `smeg-cli name remove`")


def _highest_free_subnet(facts: MeshFacts) -> IPv4Network:
    in_use = [mapped for share, mapped in facts.mapped_subnets.items() if not _is_service(facts, share)]
    subnets = list(facts.network.subnets(new_prefix=24))
    for subnet in reversed(subnets[FIRST_MAPPED_OCTET : LAST_MAPPED_OCTET + 1]):
        if not any(map(subnet.overlaps, in_use)):
            return subnet
    message = f"all mapped subnets in {facts.network} are in use, and services need one"
    raise LocalError("too-many-names", message, "stop sharing a subnet, or move it with `smeg-cli share --as`")


def _all_shares(facts: MeshFacts) -> Iterator[Share]:
    return (share for of_member in facts.shares.values() for share in of_member)


def _is_service(facts: MeshFacts, share: Share) -> bool:
    """Whether this is a provider's offer, even for a service that has just been removed."""
    return (
        share.mapped_subnet == share.network
        and share.network.prefixlen == 32
        and share.network.subnet_of(facts.network)
    )
