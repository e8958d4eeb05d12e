"""Builds the warnings and notes for a device's new WireGuard config file: where it will not work, and what to do."""

import shlex
from collections.abc import Iterable, Iterator

from smeg.client.device_plan import FilePlan
from smeg.commands.devices import PreparedDevice
from smeg.documents.endpoints import Endpoint, is_private, parse_endpoint
from smeg.model.devices.files import MAX_NETWORKS, MESH_DNS
from smeg.util.notation import duration_text
from smeg.util.prefixes import Network, is_within, parse_networks


def private_endpoint_warning(endpoint: Endpoint) -> str:
    if not is_private(endpoint.host):
        return ""
    return (
        f"this node knows only a private address, and {endpoint} is reached only from its own network; to connect "
        "from elsewhere, give the router's public address or host name with --endpoint, or set `publicEndpoint`"
    )


def default_endpoint_warning(device: PreparedDevice, command: str) -> str:
    """A warning if the device may not reach its default endpoint, else empty.

    `command` adds it on another peer. Without one, the warning proposes `--peer`."""
    endpoint = parse_endpoint(device["endpoint"])
    peer = device.get("better_peer")  # A publicly reachable peer.
    if not peer:
        return private_endpoint_warning(endpoint)
    if is_private(endpoint.host):
        cause = f"the device could connect only from this LAN: this machine knows only a private address ({endpoint})"
    else:
        cause = f"this machine is behind NAT or a firewall, so the device may not reach {endpoint}"
    remedy = f"run `{command}` on {peer}" if command else f"give `--peer {peer}` on an admin"
    return f"{cause}; {peer} accepts incoming connections, so {remedy} instead"


def endpoint_warnings(plan: FilePlan) -> Iterator[str]:
    """The reasons why the device may not connect at all. The user should see them before the device is added."""
    if not plan.options.endpoint:
        warning = default_endpoint_warning(plan.device, _command_to_add(plan))
        if warning:
            yield _about_peer(plan, warning)
    for endpoint in plan.endpoints[1:]:  # That of the spare peer, if there is one.
        if is_private(endpoint.host):
            yield f"the spare peer at {endpoint} is reached only from its own network; set `publicEndpoint` there"
    for endpoint, addresses in plan.addresses.items():
        if not addresses:
            yield f"{endpoint.host} does not resolve on this host; the device can connect only if it resolves there"


def _about_peer(plan: FilePlan, text: str) -> str:
    """Say which machine a text means by "this host"."""
    return f"on {plan.peer['name']}: {text}" if plan.is_remote else text


def _command_to_add(plan: FilePlan) -> str:
    """The `device add` command to run on another peer, with the options that do not depend on this peer.

    Empty for a guest's or a person's device, which would lose its owner and its limits that way."""
    if plan.is_guest or (plan.request and plan.request.get("owner")):
        return ""
    expires = plan.request.get("expires") if plan.request else None
    tags = plan.request.get("tags", []) if plan.request else []

    words = ["smeg-cli", "device", "add", plan.peer["mesh"]["name"], plan.device["name"]]
    if plan.uses_exit:
        words.append("--exit")
    if expires:
        words += ["--expires", duration_text(expires)]
    for tag in tags:
        words += ["--tag", tag]
    if plan.options.dns:
        words += ["--dns", ",".join(plan.options.dns)]
    return shlex.join(words)


def other_warnings(plan: FilePlan) -> Iterator[str]:
    """The warnings that do not prevent a connection: name conflicts, disabled forwarding, the MTU and DNS."""
    device = plan.device
    yield from device["warnings"]
    if others := " and of ".join(device["namesakes"]):  # The other machines with the same name.
        yield f"{device['name']} is also the name of {others}; to reach this device, use {plan.fqdn}"

    if not plan.host["forwards_ipv6"]:
        yield _about_peer(
            plan,
            "this host does not forward IPv6, so the device cannot reach other members; remove `forwarding: none` from "
            "the configuration, and run `smeg-cli reload`",
        )
    if plan.mtu > plan.peer["mtu"]:
        yield _about_peer(
            plan, f"the MTU {plan.mtu} is above this node's {plan.peer['mtu']}, so large packets may be lost"
        )


def notes(plan: FilePlan) -> Iterator[str]:
    """Advice on ports, routes, DNS, and what happens while the tunnel is down."""
    peer = plan.device.get("better_peer")
    if peer and not plan.options.endpoint:
        command = f"smeg-cli device remove {plan.peer['mesh']['name']} {plan.device['name']}"
        yield f"before you add the device on {peer}, remove it here with `{command}`"
    yield _port_note(plan)
    if plan.host["has_public_port"] and not plan.options.endpoint:
        yield (
            f"the file has UDP port {plan.endpoint.port}, because the port in `publicEndpoint` is for gossip; "
            "`--endpoint HOST:PORT` chooses another port"
        )
    if not plan.uses_exit:
        yield from _routing_notes(plan)
    yield from _dns_notes(plan)
    yield from _failover_notes(plan)
    if plan.has_host_name or (plan.is_behind_nat and not plan.is_remote):  # Most clouds have 1:1 NAT.
        yield from _outage_notes(plan)


