"""Remembers which admins have asked this member questions, for `status` and the log."""

from collections.abc import Iterable

from actors.control.reports.shared.mesh_view import MeshView
from smeg.commands.node import LastQuestion
from smeg.documents.keys import NodeKey
from smeg.util.rate_limits import TokenBuckets

_LOG_INTERVAL = 3600.0
_MAX_ASKERS = 1024


class Askers:
    def __init__(self) -> None:
        self._last: dict[str, tuple[NodeKey, float, bool]] = {}
        """By mesh id: who asked, when, and whether this node refused."""
        self._log_limits = TokenBuckets(1 / _LOG_INTERVAL, burst=1, total=None, most=_MAX_ASKERS)

    def note(self, mesh: str, asker: NodeKey, refused: bool, now: float) -> bool:
        """Returns whether to log this question."""
        self._last[mesh] = asker, now, refused
        return self._log_limits.take(mesh.encode() + asker, now)

    def rows(self, views: Iterable[MeshView], now: float) -> list[LastQuestion]:
        rows = []
        for view in views:
            if view.id in self._last:
                asker, asked_at, refused = self._last[view.id]
                age = round(now - asked_at, 1)
                rows.append(LastQuestion(mesh=view.name, by=view.display_name(asker), age=age, refused=refused))
        return rows
