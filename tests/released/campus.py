"""Makes the files that are new in release 9: those of a peer with more devices than its list holds, the record of a
machine that has left, and a sign-on policy with the keys for devices.

The daemons run in the simulated world, with real state folders.
"""

from pathlib import Path
from typing import Any

from actors.control.reports.queries import QUERIES, Query
from smeg.commands.devices import LIST_DEVICES
from smeg.commands.members import MEMBERS
from smeg.edges.disk.mesh_folder import MeshFolder
from smeg.sso.policy import load_policy
from tests.helpers.many_devices import LISTED, with_many_devices
from tests.released.describing import plain
from tests.released.folders import get_state
from tests.released.reopening import Reopened, reopened

NAMES = ("admin", "server", "leaver")
DEVICES = LISTED + 3
POLICY = """
allow: {groups: [staff]}
emailTags: {ada@example.org: [ops]}
googleDomainTags: {example.org: [dev]}
peers: [server]
networks: [192.168.2.0/24]
dns: [mesh, 192.0.2.53]
"""


def known(host: Reopened) -> dict[str, Any]:
    """The devices of the mesh, and the machines that could return."""
    query = Query(host.dashboard, host.runtime.now(), host.runtime.wall())
    return {
        "devices": QUERIES[LIST_DEVICES](query, {"mesh": "home"})["devices"],
        "absent": QUERIES[MEMBERS](query, {"mesh": "home", "all": True})["absent"],
    }


def parsed(policy: str, folder: Path) -> Any:
    (folder / "policy.yaml").write_text(policy)
    return plain(load_policy(folder / "policy.yaml"))


def play(folder: Path) -> dict[str, Any]:
    first, second = folder / "first", folder / "second"
    first.mkdir()
    second.mkdir()
    with reopened({name: {} for name in NAMES}, first) as hosts:
        admin, server, leaver = hosts.values()
        admin.ask("new-mesh", name="home")
        server.ask("join-mesh", token=admin.ask("invite", mesh="home")["token"])
        leaver.ask("join-mesh", token=admin.ask("invite", mesh="home", owner="bob")["token"])
        admin.world.run(10)
        leaver.ask("leave-mesh", mesh="home")
        admin.world.run(10)
        wall = admin.runtime.wall()

    stored = MeshFolder(next((first / "server/meshes").iterdir()))
    stored.commit(stored.describe(with_many_devices(stored.load()[0], server.key, DEVICES)))
    with reopened({name: get_state(first / name) for name in NAMES[:2]}, second, wall) as hosts:
        kept = {"known": known(hosts["admin"]), "wall": hosts["admin"].runtime.wall()}
    return kept | {
        "states": {name: get_state(second / name) for name in NAMES[:2]},
        "policy": [POLICY, parsed(POLICY, folder)],
    }