def _port_note(plan: FilePlan) -> str:
    if plan.is_remote:
        return f"the device connects to the peer {plan.peer['name']} at {plan.endpoint}"
    local_port = plan.peer["port"]
    public_port = plan.endpoint.port
    text = f"the device connects to {plan.endpoint}: open UDP port {local_port} on this host"
    needs_forwarding = plan.is_behind_nat or local_port != public_port
    return f"{text}, and forward the router's UDP port {public_port} to it" if needs_forwarding else text


def _routing_notes(plan: FilePlan) -> Iterator[str]:
    # Subnets that the file may route by their real addresses, and not by a mapped subnet (1:1 NAT).
    real_subnets = parse_networks((*plan.peer["shared_here"], *plan.peer["without_range"], *plan.options.networks))
    real_ipv4 = [each for each in real_subnets if each.version == 4]
    clashing = [each for each in real_ipv4 if is_within(each, plan.extra_networks)]
    if clashing:
        yield (
            f"the file routes {_as_text(clashing)}: on another LAN with the same addresses, local machines are "
            "unreachable and wg-quick may not start; `--networks ranges` avoids that"
        )

    missing = [each for each in plan.requested_networks if not is_within(each, plan.allowed_ips)]
    looping = []
    excess = []
    for network in missing:
        contains_endpoint = any(is_within(address, [network]) for address in plan.endpoint_addresses)
        if contains_endpoint:
            looping.append(network)
        else:
            excess.append(network)
    if looping:
        yield (
            f"the file leaves out {_as_text(looping)}, because an endpoint of the device is there; `smeg-cli shares` "
            "shows whether it has a mapped subnet"
        )
    if excess:
        yield f"a file holds {MAX_NETWORKS} networks, so it leaves out {_as_text(excess)}; --exit routes all"


def _dns_notes(plan: FilePlan) -> Iterator[str]:
    if not plan.dns_servers and not plan.options.dns:
        yield "a guest's file leaves DNS alone; with `--dns mesh`, it resolves the names that it may reach"
    elif plan.dns_servers[:1] != (MESH_DNS,):
        example = f"{plan.peer['name']}.{plan.peer['domain']}"
        yield f"with --dns as given, the device cannot resolve the mesh's names, such as {example}"
    elif plan.host["runs_dns_server"] and not plan.host["has_device_dns"]:
        yield (
            "a DNS server listens on port 53 of this host, but devices use the servers in /etc/resolv.conf; to use "
            "that server, such as a Pi-hole, set `deviceDns` to its address and run `smeg-cli reload`"
        )

    shared = parse_networks((*plan.peer["shared_elsewhere"], *plan.peer["shared_here"]))
    forwarded_by_peer = [*parse_networks([plan.peer["ipv4_network"]]), *shared, *plan.requested_networks]
    for server in parse_networks(plan.options.dns):
        is_reached = is_within(server, plan.allowed_ips) and is_within(server, forwarded_by_peer)
        address = str(server.network_address)
        if is_private(address) and not is_reached:
            yield f"the tunnel has no route to the DNS server {address}; see `smeg-cli share` and --networks"


def _failover_notes(plan: FilePlan) -> Iterator[str]:
    if plan.has_failover:
        spare = plan.device["spare"]["name"]
        yield f"while {plan.peer['name']} is down, {spare} takes over; members are then reached only by their names"
        if plan.failover_endpoint != plan.endpoints[1]:
            yield f"the file has {plan.failover_endpoint.host} for {spare}; if that address changes, renew the device"
    elif "possible_failover" in plan.device and not plan.why_no_failover():
        option = f"--failover {plan.device['possible_failover']}"
        yield f"while {plan.peer['name']} is down, the device has no DNS; renew it with `{option}` to avoid that"


def _outage_notes(plan: FilePlan) -> Iterator[str]:
    if plan.is_behind_nat:
        yield "inside the peer's own network the tunnel needs a router with hairpin NAT; otherwise turn it off there"

    host = plan.endpoint.host
    if plan.has_host_name:
        yield f"the WireGuard apps resolve {host} only once: when its address changes, turn the tunnel off and on"
    else:
        yield f"if the address {host} changes, the device needs a new file; --endpoint takes a host name"
    if plan.uses_exit:
        yield "while the tunnel is on but broken, the device has no internet"


def _as_text(networks: Iterable[Network]) -> str:
    return ", ".join(map(str, dict.fromkeys(networks)))
