"""Warns before a mesh gets a guest, because members without nftables then give up their tunnels."""

from collections.abc import Collection

from smeg.cli.program import report
from smeg.cli.settings import CliSettings
from smeg.commands.rules import RULES_BRIEF
from smeg.model.settings.owners import GUEST


def warn_of_tunnels_lost_to_guest(settings: CliSettings, mesh: str, tags: Collection[str]) -> None:
    """Name the members that lose their tunnels when a machine with these tags is in the mesh."""
    if GUEST not in tags:
        return
    for row in settings.ask(RULES_BRIEF({"mesh": mesh}))["without_nftables"]:
        if row["has_tunnels"]:
            effect = "will have no tunnels to non-admins while the mesh has a guest"
            report("warning", f"{row['name']} {effect}: {row['problem']}")
