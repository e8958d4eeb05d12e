"""Runs the checks of `smeg-cli doctor` on the facts that `smeg/client/doctor/run.py` has gathered, and gives advice.

Every check has a result, even if it passes, so that the user sees what was checked. If a fact could not be determined,
the result is "unknown", not an error. These are pure functions.
"""

import shlex
from collections.abc import Callable, Iterable

from smeg.client.doctor.findings import Facts, Finding, State
from smeg.client.doctor.port_check import check_ports, own_ports
from smeg.config.configuration import Config
from smeg.config.keys import MAX_MTU, MIN_MTU
from smeg.edges.netstack.building import PATCHED_GO, SOURCE
from smeg.errors import Problem
from smeg.problems.clock_check import NTP_ADVICE
from smeg.problems.daemon import STORE_FAILED
from smeg.problems.host import NO_FORWARDING
from smeg.problems.interfaces import NO_BACKEND, no_ipv6_problem
from smeg.util.public_addresses import is_public
from smeg.wire.ports import in_words

WIREGUARD_OVERHEAD = 80
"""The bytes that WireGuard adds to a packet over IPv6: 40 for IPv6, 8 for UDP and 32 of its own. Over IPv4 it is 60."""

_BUILD_SCRIPT = shlex.quote(str(SOURCE / PATCHED_GO))
INSTALL_NEWEST = f"sh {_BUILD_SCRIPT} build -o /usr/local/bin/wireguard-go golang.zx2c4.com/wireguard"
"""A command that installs the patched wireguard-go where smeg-node looks for it. `go install` would lack the patch."""

Check = Callable[[Facts, Config], Iterable[Finding]]


def check_host(facts: Facts, config: Config) -> list[Finding]:
    """The results of all checks, in the order in which problems should be solved."""
    checks = _USERSPACE_CHECKS if config.backend == "netstack" else CHECKS
    return [finding for check in checks for finding in check(facts, config)]


def _check_daemon(facts: Facts, config: Config) -> Iterable[Finding]:
    yield from _check_state_folder(facts, config)
    if facts.daemon is None:
        not_running = Problem("daemon-not-running", "smeg-node is not running", "start it with `smeg-cli up`")
        error = facts.daemon_error or not_running
        state = State.WRONG if facts.is_daemon_hung else State.WARNING
        yield Finding("daemon", state, error.message, error.hint)
    elif facts.daemon.version != facts.version:
        message = f"smeg-node is version {facts.daemon.version}, but smeg-cli is {facts.version}"
        hint = "run `smeg-cli service restart`; if they still differ, install both from the same release"
        yield Finding("version", State.WARNING, message, hint)
    else:
        yield Finding("version", State.GOOD, f"smeg-node and smeg-cli are version {facts.version}")
    if facts.daemon is not None:
        for message, hint in facts.daemon.problems:
            yield Finding("daemon", State.WRONG, message, hint or "see `smeg-cli status` and the log of smeg-node")
        for message, hint in facts.daemon.notes:
            yield Finding("daemon", State.WARNING, message, hint)


def _check_state_folder(facts: Facts, config: Config) -> Iterable[Finding]:
    # A running daemon reports its own write errors, and may have other mounts than this process.
    if facts.is_state_read_only and facts.daemon is None and not facts.access_denied:
        message = f"the state folder {config.state_dir} is on a read-only file system"
        yield Finding("daemon", State.WRONG, message, STORE_FAILED.hint("read_only"))


def _check_privileges(facts: Facts, config: Config) -> Iterable[Finding]:
    if facts.daemon is None or facts.daemon.privileges is None:
        return
    privileges = facts.daemon.privileges
    if privileges["why_root"]:
        message = f"smeg-node runs as root, because {privileges['why_root']}"
        yield Finding("rights", State.WARNING, message, "`smeg-cli manual firewall` says how it gets a user of its own")
    elif privileges["user"] == "root":
        yield Finding("rights", State.GOOD, "smeg-node runs as root")
    else:
        capabilities = ", ".join(privileges["capabilities"]) or "no network capabilities"
        helper = ", and has a root helper" if privileges["helper"] else ""
        message = f"smeg-node runs as the user {privileges['user']} with {capabilities}{helper}"
        yield Finding("rights", State.GOOD, message)


