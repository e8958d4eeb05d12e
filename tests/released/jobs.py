"""Makes the state folders of a mesh that has dropped an ephemeral member, and counts it only in a tally.

That takes days, so the daemons run in the simulated world, with real state folders.
"""

from pathlib import Path
from typing import Any

from tests.released.reopening import Reopened, reopened

NAMES = ("admin", "server", "living", "dropped")
"""The last two hosts are ephemeral."""
USES = 3
DAY = 86_400


def known(host: Reopened) -> set[str]:
    """The names of all members, hidden or not."""
    return {member.record.name for member in host.dashboard.find("ci").members.with_hidden.values()}


def play(folder: Path) -> dict[str, Any]:
    """Leave a state folder for each host in this folder. Returns the token of the jobs, and the time at the end."""
    with reopened({name: {} for name in NAMES}, folder) as hosts:
        admin, server, living, dropped = hosts.values()
        admin.ask("new-mesh", name="ci")
        server.ask("join-mesh", token=admin.ask("invite", mesh="ci")["token"])
        token = admin.ask("invite", mesh="ci", uses=USES, ephemeral=True, expires=30 * DAY)["token"]
        for job in (living, dropped):
            job.ask("join-mesh", token=token)
        admin.world.run(10)
        dropped.crash()
        for host in hosts.values():
            host.runtime.wall_error += 3 * DAY
        assert admin.world.run(2000, lambda: all(known(host) == set(NAMES[:3]) for host in (admin, server, living)))
        admin.world.run(60)
        assert any(member.record.tally for member in admin.dashboard.find("ci").table.values())
        return {"token": token, "wall": admin.runtime.wall()}
