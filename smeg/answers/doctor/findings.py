"""The input and the output of `smeg-cli doctor`: the facts about a host, and the findings."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum

from msgspec import Struct, field

from smeg.commands.meshes import PortTest
from smeg.commands.node import DaemonPrivileges
from smeg.errors import Problem
from smeg.ports import Port as Port


class State(StrEnum):
    GOOD = "good"
    WARNING = "warning"
    """It works or may work, but deserves attention."""
    WRONG = "wrong"
    UNKNOWN = "unknown"
    """This could not be found out here."""


class Finding(Struct, frozen=True):
    topic: str
    state: State
    message: str
    hint: str = ""
    """The advice to the user. There always is one if something is wrong."""


class DaemonFacts(Struct, frozen=True):
    """The facts that a running daemon reports about itself."""

    version: str
    gossip_port: int
    problems: tuple[tuple[str, str], ...] = ()
    """Each has a message and a hint."""
    notes: tuple[tuple[str, str], ...] = ()
    """Each has a message and a hint."""
    backends: frozenset[str] = frozenset()
    """The backends of its interfaces. They work, whatever this process can see."""
    serves: tuple[str, ...] = ()
    """The addresses at which it answers DNS queries."""
    tunnels: tuple[tuple[str, int], ...] = ()
    """The names of its interfaces, each with its UDP port."""
    is_client: bool = False
    """Whether it is a client in all of its meshes."""
    has_public_peers: bool = False
    """Whether each of its meshes has another living peer with a public address."""
    has_devices: bool = False
    """Whether devices connect to it, as their first peer or as their spare."""
    member_ports: tuple[int, ...] = ()
    """The UDP ports of other members."""
    zone: str = ""
    """A zone for which it answers DNS queries. Empty if there is none."""
    meshes: Mapping[str, str] = field(default_factory=dict)
    """The id of each mesh, by the name of its interface."""
    rights: DaemonPrivileges | None = None
    """None for release 4 and older."""
    wireguard_versions: tuple[str, ...] = ()
    """The versions of the processes of wireguard-go that run its interfaces."""
    lan_only_warnings: tuple[tuple[str, str], ...] = ()
    """A message and a hint for each mesh that works only in one private network."""
    non_admin_interfaces: frozenset[str] = frozenset()
    """The interfaces of the meshes in which it is no admin, and so serves no short codes."""


class MeshPortTest(Struct, frozen=True):
    """The results of a test in which members of one mesh sent packets to this host."""

    interface: str
    port: int
    """The UDP port of this interface."""
    results: tuple[PortTest, ...] = ()
    """For each member: its name as `member`, and whether `tcp`, `udp` and `ping` arrived. Tests that it could not do
    are missing."""
    unanswered: tuple[str, ...] = ()
    """Members that were asked and have not answered."""
    too_old: tuple[str, ...] = ()
    """Members whose release does not have this test."""


class Firewall(Struct, frozen=True):
    """An active firewall, with the commands by which its owner can change it."""

    name: str
    """`ufw`, `firewalld`, `Docker`, `nftables` or `iptables`."""
    closes: bool
    """Whether it drops incoming packets unless a rule accepts them."""
    ports: Mapping[Port, tuple[str, ...]] = field(default_factory=dict)
    """The commands that open each port of this host. There are none if a rule already opens the port."""
    pings: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The commands that let in pings from members, by the interface of their mesh."""
    outgoing: tuple[str, ...] = ()
    """The commands that let out packets to other members, if the firewall may drop them."""


class Facts(Struct, frozen=True):
    """The facts about a host. A value is None or empty if it could not be found out."""

    version: str
    """The version of this program."""
    release: str
    """The release of the kernel."""
    root: bool
    net_admin: bool
    """Whether this process may create network interfaces."""
    module: str | None
    """The state of the kernel module: `loaded`, `there` if it can be loaded, or None."""
    program: str | None
    """The program that runs WireGuard in user space."""
    tun: str | None
    """The reason why /dev/net/tun cannot be used. Empty if it can be used, None if it does not exist."""
    ipv6: bool
    ipv6_disabled: bool
    forwarding: bool
    can_forward_per_interface: bool
    """Whether the kernel can turn on forwarding for a single interface."""
    listening: Mapping[tuple[str, int], str] = field(default_factory=dict)
    """The reason why each protocol and port cannot be bound. Empty if it can."""
    synchronised: bool | None = None
    """Whether the kernel's clock is synchronised."""
    wall: float = 0.0
    """In seconds since 1970."""
    slow_program: tuple[str, bool] = ("", False)
    """The version of the wireguard-go that is in use here, or would be, if it is a slow one, and whether this host also
    has a fast one."""
    installed: float = 0.0
    """When this program was installed, in seconds since 1970."""
    link: tuple[str, int] | None = None
    """The interface of the default route, and its MTU in bytes."""
    addresses: tuple[str, ...] = ()
    """The addresses at which others may reach this host."""
    links: tuple[str, ...] = ()
    """The interfaces at which packets of other hosts arrive."""
    tests: tuple[MeshPortTest, ...] = ()
    firewalls: tuple[Firewall, ...] = ()
    """The active firewalls."""
    rules_removed: bool = False
    """Whether systemd-networkd removes the routing rules of the meshes."""
    firewall_errors: tuple[str, ...] = ()
    """The reasons why firewalls could not be read. Mostly a permission is missing."""
    names: Mapping[str, str] = field(default_factory=dict)
    """For each host name in an endpoint, the reason why it cannot be resolved. Empty if it can."""
    resolver_error: str | None = None
    """The reason why this host's resolver does not ask the daemon for names. Empty if it does, None if the daemon
    serves none."""
    code_port: int = 0
    """The TCP port at which others can use a short code of this host. 0 if there is none."""
    daemon: DaemonFacts | None = None
    daemon_error: Problem | None = None
    """The reason why no daemon answers, if none does."""

    @property
    def access_denied(self) -> bool:
        """Whether a daemon may be running that this user is not allowed to ask."""
        return self.daemon_error is not None and self.daemon_error.code == "no-permission"

    @property
    def is_daemon_silent(self) -> bool:
        """Whether a daemon listens at the control socket, but has not answered."""
        return self.daemon_error is not None and self.daemon_error.code == "timeout"