def _check_wireguard(facts: Facts, config: Config) -> Iterable[Finding]:
    if config.backend == "dry-run":
        yield Finding("wireguard", State.WARNING, "the backend is dry-run, so there is no interface and no traffic",
                      "set `backend: auto` in the configuration")  # fmt: skip
        return
    yield from _check_backend(facts, config)
    if facts.daemon is None and not facts.access_denied and not facts.net_admin:
        yield Finding("permission", State.WARNING, "this user is not allowed to create network interfaces",
                      "start smeg-node as root or with the capability NET_ADMIN, "
                      "or use `smeg-cli up --userspace`")  # fmt: skip


def _check_backend(facts: Facts, config: Config) -> Iterable[Finding]:
    has_userspace = facts.program is not None and not _tun_fault(facts)
    if config.backend in ("auto", "kernel") and facts.kernel_module is not None:
        detail = "has WireGuard" if facts.kernel_module == "loaded" else "can load WireGuard when needed"
        yield Finding("wireguard", State.GOOD, f"kernel {facts.kernel_release} {detail}")
    elif config.backend in ("auto", "userspace") and has_userspace:
        detail = "the kernel has no WireGuard, so " if config.backend == "auto" else ""
        yield Finding("wireguard", State.GOOD, f"{detail}smeg-node uses {facts.program}")
        yield from _slow_wireguard_go(facts)
        if facts.tun_error and facts.daemon is None and not facts.access_denied:
            yield Finding("wireguard", State.WARNING, f"this user cannot open /dev/net/tun: {facts.tun_error}",
                          "start smeg-node as root, or give its user access to the device")  # fmt: skip
    elif facts.daemon is not None and facts.daemon.backends & {"kernel", "userspace"}:
        detail = " and ".join(sorted(facts.daemon.backends))
        yield Finding("wireguard", State.GOOD, f"smeg-node has WireGuard interfaces (backend: {detail})")
        yield from _slow_wireguard_go(facts)
    else:
        yield _no_backend_finding(facts, config)


def _no_backend_finding(facts: Facts, config: Config) -> Finding:
    no_module = f"kernel {facts.kernel_release} has no WireGuard"
    if config.backend == "kernel":
        return Finding("wireguard", State.WRONG, no_module, "run `modprobe wireguard`, or set `backend: auto`")
    missing = []
    hint = "install wireguard-go and run `modprobe tun`"
    if config.backend == "auto":
        missing = [no_module]
        hint = f"run `modprobe wireguard`, or {hint}"
    if facts.program:
        hint = NO_BACKEND.hint("closed_tun" if facts.tun_error else "tun")
    else:
        missing.append(f"{config.wireguard_program} is not installed")
    if tun_fault := _tun_fault(facts):
        missing.append(tun_fault)
    return Finding("wireguard", State.WRONG, "; ".join(missing), hint)


def _tun_fault(facts: Facts) -> str:
    """Why not even root can use /dev/net/tun. Empty if no fault is known."""
    if facts.tun_error is None:  # It is "" if the device exists and can be opened.
        return "there is no /dev/net/tun"
    return f"root cannot open /dev/net/tun: {facts.tun_error}" if facts.root and facts.tun_error else ""


def _slow_wireguard_go(facts: Facts) -> Iterable[Finding]:
    slow_version, has_faster = facts.slow_wireguard_go
    if slow_version:
        steps = [] if has_faster else [f"install a newer one, for example with Go 1.27 or later: `{INSTALL_NEWEST}`"]
        # wireguard-go keeps running during a restart of smeg-node, so that no packet is lost.
        if facts.daemon is not None:
            steps.append("stop smeg-node and start it, because a restart keeps the old one")
        message = f"wireguard-go {slow_version} is slow: newer versions are about five times as fast"
        yield Finding("wireguard", State.WARNING, message, "; then ".join(steps))


def _check_ipv6(facts: Facts, config: Config) -> Iterable[Finding]:
    if not facts.ipv6 or facts.ipv6_disabled:
        problem = no_ipv6_problem(is_absent=not facts.ipv6)
        yield Finding("ipv6", State.WRONG, problem.message, problem.hint)
    else:
        yield Finding("ipv6", State.GOOD, "IPv6 is on for new interfaces")


def _check_forwarding(facts: Facts, config: Config) -> Iterable[Finding]:
    """Only the daemon knows what `share`, `exit offer` and devices need, so its verdict comes first."""
    state = f"{_forwarding_state(facts, 4)}; {_forwarding_state(facts, 6)}"
    if facts.daemon is not None and facts.daemon.forwarding_hint:
        message = f"smeg-node needs more forwarding than this host has: {state}"
        yield Finding("forwarding", State.WRONG, message, facts.daemon.forwarding_hint)
    elif reason := _unmet_need_for_ipv6_forwarding(facts, config):
        message = f"this host does not forward IPv6 packets, but {reason}"
        yield Finding("forwarding", State.WRONG, message, NO_FORWARDING.hint())
    else:
        yield Finding("forwarding", State.GOOD, state)


