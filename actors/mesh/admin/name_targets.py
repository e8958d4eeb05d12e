"""Resolves the target that an admin gives for a DNS record, or for the DNS servers of a split DNS domain.

A target is a member, given by name, FQDN, id or address, or a `SubnetHost`: a host in a subnet that a member shares. A
*site* tells overlapping shared subnets apart. A record's `key` is its name: relative to the mesh's zone (`wiki`), or
with a final dot if it is outside that zone (`office.lan.`). The name of a service stands for its address.
The target of a record may also be the IPv6 address of a machine beyond a bridge.
"""

from collections.abc import Collection
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address

from actors.mesh.context import MeshContext
from actors.mesh.lookup import find_member, member_at
from smeg.dns.target_syntax import check_host, read_server
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError, about_field
from smeg.model.settings.dns_records import DnsRecord, DnsServer, SplitDnsOptions, SubnetHost
from smeg.util.dns_labels import label_or_text
from smeg.util.domains import without_zone

_SITES_HINT = "`smeg-cli shares` lists the shared subnets and their sites"


class TargetFinder:
    """`zones` are the DNS suffixes that are stripped from a target. All methods raise `LocalError`."""

    def __init__(self, context: MeshContext, zones: Collection[str], site: str | None) -> None:
        self._context = context
        self._zones = zones
        self._site = label_or_text(site or "")

    def address_record(self, key: str, text: str) -> DnsRecord:
        with about_field("target"):
            target = self._bridged_address(text) or self._find(text)
        if self._site and not isinstance(target, SubnetHost):
            kind = "a bridged address" if isinstance(target, IPv6Address) else "a member"
            hint = f"a name of {kind} needs no site"
            raise LocalError("bad-argument", f"{text[:60]!r} is {kind}", hint).about("site")
        return DnsRecord(key, target)

    def _bridged_address(self, text: str) -> IPv6Address | None:
        """None unless the text is an IPv6 address that no member has."""
        try:
            address = IPv6Address(IPv6Address(text.strip().removeprefix("[").removesuffix("]")).packed)  # No scope.
        except ValueError:
            return None
        if member_at(self._context, str(address)) is not None:
            return None
        if not self._context.facts.is_bridged(address):
            message = f"no member has the address {address}, and no bridge leads to it"
            raise LocalError("bad-argument", message, "`smeg-cli routes` lists the prefixes beyond bridges")
        return address

    def split_dns_record(self, key: str, first_text: str, second_text: str | None) -> DnsRecord:
        with about_field("target"):
            first = self._server(first_text)
        with about_field("second"):
            second = self._server(second_text) if second_text else None
        if first == second:
            raise LocalError("bad-argument", "the second server is the same as the first", "leave it out").about(
                "second"
            )
        if self._site and self._site not in self._context.facts.sites.names:
            message = f"no subnet is shared at the site {self._site[:63]}"
            raise LocalError("bad-argument", message, _SITES_HINT).about("site")
        # A `SubnetHost` carries its own site.
        has_member = any(each is not None and not isinstance(each.host, SubnetHost) for each in (first, second))
        options = SplitDnsOptions(first.port, second, site=self._site if has_member else "")
        return DnsRecord(key, first.host, is_forwarded=True, forwarding=options)

    def _server(self, text: str) -> DnsServer:
        host, port = read_server(text)
        return DnsServer(self._find(host), port)

    def _find(self, text: str) -> NodeKey | SubnetHost:
        text = without_zone(text.strip().removeprefix("[").removesuffix("]"), self._zones)
        if (member := member_at(self._context, text)) is not None:
            return member.key
        if (service := self._context.facts.settings.service_addresses.get(label_or_text(text))) is not None:
            if self._site not in ("", service.name):
                hint = "leave out the site; a second server can name its own, as in 192-168-1-1.office"
                raise LocalError("bad-argument", f"{text} is a service, which has no site", hint).about("site")
            return self._subnet_host(service.address, self._site)
        with suppress(ValueError):
            return self._subnet_host(ip_address(text), self._site)
        check_host(text)
        label, _, site = text.partition(".")  # A host at a site has a name such as 192-168-1-20.SITE.
        if site and self._site in ("", site):
            with suppress(ValueError):
                return self._subnet_host(IPv4Address(label.replace("-", ".")), site)
        return find_member(self._context.directory, text).key

    def _subnet_host(self, address: IPv4Address | IPv6Address, site: str) -> SubnetHost:
        if isinstance(address, IPv6Address):
            hint = "give a member, or the IPv4 address of a machine in a shared subnet"
            raise LocalError("bad-argument", f"no member has the address {address}", hint)
        found = [each for each in self._context.facts.sites.hosts_at(address) if site in ("", each.site)]
        if not found:
            where = f" at the site {site[:63]}" if site else ""
            message = f"{address} is not a member's address, and is in no shared subnet{where} that members can reach"
            raise LocalError("bad-argument", message, _SITES_HINT)
        if len(found) > 1:
            message = f"several sites have the address {address}: {', '.join(each.site for each in found)}"
            hint = f"choose one with --site, or write it as {str(address).replace('.', '-')}.{found[0].site}"
            raise LocalError("bad-argument", message, hint).about("site")
        return found[0]
