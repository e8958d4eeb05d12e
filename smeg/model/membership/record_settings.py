"""Turns the daemon's configuration into the fields of this node's signed record in a mesh: name, role and endpoints."""

from collections.abc import Collection
from enum import StrEnum

from msgspec import Struct

from smeg.documents.certificates import Role
from smeg.documents.endpoints import MAX_ENDPOINTS, Endpoint, is_dialable, is_private
from smeg.documents.profile import Service
from smeg.documents.records import OwnRecord
from smeg.model.membership.role_reasons import CHOSEN, METERED
from smeg.wire.versions import VERSION


class RoleSetting(StrEnum):
    """The role that the configuration asks for. The certificate may allow less."""

    AUTO = "auto"
    """A peer as long as the others can dial it."""
    PEER = "peer"
    CLIENT = "client"
    METERED = "metered"
    """A client that minimises its traffic, because its link is metered."""

    @property
    def is_client(self) -> bool:
        return self in (RoleSetting.CLIENT, RoleSetting.METERED)


class MeshSettings(Struct, frozen=True):
    name: str
    role: RoleSetting
    gossip: tuple[Endpoint, ...]
    """The endpoints at which others dial this host: literal addresses or DNS names."""
    keepalive: int = 0
    """In seconds; only nodes that cannot be dialled use it."""
    provisional: bool = False
    """Whether `gossip` is a guess. Then the endpoints in an earlier record take precedence."""
    alias: str = ""
    """If empty, the user may set one at runtime."""
    services: tuple[Service, ...] = ()
    """More may be added at runtime."""
    protocol: int = VERSION
    forwards_for_others: bool = False
    """Whether the node is configured to forward packets. A client forwards nothing."""
    lan: tuple[Endpoint, ...] = ()
    """If `gossip` leads to a NAT in front of this host: the endpoint for members behind the same NAT."""
    published: tuple[int, ...] | None = None
    """With userspace networking, the TCP ports that members can reach."""

    def own_record(self, allowed: Role, port: int) -> OwnRecord:
        """Build the record that the configuration asks for, if the certificate allows the role `allowed` and WireGuard
        listens on `port`. `actors/mesh/connectivity/own_role.py` adds the results of reachability tests (dial-back)."""
        if self.role is RoleSetting.METERED:
            return OwnRecord(self.name, keepalive=self.keepalive, protocol=self.protocol, client=METERED)
        if allowed is Role.CLIENT:
            return OwnRecord(self.name, keepalive=self.keepalive, protocol=self.protocol)
        if self.role is RoleSetting.CLIENT:
            return OwnRecord(self.name, keepalive=self.keepalive, protocol=self.protocol, client=CHOSEN)
        gossip = (*self.gossip, *self.lan)
        wireguard = tuple(dict.fromkeys(Endpoint(endpoint.host, port) for endpoint in gossip))
        return OwnRecord(self.name, gossip[:MAX_ENDPOINTS], wireguard[:MAX_ENDPOINTS], protocol=self.protocol)


def lan_addresses(public: Collection[str], own: Collection[str], listens_at: str) -> list[str]:
    """The private IPv4 addresses that a host publishes besides its configured `public` addresses or names. Many
    routers do not let the hosts behind them connect to the router's public address (they have no hairpin NAT).

    `own` are the host's addresses, and `listens_at` is the address of its gossip socket."""
    is_behind_nat = bool(public) and not any(host in own or is_private(host) for host in public)
    if not is_behind_nat:
        return []

    private_ipv4 = [host for host in own if is_private(host) and ":" not in host]
    listens_everywhere = listens_at == "*" or not is_dialable(listens_at)
    if listens_everywhere:
        return private_ipv4
    return [host for host in private_ipv4 if host == listens_at]