def _forwarding_state(facts: Facts, version: int) -> str:
    interfaces = facts.forwarding_interfaces.get(version, ())
    if "all" in interfaces or (version == 6 and facts.forwarding):
        return f"IPv{version} forwarding is on"
    if interfaces:
        return f"IPv{version} forwarding is on for {', '.join(interfaces)}"
    return f"IPv{version} forwarding is off"


def _unmet_need_for_ipv6_forwarding(facts: Facts, config: Config) -> str:
    """Why the configuration needs IPv6 forwarding that is off, and that smeg-node may not turn on. Else empty."""
    if facts.forwarding or config.forwarding == "host":
        return ""
    tunnels = {name for name, _ in facts.daemon.tunnels} if facts.daemon is not None else set()
    forwards_from_outside = any(name not in tunnels for name in facts.forwarding_interfaces.get(6, ()))
    is_router = bool(config.advertise) or config.advertise_defaults  # It advertises subnets, or the default route.
    if is_router and not forwards_from_outside:
        return "advertises routes"
    is_bridge = config.advertise_routes or any(mesh.get("advertise_routes") for mesh in config.meshes.values())
    may_forward_between_meshes = config.forwarding == "mesh" and facts.can_forward_per_interface
    if is_bridge and not config.is_client and not may_forward_between_meshes:
        return "is a bridge"
    return ""


def _check_ports_bindable(facts: Facts, config: Config) -> Iterable[Finding]:
    if config.is_client:
        yield Finding("ports", State.GOOD, "not tested: a client needs no open port")
        return
    for (protocol, port), error in facts.bind_errors.items():
        label = f"{protocol.upper()} port {port}"
        if not error:
            yield Finding("ports", State.GOOD, f"{label} is free")
        elif facts.daemon is not None:
            yield Finding("ports", State.GOOD, f"{label} is in use while smeg-node runs")
        elif facts.access_denied:
            yield Finding("ports", State.UNKNOWN, f"{label} is in use, probably by smeg-node", "run this as root")
        elif facts.is_daemon_hung:
            yield Finding("ports", State.UNKNOWN, f"{label} is in use, and smeg-node does not say whether it uses it")
        elif protocol == "udp":
            yield Finding("ports", State.WARNING, f"{label} cannot be used ({error}), so the next free one is used",
                          "open that port in the firewall, or set wireguardPort")  # fmt: skip
        else:
            yield Finding("ports", State.WRONG, f"{label} cannot be used: {error}",
                          f"find the process that uses it (`ss -lpn sport = :{port}`), or set gossipPort")  # fmt: skip


def _check_endpoint(facts: Facts, config: Config) -> Iterable[Finding]:
    lan_only_warnings = facts.daemon.lan_only_warnings if facts.daemon is not None else ()
    for message, hint in lan_only_warnings:
        yield Finding("endpoint", State.WARNING, message, hint)

    publishes_own_addresses = not config.is_client and not config.public_endpoint
    if not publishes_own_addresses:
        return
    if lan_only_warnings and facts.addresses:  # The warnings above already say how far these addresses reach.
        return

    if not facts.addresses:
        yield Finding("endpoint", State.WRONG, "this host has no address that other members can reach",
                      "connect it to a network, or set publicEndpoint")  # fmt: skip
    elif not any(map(is_public, facts.addresses)):
        message = f"this node publishes {' and '.join(facts.addresses)}, which only hosts on the same network can reach"
        if config.role == "auto":
            yield Finding("endpoint", State.GOOD, f"{message}. If other members cannot connect, it becomes a client")
            return
        ports = in_words(own_ports(facts, config))
        hint = f"to be reached from elsewhere, forward {ports} and set publicEndpoint; or set `role: client`"
        yield Finding("endpoint", State.WARNING, message, hint)
    else:
        yield Finding("endpoint", State.GOOD, f"this node publishes {' and '.join(facts.addresses)}")


