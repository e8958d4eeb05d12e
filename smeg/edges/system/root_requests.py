"""All that the daemon can ask of its root helper (`smeg/edges/as_root/`).

The helper does not trust the daemon. A request holds only names, addresses and numbers, and is refused unless each
has the form that is declared here. Commands and paths come from the configuration, which the helper reads itself.
"""

from __future__ import annotations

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
    """The base class."""


class ReadConfiguration(Request, frozen=True):
    """The answer is a `ConfigText`. The helper follows this configuration from now on."""


class ReadAcceptedNames(Request, frozen=True):
    """The answer has the domains that root has accepted with `smeg-cli name accept`, each with the id of its mesh."""


class ReadToken(Request, frozen=True):
    """The answer is the text of `tokenFile`."""


class BindControlSocket(Request, frozen=True):
    """The answer is `ControlGroups`, with the descriptor of the socket. Its file stays until the call is closed."""


class ReopenLog(Request, frozen=True):
    """The answer has the descriptors of standard output and standard error."""


class RemoveLater(Request, frozen=True):
    """Run `smeg-node --clean-up` some seconds after the end of this daemon."""


class RunHook(Request, frozen=True):
    """The answer is an error message, which is empty on success. If the call is closed earlier, the hook is killed."""

    hook: Hook
    mesh: Label
    mesh_name: Label
    node_name: Label
    interface: Interface
    addresses: tuple[Network, ...]


class WriteHosts(Request, frozen=True):
    """`HostsFile.write`. The answer is its result, and the short names in the file."""

    file: tuple[str, str]
    """A `hostsFile` with its `dnsZone`. This only chooses among those that have been configured since the start."""
    names: list[tuple[Label, Label, list[PackedAddress]]]
    meshes: dict[Network, tuple[Domain, ...]]
    resolvable: list[Label]
    last: bool
    long_names: tuple[tuple[Domain, list[PackedAddress]], ...] = ()


class RegisterAtResolved(Request, frozen=True):
    """The answer is an error message, which is empty on success."""

    interface: Interface
    server: str
    """This only chooses among the configured addresses of the DNS server."""
    domains: tuple[Domain, ...]
    """Without any, the registration is reverted."""


class HasLegacyIptables(Request, frozen=True):
    family: int
    table: str = "filter"


class ChangeIptables(Request, frozen=True):
    """Insert or delete one accept rule. The answer is an error message, which is empty on success."""

    program: Annotated[str, Meta(pattern=r"\Aip6?tables(-legacy)?\Z")]
    action: Annotated[str, Meta(pattern=r"\A-[ID]\Z")]
    chain: Annotated[str, Meta(pattern=r"\A(INPUT|FORWARD)\Z")]
    options: list[IptablesOption]


class PolicyOpening(Struct, frozen=True, forbid_unknown_fields=True):
    """The fields of an `Opening` that firewalld needs."""

    interface: Interface
    family: int
    between_members: bool
    beyond: bool
    behind: tuple[Network, ...]
    routed: tuple[Network, ...]


class EnsurePolicy(Request, frozen=True):
    """`firewalld.Policy.ensure`. The answer is its result, and the commands for the user of each opening."""

    openings: list[PolicyOpening]
    manage: bool
    is_alone: bool


class OpenTun(Request, frozen=True):
    """The answer has a descriptor of /dev/net/tun."""


class BindWireGuardSocket(Request, frozen=True):
    """The answer has the descriptor of a socket in /run/wireguard, for a new wireguard-go of the daemon's user."""

    interface: Interface


class ConnectToWireGuard(Request, frozen=True):
    """The answer has the descriptor of a connection to a wireguard-go that root has started."""

    interface: Interface


class RemoveWireGuardSocket(Request, frozen=True):
    """If a wireguard-go of root listens on the socket, that process is ended, too."""

    interface: Interface
