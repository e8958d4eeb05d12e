"""Adds a static client, and writes its file for wg-quick."""

from __future__ import annotations

import os
from collections.abc import Iterable, Sequence
from contextlib import suppress
from ipaddress import IPv4Network, ip_network
from typing import Any, NotRequired, cast

from smeg.commands.declaration import Ask
from smeg.commands.devices import ADD_DEVICE, ADD_STATIC, DeviceWishes
from smeg.commands.routes import PLAN, InterfacePlan
from smeg.commands.shares import SHARES
from smeg.commands.values import Changed
from smeg.device.wg_quick import DeviceFile, static_client
from smeg.dns_labels import label_or_text
from smeg.documents.keys import new_secret, wireguard_text, x25519_public
from smeg.errors import LocalError
from smeg.steps.configuring import configured


class NewClient(Changed):
    name: str
    address: str
    expires: int


def _dns_zone() -> str:
    """The DNS zone in the configuration, or the default if this user cannot read that."""
    with suppress(LocalError):
        return configured(None).dns_zone
    return "smeg"


def add_static_client(ask: Ask, mesh: str, name: str, expires: int | None, dns: Sequence[str]) -> tuple[NewClient, str]:
    """Add a static client. Returns its name, address and expiry, and its configuration file. This file has the only
    copy of the private key."""
    key = new_secret(os.urandom)
    # The daemon gets only the public key.
    public = wireguard_text(x25519_public(key))
    plan = ask(PLAN({"mesh": mesh}))
    added = ask(ADD_STATIC({"mesh": mesh, "name": label_or_text(name), "wireguard": public, "expires": expires}))
    shared = _shared_networks(ask, plan, added.get("endpoints") or []) if plan.get("ipv4") else []
    plan["routes"] = [*plan.get("routes", ()), *shared]
    client = NewClient(name=added["name"], address=added["address"], expires=added["expires"], changed=True)
    return client, static_client(added, plan, wireguard_text(key.reveal()), dns, _dns_zone() if dns else "")


def _shared_networks(ask: Ask, plan: InterfacePlan, endpoints: Iterable[str]) -> list[str]:
    """The shared IPv4 networks for which a static client needs routes: each by its range from `--as`, if it has one.

    Networks that overlap the mesh's own are left out. So are networks that contain one of this node's `endpoints`,
    because the tunnel would be routed through itself.
    """
    rows = [row for row in ask(SHARES({}))["shares"] if row["mesh"] == plan["mesh"]["name"]]
    networks = {ip_network(row["range"] or row["network"]) for row in rows}
    excluded = [IPv4Network(plan["ipv4"])]
    for endpoint in endpoints:
        with suppress(ValueError):
            excluded.append(IPv4Network(endpoint.rpartition(":")[0]))
    ipv4 = sorted(network for network in networks if isinstance(network, IPv4Network))
    return [str(network) for network in ipv4 if not any(map(network.overlaps, excluded))]


class NewDevice(NewClient):
    ipv4: str
    configuration: str
    spare_configuration: NotRequired[str]


def add_device(ask: Ask, wishes: DeviceWishes, public_key: str | None) -> NewDevice:
    """Add a device, and make its files."""
    key = new_secret(os.urandom)
    plan = ask(PLAN({"mesh": wishes["mesh"]}))
    added = ask(ADD_DEVICE({**wishes, "wireguard": public_key or wireguard_text(x25519_public(key))}))
    (mesh,) = (each for each in ask(SHARES({}))["meshes"] if each["id"] == plan["mesh"]["id"])
    plan["ipv4"] = mesh["ipv4_network"]
    networks = ("fd00::/8", plan["ipv4"], *_shared_networks(ask, plan, added["endpoints"]))
    file = DeviceFile(
        added["name"],
        (f"{added['address']}/128", f"{added['ipv4']}/32"),
        f"{mesh['name']}.{_dns_zone()}",
        ("0.0.0.0/0", "::/0") if wishes.get("exit") else networks,
        plan["mtu"],
        None if public_key else wireguard_text(key.reveal()),
    )
    text = file.text("its peer", plan["public_key"], plan["addresses"][0].partition("/")[0], added["endpoints"][0])
    made = NewDevice(
        name=added["name"], address=added["address"], ipv4=added["ipv4"], expires=added["expires"], changed=True,
        configuration=text,
    )  # fmt: skip
    if spare := cast("Any", added).get("spare"):
        made["spare_configuration"] = file.text(
            spare["name"], spare["wireguard"], spare["address"], spare["endpoints"][0]
        )
    return made