def _check_clock(facts: Facts, config: Config) -> Iterable[Finding]:
    hint = f"set it, if it is wrong; {NTP_ADVICE}"
    if facts.wall < facts.installed:  # Both are Unix times.
        yield Finding("clock", State.WRONG, "the clock is wrong: it shows a time before smeg-cli was installed", hint)
    elif facts.synchronised is False:
        message = "the clock is not synchronised, so certificates and tokens may expire at the wrong time"
        yield Finding("clock", State.WARNING, message, hint)
    elif facts.synchronised is None:
        yield Finding("clock", State.UNKNOWN, "the kernel does not say whether the clock is synchronised")
    else:
        yield Finding("clock", State.GOOD, "the kernel says that the clock is synchronised")


def _check_mtu(facts: Facts, config: Config) -> Iterable[Finding]:
    if facts.link is None:
        yield Finding("mtu", State.UNKNOWN, "there is no default route to compare the MTU with")
        return
    name, mtu = facts.link
    needed_link_mtu = config.mtu + WIREGUARD_OVERHEAD
    max_tunnel_mtu = mtu - WIREGUARD_OVERHEAD
    if needed_link_mtu <= mtu:
        message = f"the tunnel MTU {config.mtu} fits the MTU of {name}"
        larger = min(max_tunnel_mtu, MAX_MTU)
        if larger >= 2 * config.mtu:
            message += f"; `mtu: {larger}` raises throughput if the path MTU allows it"
        yield Finding("mtu", State.GOOD, message)
    elif max_tunnel_mtu >= MIN_MTU:
        yield Finding("mtu", State.GOOD, f"{name} has the MTU {mtu}, so routes through it get a lower tunnel MTU")
    else:
        message = f"the tunnel MTU {config.mtu} needs a link MTU of {needed_link_mtu}, but {name} has {mtu}"
        hint = f"raise the MTU of {name}: IPv6 needs a tunnel MTU of {MIN_MTU}"
        yield Finding("mtu", State.WRONG, message, hint)


def _check_routing_rules(facts: Facts, config: Config) -> Iterable[Finding]:
    if facts.networkd_removes_rules == "no":
        yield Finding("routing", State.GOOD, "systemd-networkd is not set to remove the routing rules of smeg-node")
        return

    if facts.networkd_removes_rules == "until-restart":
        when = "until its next start, "
        hint = "its configuration is right; reboot, or run `sudo systemctl restart systemd-networkd`"
    else:
        when = ""
        hint = (
            "add ManageForeignRoutingPolicyRules=no to the section [Network] of the last file that `systemd-analyze "
            "cat-config systemd/networkd.conf` shows, and restart systemd-networkd"
        )
    message = (
        f"{when}systemd-networkd removes the routing rules of smeg-node whenever it sets up an interface; smeg-node "
        "adds them again within a second"
    )
    yield Finding("routing", State.WARNING, message, hint)


def _check_dns(facts: Facts, config: Config) -> Iterable[Finding]:
    for name, error in facts.lookup_errors.items():
        if error:
            hint = "correct the endpoint, or check the resolver in /etc/resolv.conf"
            yield Finding("dns", State.WRONG, f"cannot resolve {name}: {error}", hint)
    if facts.lookup_errors and not any(facts.lookup_errors.values()):
        yield Finding("dns", State.GOOD, f"the names of endpoints resolve: {', '.join(sorted(facts.lookup_errors))}")
    address = " and ".join(facts.daemon.dns_addresses) if facts.daemon is not None else ""
    if facts.resolver_error:
        symptom = f"smeg-node serves DNS at {address}, but this host's resolver does not query it"
        hint = "`smeg-cli manual dns` explains how to set up systemd-resolved, dnsmasq and unbound"
        yield Finding("dns", State.WARNING, f"{symptom}: {facts.resolver_error}", hint)
    elif facts.resolver_error == "":  # It is None if the daemon serves no DNS.
        yield Finding("dns", State.GOOD, f"this host's resolver queries smeg-node at {address} for mesh names")


def _check_userspace(facts: Facts, config: Config) -> Iterable[Finding]:
    if facts.daemon is not None and "netstack" in facts.daemon.backends:
        message = "smeg-node uses userspace networking, so programs reach members only through its proxy or a forward"
        yield Finding("wireguard", State.GOOD, message)


_USERSPACE_CHECKS: tuple[Check, ...] = (_check_daemon, _check_userspace, _check_clock, _check_dns)
CHECKS: tuple[Check, ...] = (
    _check_daemon, _check_privileges, _check_wireguard, _check_ipv6, _check_forwarding,
    _check_ports_bindable, _check_endpoint, _check_clock, _check_mtu, _check_routing_rules, check_ports, _check_dns,
)  # fmt: skip
