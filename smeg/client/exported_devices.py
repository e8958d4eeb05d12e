"""Adds a device for `export --static`: a plain WireGuard client without DNS names or its own IPv4 address."""

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from ipaddress import IPv4Network, ip_network

from smeg.client.configuring import load_config
from smeg.client.devices import NewDeviceFields, undo_add
from smeg.client.wg_quick import single_peer_config
from smeg.commands.declaration import Ask
from smeg.commands.devices import ADD_STATIC
from smeg.commands.routes import PLAN, InterfacePlan
from smeg.commands.shares import SHARES
from smeg.documents.keys import new_secret, wireguard_text, x25519_public
from smeg.errors import LocalError
from smeg.util.dns_labels import label_or_text
from smeg.util.domains import DEFAULT_ZONE
from smeg.util.prefixes import disjoint_from, parse_networks


@contextmanager
def new_exported_device(
    ask: Ask, mesh: str, name: str, expires: int | None, dns: Sequence[str]
) -> Iterator[tuple[NewDeviceFields, str]]:
    """Add a device. Yields its name, address and expiry, and its config file.
    The file has the only copy of the private key, so the device is removed again if the `with` block raises."""
    key = new_secret(os.urandom)
    public = wireguard_text(x25519_public(key))
    plan = ask(PLAN({"mesh": mesh}))
    zone = DEFAULT_ZONE
    with suppress(LocalError):  # This user may be unable to read the configuration.
        zone = load_config(None).dns_zone if dns else ""
    added = ask(ADD_STATIC({"mesh": mesh, "name": label_or_text(name), "wireguard": public, "expires": expires}))
    try:
        endpoint_in_file = next(iter(added["endpoints"]), "")
        shared = _shared_subnets(ask, plan, endpoint_in_file) if plan.get("ipv4") else []
        plan["routes"] = [*plan["routes"], *shared]
        device = NewDeviceFields(name=added["name"], address=added["address"], expires=added["expires"], changed=True)
        yield device, single_peer_config(added, plan, wireguard_text(key.reveal()), dns, zone)
    except BaseException:
        undo_add(ask, mesh, added["name"], public)
        raise


def _shared_subnets(ask: Ask, plan: InterfacePlan, endpoint: str) -> list[str]:
    """The shared IPv4 subnets for a device's AllowedIPs. A mapped subnet (1:1 NAT) replaces the real one. Subnets that
    overlap the mesh's network are left out, and so are those that contain `endpoint`, to avoid a routing loop."""
    rows = [row for row in ask(SHARES({}))["shares"] if row["mesh"] == plan["mesh"]["name"]]
    networks = {ip_network(row["range"] or row["network"]) for row in rows}
    endpoint_host, _, _ = endpoint.rpartition(":")
    ipv4 = sorted(network for network in networks if isinstance(network, IPv4Network))
    return list(map(str, disjoint_from(ipv4, parse_networks((plan["ipv4"], endpoint_host)))))
