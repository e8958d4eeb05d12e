"""Renders wg-quick(8) config files: for a copy of this node's interface, and for devices such as phones.

Control characters are replaced in the names that members chose, so that these cannot inject settings.
"""

from collections.abc import Iterable, Sequence
from ipaddress import IPv6Address, IPv6Interface

from msgspec import Struct

from smeg.commands.devices import AddedDevice, BackupPeer, FileTemplate
from smeg.commands.routes import InterfacePlan
from smeg.model.devices.failover import SPARE_RANGE, twin
from smeg.model.devices.files import MESH_DNS
from smeg.util.replacing import replace

KEEPALIVE = 25
"""Seconds. Most NATs keep a mapping for longer than that."""
_NO_KEY = "# The private key is missing; add it with --with-private-key"


def wg_quick(plan: InterfacePlan, private_key: str | None) -> str:
    """The config file for a copy of the interface that `plan` describes. `private_key` is in base64."""
    mesh = plan["mesh"]
    lines = [
        f"# {_safe(mesh.get('name'))} ({_safe(mesh.get('id'))}), interface {_safe(plan.get('interface'))}:",
        "# a copy from the time of the export. Later changes in the mesh do not reach this file.",
        "[Interface]",
        f"PrivateKey = {private_key}" if private_key is not None else _NO_KEY,
        *(f"Address = {_safe(address)}" for address in plan.get("addresses") or []),
        f"ListenPort = {_safe(plan.get('listen_port'))}",
        f"MTU = {_safe(plan.get('mtu'))}",
    ]
    for peer in plan.get("peers") or []:
        lines += ["", "[Peer]", f"# {_safe(peer.get('name'))}", f"PublicKey = {_safe(peer.get('public_key'))}"]
        if peer.get("allowed_ips"):
            lines.append(f"AllowedIPs = {', '.join(map(_safe, peer['allowed_ips']))}")
        if peer.get("endpoint"):
            lines.append(f"Endpoint = {_safe(peer['endpoint'])}")
        if peer.get("keepalive"):
            lines.append(f"PersistentKeepalive = {_safe(peer['keepalive'])}")
    return "\n".join([*lines, ""])


def single_peer_config(
    added: AddedDevice, plan: InterfacePlan, private_key: str, dns: Iterable[str] = (), zone: str = "smeg"
) -> str:
    """The file of `export --static`. `added` is the response to `add-static`, and `plan` describes the interface of
    the device's only peer. With a DNS server, the mesh's domain in `zone` becomes the search domain."""
    name = str(added.get("name"))
    mesh_name = plan["mesh"].get("name")
    prefix = added.get("prefix")
    addresses = [f"{added.get('address')}/128"]
    networks = [str(prefix)]
    if plan.get("ipv4"):
        addresses.append(f"{added.get('ipv4')}/32")
        networks.append(str(plan["ipv4"]))
    networks += [route for route in plan.get("routes") or [] if route != prefix]

    file = DeviceFile(
        name=name,
        addresses=tuple(addresses),
        dns=tuple(dns),
        search_domains=(f"{mesh_name}.{zone}",),
        networks=tuple(networks),
        mtu=plan["mtu"],
        private_key=private_key,
    )
    # A config file has room for only one endpoint per peer.
    endpoint = next(iter(added.get("endpoints") or ()), "")
    return _render(file, f"{name} in {mesh_name}, through one peer", file.dns, str(plan.get("public_key")), endpoint)


class DeviceFile(Struct, frozen=True):
    """The parts that a device's two config files, for its primary and its spare peer, have in common."""

    name: str
    addresses: tuple[str, ...]
    dns: tuple[str, ...]
    """DNS servers, where `MESH_DNS` stands for the peer."""
    search_domains: tuple[str, ...]
    networks: tuple[str, ...]
    mtu: int
    private_key: str | None
    """In base64. None if only the device has it."""

    def text(self, peer: str, public_key: str, address: str, endpoint: str) -> str:
        """The config file for `wg-quick` and the WireGuard apps. `address` is the peer's address in the mesh."""
        servers = [address if server == MESH_DNS else server for server in self.dns]
        return _render(self, f"{self.name} via {peer}", servers, public_key, endpoint)

    def with_failover(self, peer: FileTemplate, endpoint: str, spare: BackupPeer, spare_endpoint: str) -> str:
        """The one file for both peers. The spare has no keepalive: it gets packets only when the resolver asks it."""
        own_twin = twin(IPv6Interface(self.addresses[0]).ip)
        spare_twin = twin(IPv6Address(spare["address"]))
        file = replace(self, addresses=(*self.addresses, f"{own_twin}/128"), dns=(MESH_DNS, str(spare_twin)))
        lines = [
            "",
            "[Peer]",
            f"PublicKey = {spare['wireguard']}",
            f"AllowedIPs = {spare_twin}/128, {SPARE_RANGE}",
            f"Endpoint = {spare_endpoint}",
            "",
        ]
        first = file.text(f"{peer['name']} or {spare['name']}", peer["wireguard"], peer["address"], endpoint)
        return first + "\n".join(map(_safe, lines))


def _render(file: DeviceFile, title: str, dns_servers: Sequence[str], public_key: str, endpoint: str) -> str:
    """Each line makes the QR code larger, and the code should fit into 80 columns."""
    dns_line = f"DNS = {', '.join((*dns_servers, *file.search_domains))}"
    lines = [
        f"# {title}",
        "[Interface]",
        f"PrivateKey = {file.private_key}" if file.private_key else "# Add the device's PrivateKey line here.",
        f"Address = {', '.join(file.addresses)}",
        *([dns_line] if dns_servers else []),
        f"MTU = {file.mtu}",
        "",
        "[Peer]",
        f"PublicKey = {public_key}",
        f"AllowedIPs = {', '.join(file.networks)}",
        f"Endpoint = {endpoint}",
        f"PersistentKeepalive = {KEEPALIVE}",
    ]
    return "\n".join([*map(_safe, lines), ""])


def _safe(value: object) -> str:
    return "".join(each if each.isprintable() else "?" for each in str(value))
