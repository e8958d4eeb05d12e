"""Finds the FQDN to show for a member or a device, such as `web.home.smeg`.

A name is shown only if it resolves to that machine alone, and the daemon has checked that this host resolves its zone.
"""

from collections.abc import Collection, Mapping
from ipaddress import IPv6Address

from msgspec import Struct

from actors.control.reports.names.dns_records import NameServices
from actors.control.reports.shared.mesh_view import MeshView
from smeg.commands.values import DnsName
from smeg.messages import CheckResult
from smeg.util.domains import closest


class DnsNames(Struct, frozen=True):
    views_by_zone: Mapping[str, MeshView]
    """The meshes whose zones resolve on this host."""

    def at(self, address: IPv6Address) -> DnsName:
        """The `dns_name` field for the row of the machine with this address. Empty if it has no such name."""
        for zone, view in self.views_by_zone.items():
            if label := _unique_label(view, address):
                return {"dns_name": f"{label}.{zone}"}
        return {}


NO_NAMES = DnsNames({})


def refresh_dns_names(views: Collection[MeshView], suffix: str, services: NameServices) -> DnsNames:
    """Rebuild the cached DNS labels (`name_index`) of each mesh whose zone, MESH.`suffix`, resolves on this host.
    `services` has the results of the test lookups, by DNS and in the hosts file."""
    names = [view.name for view in views]
    # A zone name that two meshes share resolves to neither.
    zones = {f"{view.name}.{suffix}": view for view in views if names.count(view.name) == 1}
    resolvable = {zone: view for zone, view in zones.items() if _resolves_on_this_host(zone, services)}
    for view in resolvable.values():
        view.refreshed_names()
    return DnsNames(resolvable)


def _resolves_on_this_host(zone: str, services: NameServices) -> bool:
    """Whether a test lookup has succeeded by DNS or in the hosts file. The closest enclosing domain decides."""
    for report in services.values():
        if report is None or not report.checks:
            continue
        domain = closest(zone, report.checks) or ""
        if report.checks.get(domain) is CheckResult.FOUND:
            return True
    return False


def _unique_label(view: MeshView, address: IPv6Address) -> str | None:
    if (key := view.table.at(address)) is not None:
        record = view.table[key].record
        names = (record.name, record.profile.alias)
        return next((name for name in names if view.name_index.members_named(name) == (key,)), None)
    labels = view.name_index.device_labels(address)
    # Several labels mean a name of the form DEVICE.PEER, which the hosts file lacks.
    return labels[0] if len(labels) == 1 else None
