"""Finds the DNS name to show for a member or a device, such as `web.home.smeg`.

A name is shown only if it leads to that machine alone, and the daemon has checked that this host resolves its zone.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from ipaddress import IPv6Address

from smeg.answers.names.dns_records import NameServices
from smeg.answers.shared.mesh_view import MeshView
from smeg.commands.values import DnsName
from smeg.documents.keys import NodeKey
from smeg.domains import closest
from smeg.messages import CheckResult


class DnsNames:
    """`zone` is this host's `dnsZone`."""

    def __init__(self, views: Collection[MeshView], zone: str, services: NameServices) -> None:
        names = [view.name for view in views]
        # A name that two meshes have leads to neither.
        zones = {f"{view.name}.{zone}": view for view in views if names.count(view.name) == 1}
        self._resolved = {each: view for each, view in zones.items() if _is_resolved(each, services)}
        for view in self._resolved.values():
            view.labels.set_members(view.table)
            view.labels.set_pruned(view.pruned)
            view.labels.devices.take(view.facts.devices)
            view.labels.given = view.facts.settings.given_names.labels

    def at(self, address: IPv6Address) -> DnsName:
        """The field for the row of the machine with this address."""
        for zone, view in self._resolved.items():
            if label := _label(view, address):
                return {"dns_name": f"{label}.{zone}"}
        return {}


NO_NAMES = DnsNames((), "", {})


def _is_resolved(zone: str, services: NameServices) -> bool:
    checks = (report.checks for report in services.values() if report is not None and report.checks)
    return any(each.get(closest(zone, each) or "") is CheckResult.FOUND for each in checks)


def _label(view: MeshView, address: IPv6Address) -> str | None:
    if (key := view.table.at(address)) is not None:
        record = view.table[key].record
        return _first_leading_to(view, key, (record.name, record.profile.alias))
    labels = view.labels.device_labels(address)
    # The hosts file has no names of the form DEVICE.PEER.
    return labels[0] if len(labels) == 1 else None


def _first_leading_to(view: MeshView, key: NodeKey, labels: Iterable[str]) -> str | None:
    return next((label for label in labels if view.labels.members_named(label) == (key,)), None)
