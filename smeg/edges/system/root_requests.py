"""Declares every request that the unprivileged daemon can send to its root helper (`actors/root_helper/`).

The helper does not trust the daemon. A request holds only names, addresses and numbers, and is refused unless each
matches its declared type. Commands and paths come from the configuration, which the helper reads itself.
"""

from typing import Annotated

from msgspec import Meta, Struct

from smeg.model.host_setup.hooks import Hook

Label = Annotated[str, Meta(pattern=r"\A[a-z0-9][a-z0-9-]{0,62}\Z")]
Domain = Annotated[str, Meta(pattern=r"\A\.?[a-z0-9_][a-z0-9_.-]{0,252}\Z")]
Interface = Annotated[str, Meta(pattern=r"\Asmeg-[a-z0-9-]{1,10}\Z")]
Network = Annotated[str, Meta(pattern=r"\A[0-9a-f:][0-9a-f:.]{1,44}(/[0-9]{1,3})?\Z")]
PackedAddress = Annotated[bytes, Meta(min_length=4, max_length=16)]
IptablesOption = Annotated[
    str,
    Meta(
        pattern=r"\A(-[io] smeg-[a-z0-9+-]{1,10}|-[sd] [0-9a-f:.]{2,45}/[0-9]{1,3}|-p (tcp|udp)|--dport [0-9]{1,5}"
        r"|-m (comment|conntrack|tcp|udp)|--ctstate [A-Z,]{1,30}|--comment smegmesh [A-Za-z0-9 .:/-]{1,200}"
        r"|-j ACCEPT)\Z"
    ),
]


class Request(Struct, frozen=True, tag=True, forbid_unknown_fields=True):
    """The base class. A subclass's name is its tag in the JSON."""


class ReadConfiguration(Request, frozen=True):
    """Returns a `ConfigText`. The helper uses this configuration from now on."""


class ReadAcceptedNames(Request, frozen=True):
    """Returns the external DNS domains that root has accepted (`smeg-cli name accept`), each with its mesh id."""


class ReadToken(Request, frozen=True):
    """Returns the text of `tokenFile`."""


class BindControlSocket(Request, frozen=True):
    """Returns `ControlGroups` and the socket's descriptor. The file stays until the daemon hangs up on this request."""


class ReopenLog(Request, frozen=True):
    """Returns the reopened descriptors of standard output and standard error."""


class RemoveLater(Request, frozen=True):
    """Remove the interfaces (`smeg-node --clean-up`) some seconds after this daemon has exited."""


class RunHook(Request, frozen=True):
    """Returns an error message, which is empty on success. The hook is killed if the daemon hangs up first."""

    hook: Hook
    mesh: Label
    mesh_name: Label
    node_name: Label
    interface: Interface
    addresses: tuple[Network, ...]


class WriteHosts(Request, frozen=True):
    """Replace the members' lines in a hosts file. Returns whether it was written, and its single-label names."""

    file: tuple[str, str]
    """The path and the DNS zone. They must have been configured at some time since the helper's start."""
    names: list[tuple[Label, Label, list[PackedAddress]]]
    """Each member's name, the name of its mesh, and its addresses."""
    meshes: dict[Network, tuple[Domain, ...]]
    """The DNS zones of each mesh, by the mesh's networks."""
    resolvable: list[Label]
    """The single-label names that the host's resolver knows already, and that members therefore do not get."""
    last: bool
    """Whether this is the last attempt, which writes even while another process has the file open."""
    long_names: tuple[tuple[Domain, list[PackedAddress]], ...] = ()
    """FQDNs with their addresses."""


class RegisterAtResolved(Request, frozen=True):
    """Register the daemon's DNS server with systemd-resolved. Returns an error message, or "" on success."""

    interface: Interface
    server: str
    """Must be one of the configured addresses of the DNS server."""
    domains: tuple[Domain, ...]
    """Without any, the registration is reverted."""


class HasLegacyIptables(Request, frozen=True):
    """Returns whether legacy iptables has this table, for IP version 4 or 6."""

    family: int
    table: str = "filter"


class ChangeIptables(Request, frozen=True):
    """Insert or delete one accept rule. Returns an error message, which is empty on success."""

    program: Annotated[str, Meta(pattern=r"\Aip6?tables(-legacy)?\Z")]
    action: Annotated[str, Meta(pattern=r"\A-[ID]\Z")]
    chain: Annotated[str, Meta(pattern=r"\A(INPUT|FORWARD)\Z")]
    options: list[IptablesOption]


class PolicyOpening(Struct, frozen=True, forbid_unknown_fields=True):
    """The traffic that firewalld must allow on one mesh interface, for the IP `family` 4 or 6."""

    interface: Interface
    family: int
    between_members: bool
    beyond: bool
    """Whether to allow packets from members to networks outside the meshes, and the replies."""
    behind: tuple[Network, ...]
    """The subnets behind this host that may initiate connections into the mesh."""
    routed: tuple[Network, ...]
    """The networks that are routed through the interface, except default routes."""


class EnsurePolicy(Request, frozen=True):
    """Make firewalld allow exactly `openings`. Returns an error or None, and the commands that each one still needs."""

    openings: list[PolicyOpening]
    manage: bool
    """If false, firewalld is only inspected."""
    is_alone: bool
    """Whether no other daemon runs on this host, so that unknown rules may be removed."""


class OpenTun(Request, frozen=True):
    """Returns a descriptor of /dev/net/tun."""


class BindWireGuardSocket(Request, frozen=True):
    """Returns the descriptor of a socket in /run/wireguard, for a new wireguard-go of the daemon's user."""

    interface: Interface


class ConnectToWireGuard(Request, frozen=True):
    """Returns the descriptor of a connection to a wireguard-go that root has started."""

    interface: Interface


class RemoveWireGuardSocket(Request, frozen=True):
    """If a wireguard-go of root listens on the socket, that process is terminated, too."""

    interface: Interface
