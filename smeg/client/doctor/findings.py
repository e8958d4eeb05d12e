"""Defines the input and the output of the checks of `smeg-cli doctor`: the facts about a host, and the findings."""

from collections.abc import Mapping
from enum import StrEnum
from typing import Literal

from msgspec import Struct, field

from smeg.commands.meshes import PortTest
from smeg.commands.node import DaemonPrivileges
from smeg.errors import Problem
from smeg.wire.ports import Port


class State(StrEnum):
    GOOD = "good"
    WARNING = "warning"
    """It works or may work, but deserves attention."""
    WRONG = "wrong"
    UNKNOWN = "unknown"
    """The check could not be run on this host."""


class Finding(Struct, frozen=True):
    topic: str
    state: State
    message: str
    hint: str = ""
    """Advice for the user. A `WRONG` finding always has one."""


class DaemonFacts(Struct, frozen=True):
    """The status that the running daemon reports."""

    version: str
    gossip_port: int
    problems: tuple[tuple[str, str], ...] = ()
    """Each problem is a message and a hint, and so is each note."""
    notes: tuple[tuple[str, str], ...] = ()
    backends: frozenset[str] = frozenset()
    """The WireGuard backends in use. They are known to work, even if this process cannot detect them."""
    dns_addresses: tuple[str, ...] = ()
    tunnels: tuple[tuple[str, int], ...] = ()
    """The names of its interfaces, each with its UDP port."""
    is_client: bool = False
    """Whether it is a client in all of its meshes."""
    has_public_peers: bool = False
    """Whether each of its meshes has another live peer with a public address."""
    has_devices: bool = False
    """Whether it is the primary or spare peer of any device."""
    member_ports: tuple[int, ...] = ()
    """The UDP ports of other members."""
    zone: str = ""
    """A zone for which it answers DNS queries. Empty if there is none."""
    meshes: Mapping[str, str] = field(default_factory=dict)
    """The id of each mesh, by the name of its interface."""
    privileges: DaemonPrivileges | None = None
    """The daemon's user and capabilities. None if it has not reported them."""
    wireguard_versions: tuple[str, ...] = ()
    """The versions of its running wireguard-go processes."""
    lan_only_warnings: tuple[tuple[str, str], ...] = ()
    """A message and a hint for each mesh that works only in one private network."""
    code_ports: tuple[int, ...] = ()
    """The TCP ports on which short codes are pending."""
    forwarding_hint: str = ""
    """The hint of its problem `no-forwarding`. Empty if it does not report that problem."""


class MeshPortTest(Struct, frozen=True):
    """The results of a test in which members of one mesh probed this host's ports."""

    interface: str
    port: int
    """The UDP port of this interface."""
    results: tuple[PortTest, ...] = ()
    """For each `member`: whether its `tcp`, `udp` and `ping` probes arrived. Skipped probes are missing."""
    unanswered: tuple[str, ...] = ()
    """Members that were asked and have not answered."""


class Firewall(Struct, frozen=True):
    """An active firewall, with the commands by which its owner can change it."""

    name: str
    """`ufw`, `firewalld`, `Docker`, `nftables` or `iptables`."""
    drops_by_default: bool
    ports: Mapping[Port, tuple[str, ...]] = field(default_factory=dict)
    """The commands that open each port of this host. There are none if a rule already opens the port."""
    pings: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The commands that allow pings from members, by the interface of their mesh."""
    outgoing: tuple[str, ...] = ()
    """The commands that allow outgoing packets to other members, if the firewall may drop them."""


class Facts(Struct, frozen=True):
    """The data that `doctor` has gathered on this host. An empty error text always means success."""

    version: str
    """The version of smeg-cli."""
    kernel_release: str
    root: bool
    net_admin: bool
    """Whether this process may create network interfaces."""
    kernel_module: str | None
    """The state of the WireGuard kernel module: `loaded`, `installed` but not loaded, or None if it is missing."""
    program: str | None
    """The path of the userspace WireGuard implementation. None if it is not installed."""
    tun_error: str | None
    """The reason why /dev/net/tun cannot be used. Empty if it can be used, None if it does not exist."""
    ipv6: bool
    """Whether the kernel has IPv6 at all. `ipv6_disabled` says whether it is turned off for new interfaces."""
    ipv6_disabled: bool
    forwarding: bool
    """Whether IPv6 forwarding is on for the whole host."""
    can_forward_per_interface: bool
    bind_errors: Mapping[tuple[str, int], str] = field(default_factory=dict)
    """The error in binding each protocol and port. Empty if it can be bound."""
    synchronised: bool | None = None
    """Whether the kernel's clock is synchronised. None if the kernel does not say."""
    wall: float = 0.0
    """The current Unix time."""
    slow_wireguard_go: tuple[str, bool] = ("", False)
    """The version of wireguard-go if it is a slow one, else empty; and whether a faster one is installed too."""
    installed: float = 0.0
    """When smeg-cli was installed, in Unix time."""
    link: tuple[str, int] | None = None
    """The interface of the default route, and its MTU in bytes. None if there is no default route."""
    addresses: tuple[str, ...] = ()
    """The addresses at which others may reach this host."""
    links: tuple[str, ...] = ()
    """The names of the interfaces that have `addresses`. They need not include `link`."""
    tests: tuple[MeshPortTest, ...] = ()
    firewalls: tuple[Firewall, ...] = ()
    networkd_removes_rules: Literal["no", "until-restart", "yes"] = "no"
    """Whether systemd-networkd removes smeg-node's policy routing rules."""
    firewall_errors: tuple[str, ...] = ()
    """The errors in reading the firewalls, usually for lack of permission."""
    lookup_errors: Mapping[str, str] = field(default_factory=dict)
    """For each host name in an endpoint, the reason why it cannot be resolved. Empty if it can."""
    resolver_error: str | None = None
    """Why this host's resolver does not query the daemon. Empty if it does, None if the daemon serves no DNS."""
    invitation_port: int = 0
    """The TCP port on which this host serves an invitation code. 0 if there is none."""
    daemon: DaemonFacts | None = None
    daemon_error: Problem | None = None
    is_state_read_only: bool = False
    """Whether the state folder is on a read-only mount."""
    forwarding_interfaces: Mapping[int, tuple[str, ...]] = field(default_factory=dict)
    """For each IP version, the interfaces that have forwarding on. `all` stands for the whole host."""

    @property
    def access_denied(self) -> bool:
        """Whether a daemon may be running that this user is not allowed to query."""
        return self.daemon_error is not None and self.daemon_error.code == "no-permission"

    @property
    def is_daemon_hung(self) -> bool:
        """Whether a daemon listens at the control socket, but has not answered."""
        return self.daemon_error is not None and self.daemon_error.code == "timeout"
