"""Declares the `status` problems of a WireGuard interface. Each has a code, a severity, a meaning and a default hint.
Keyword arguments are alternative hints, which the reporting code selects by name."""

from smeg.errors import Problem
from smeg.problems.kind import ProblemKind, Scope, Severity

NO_BACKEND = ProblemKind(
    "no-backend",
    Severity.PROBLEM,
    Scope.MACHINE,
    "No WireGuard implementation is available.",
    "install wireguard-go or boringtun, or set wireguardProgram; or, with `backend: auto`, use a kernel with WireGuard",
    tun="run `modprobe tun`; or give a container /dev/net/tun, as `smeg-cli manual docker` shows; "
    "`smeg-cli up --userspace` works without it",
    netstack="install a release; or install Go 1.27 or later, with which `smeg-cli up --userspace` builds it",
    build="the build needs Go 1.27 or later, and downloads modules from GOPROXY; a release needs no build",
    closed_tun="if this is a container, run `chmod 666 /dev/net/tun` on its host, and allow the container that device",
    start="run `sudo {program} -f test0` to see why the program does not start",
)
NETSTACK_OUTDATED = ProblemKind(
    "netstack-outdated",
    Severity.NOTE,
    Scope.MACHINE,
    "The helper `smeg-netstack` was built for another version of smegmesh.",
    "run `smeg-cli service restart`, which builds a new one with Go 1.27 or later; or install a release",
)
NO_PERMISSION = ProblemKind(
    "no-permission",
    Severity.PROBLEM,
    Scope.MACHINE,
    "The daemon lacks the privileges to change an interface or a kernel setting.",
    "run as root or with the capability CAP_NET_ADMIN; `smeg-cli up --userspace` needs neither",
    root="run smeg-node as root",
    read_only="make /proc/sys writable; or for a container, add `--sysctl {setting}`",
)
LISTEN_FAILED = ProblemKind(
    "listen-failed",
    Severity.PROBLEM,
    Scope.PRIVATE,
    "With userspace networking, the proxy or a forward cannot open its port.",
    "free that port; or choose another socksPort or localForward, and run `smeg-cli reload`",
    privileged="without privileges, socksPort and localForward need a port from 1024 on",
)
USER_REFUSED = ProblemKind(
    "user-refused",
    Severity.NOTE,
    Scope.PRIVATE,
    "With userspace networking, the proxy or a forward has refused a local user within the last hour.",
    "to allow that user, add {uid} to socksUsers, and run `smeg-cli reload`",
    unknown="that happens in a sandbox, and if a program closes at once; `socksUsers: any` allows all local users",
)
CONNECTION_LIMIT = ProblemKind(
    "connection-limit",
    Severity.NOTE,
    Scope.PRIVATE,
    "With userspace networking, a connection was refused at a limit within the last hour.",
    "open fewer connections at a time, or use a kernel interface",
)
IPV6_DISABLED = ProblemKind(
    "ipv6-disabled",
    Severity.PROBLEM,
    Scope.MESH,
    "IPv6 is turned off on the interface, but every mesh needs it.",
    "enable it: `sysctl net.ipv6.conf.{interface}.disable_ipv6=0 net.ipv6.conf.default.disable_ipv6=0`",
    off="run `sysctl net.ipv6.conf.all.disable_ipv6=0 net.ipv6.conf.default.disable_ipv6=0`, and remove disable_ipv6=1 "
    "from /etc/sysctl.conf, /etc/sysctl.d or the kernel command line; the network itself needs no IPv6",
    absent="remove ipv6.disable=1 from the kernel command line and reboot, or run `modprobe ipv6`",
)
INTERFACE_TAKEN = ProblemKind(
    "interface-taken",
    Severity.PROBLEM,
    Scope.MESH,
    "The name of the mesh's interface is taken.",
    "give the other program's interface another name, or remove it: `ip link delete {interface}`",
    hung="if no other program needs that process, end it with `kill -KILL {pid}`",
)
PORT_IN_USE = ProblemKind(
    "port-in-use",
    Severity.PROBLEM,
    Scope.MESH,
    "Another process uses the WireGuard port or the gossip port.",
    "`ss -lunp` shows which process uses it",
    gossip="stop it (`ss -ltnp sport = :{port}` shows which one), or choose another gossipPort",
)
FALLBACK_PORT_USED = ProblemKind(
    "port-taken",
    Severity.NOTE,
    Scope.MESH,
    "Another process has the mesh's UDP port, so the interface uses a different one.",
    "open UDP port {port} in your firewall; or, if the mesh has had the other port before, stop that process (`ss "
    "-lunp` shows it) and restart smeg-node",
)
INTERFACE_GONE = ProblemKind(
    "device-gone",
    Severity.PROBLEM,
    Scope.MESH,
    "The interface has disappeared, or wireguard-go no longer answers.",
    "smeg-node creates it again",
    hung="smeg-node ends that process, and starts a new one",
)
INTERFACE_FAILED = ProblemKind(
    "device-failed",
    Severity.PROBLEM,
    Scope.MESH,
    "The kernel has refused to change or read the interface.",
    "smeg-node tries again; `dmesg` may have the reason",
)
UAPI_GARBLED = ProblemKind(
    "uapi-garbled",
    Severity.PROBLEM,
    Scope.MESH,
    "Userspace WireGuard has sent a malformed answer.",
    "smeg-node tries again; if this lasts, install another version of the WireGuard program",
)
NO_POLICY_ROUTING = ProblemKind(
    "no-policy-routing",
    Severity.PROBLEM,
    Scope.MACHINE,
    "The kernel lacks policy routing (multiple routing tables).",
    "use a kernel with {option}",
)
HOOK_FAILED = ProblemKind(
    "hook-failed",
    Severity.PROBLEM,
    Scope.PRIVATE,
    "The last run of a hook, such as `postUp`, has failed.",
    "check the command in the setting {hook}",
)
WIREGUARD_IS_ROOT = ProblemKind(
    "wireguard-is-root",
    Severity.NOTE,
    Scope.MACHINE,
    "The daemon is unprivileged, but an earlier wireguard-go still runs as root.",
    "that ends at the next boot, or with `systemctl stop smeg-node && systemctl start smeg-node`, which interrupts the "
    "tunnels",
)


def no_ipv6_problem(is_absent: bool) -> Problem:
    """The problem of a kernel that lacks IPv6 (`is_absent`), or has it disabled for new interfaces."""
    if is_absent:
        return IPV6_DISABLED.problem("the kernel has no IPv6, and every mesh needs it", "absent")
    return IPV6_DISABLED.problem("IPv6 is turned off for new interfaces, and every mesh needs it", "off")
