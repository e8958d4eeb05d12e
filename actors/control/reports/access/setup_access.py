"""Previews who gains and loses access by the rules and the services of a set-up file together."""

from collections.abc import Mapping
from copy import copy

from actors.control.reports.access.previews import RulesPreview
from actors.control.reports.shared.mesh_view import MeshView
from smeg.acl.lockout import Incoming
from smeg.commands.setup import AccessRequest, SetupAccess
from smeg.errors import LocalError
from smeg.model.settings.service_addresses import decode_proposed
from smeg.util.replacing import replace


def report_with_services(view: MeshView, meshes: Mapping[str, str], wall: int, encoded: str) -> RulesPreview:
    """A report on the mesh as it would be with these services. Raises `LocalError`."""
    settings = view.facts.settings
    settings.check_rules_known(view.name)
    try:
        services = decode_proposed(encoded)
    except ValueError:
        raise LocalError("bad-argument", "`services` is not from an answer of `setup-plan`") from None
    if services == settings.service_addresses:
        return RulesPreview(view, meshes, wall)
    proposed = copy(view)
    assert view.snapshot is not None
    proposed.snapshot = replace(view.snapshot, facts=view.facts.with_names(settings.dns_records.by_key, services))
    return RulesPreview(proposed, meshes, wall, present=view.facts)


def setup_access(report: RulesPreview, request: AccessRequest, connection: Incoming | None) -> SetupAccess:
    if request["rules"] == "keep":
        return {"check": report.preview_unchanged(connection), "changes_rules": False}
    if request["rules"] == "remove":
        return {"check": report.preview_removal(connection), "changes_rules": report.has_rules}
    checked = report.check(request["text"], connection, {"rebind": request.get("rebind", [])})
    return {"check": checked, "changes_rules": not checked["is_current"]}
