"""The values that a daemon hands to each of its meshes: how the node gets into the mesh, the settings for its record,
and the secret keys.

`core.Mesh` acts on them.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from enum import Enum, StrEnum

from smeg.documents.certificates import Grant, Role
from smeg.documents.endpoints import MAX_ENDPOINTS, Endpoint, is_private
from smeg.documents.keys import Secret
from smeg.documents.profile import BLANK, NodeProfile
from smeg.documents.records import OwnRecord, Record
from smeg.model.role_reasons import CHOSEN, METERED


class RoleSetting(StrEnum):
    """The role that the configuration asks for. The certificate may allow less."""

    AUTO = "auto"
    """A peer as long as the others can dial it."""
    PEER = "peer"
    CLIENT = "client"
    METERED = "metered"
    """A client that sends next to nothing, because its line is paid for by the byte."""


CLIENTS = RoleSetting.CLIENT, RoleSetting.METERED


class Origin(Enum):
    """How this node gets into a mesh at this start."""

    FOUNDED = "founded"
    JOINED = "joined"
    RESUMED = "resumed"


@dataclass(frozen=True, slots=True)
class MeshSettings:
    """The settings from the daemon's configuration for this node's record in a mesh."""

    name: str
    """The node's name, as others see it."""
    role: RoleSetting
    gossip: tuple[Endpoint, ...]
    """The endpoints at which others dial this host: literal addresses or DNS names."""
    keepalive: int = 0
    """seconds; only clients use it."""
    provisional: bool = False
    """Whether `gossip` is a guess. Then the endpoints in an earlier record take precedence."""
    opened: tuple[Endpoint, Endpoint] | None = None
    """The endpoints at which a router forwards packets to this host, for gossip and for WireGuard."""
    unreachable_by: str = ""
    """Why others cannot dial this node. Empty if they can, or if nobody has tried."""
    translated: str = ""
    """The address at which others reach this node although the host does not have it: a NAT forwards its ports."""
    relays: bool = True
    """Whether this host can pass on encrypted packets between other members."""

    def ask_for(self, offered: Grant) -> Grant:
        """The rights that a joiner asks for, out of those that an invitation offers."""
        return replace(offered, role=Role.CLIENT) if self.role in CLIENTS else offered

    def own_record(self, role: Role, port: int, profile: NodeProfile = BLANK) -> OwnRecord:
        """The contents of this node's record if its certificate allows `role` and WireGuard listens on `port`."""
        why = self._why_client() if role is not Role.CLIENT or self.role == RoleSetting.METERED else ""
        # A node that was found to be a client goes on listening, because others may be able to dial it again some day.
        listens = role is not Role.CLIENT and self.role not in CLIENTS
        outer = self.opened or self._forwarded_endpoints(port)
        gossip = (*outer[:1], *self.gossip)[:MAX_ENDPOINTS] if listens else ()
        own = (Endpoint(endpoint.host, port) for endpoint in self.gossip)
        wireguard = tuple(dict.fromkeys((*outer[1:], *own)))[:MAX_ENDPOINTS] if listens else ()
        keepalive = self.keepalive if why or role is Role.CLIENT else 0
        return OwnRecord(self.name, gossip, wireguard, keepalive, profile=profile, client=why, relays=self.relays)

    def _forwarded_endpoints(self, port: int) -> tuple[Endpoint, ...]:
        """The endpoints at which a NAT forwards packets to this host, for gossip and for WireGuard."""
        if not self.translated or not self._has_only_private_like(self.translated):
            return ()
        return Endpoint(self.translated, self.gossip[0].port), Endpoint(self.translated, port)

    def nat_address_in(self, record: Record) -> str:
        """The address that an earlier record names because others reached this node there. Empty if there is none."""
        hosts = (endpoint.host for endpoint in record.gossip)
        return next((host for host in hosts if not is_private(host) and self._has_only_private_like(host)), "")

    def _has_only_private_like(self, host: str) -> bool:
        """Whether this node's own addresses of the same family as `host` are all private. False if it has none."""
        own = [endpoint.host for endpoint in self.gossip if (":" in endpoint.host) == (":" in host)]
        return bool(own) and all(map(is_private, own))

    def _why_client(self) -> str:
        match self.role:
            case RoleSetting.CLIENT:
                return CHOSEN
            case RoleSetting.METERED:
                return METERED
            case RoleSetting.AUTO:
                return self.unreachable_by
            case RoleSetting.PEER:
                return ""


@dataclass(frozen=True, slots=True)
class Keys:
    """The daemon's secret keys that a mesh needs."""

    identity: Secret = field(repr=False)
    curve: Secret = field(repr=False)
