"""The `repr` of an object leaves its secrets out, so no secret gets into a log or a traceback."""

import pytest

from actors.node.mesh_entry import MeshEntry
from actors.paths.preshared_pairs import KeyRequest, KeyState
from smeg import messages as m
from smeg.client.codes.short_codes import ActiveCode, Code
from smeg.commands.protocol import Command
from smeg.documents.endpoints import parse_endpoint
from smeg.documents.keys import Secret
from smeg.model.membership.key_rotation import PlannedKey, PreviousKey
from smeg.model.membership.startup import Keys, Origin
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.model.tunnels.interface import InterfaceSpec

TEXT = "amber-fox"
KEY = Secret(TEXT.encode())
STORED = StoredMesh("id", "home", b"", "smeg-home", 51820, KEY, (), root_seed=KEY, admin_seed=KEY)


@pytest.mark.parametrize(
    "holder",
    [
        STORED,
        MeshEntry(STORED, Origin.FOUNDED),
        m.Loaded(KEY, KEY, (STORED,)),
        m.Request(1, "join-mesh", {"token": TEXT}),
        m.Reply(1, {"token": TEXT}),
        Command("join-mesh", {"token": TEXT}),
        Code(7, TEXT, parse_endpoint("192.0.2.1:51800")),
        ActiveCode(TEXT, TEXT.encode(), 1.0),
        Keys(KEY, KEY),
        InterfaceSpec("smeg-home", KEY, 51820, 1420),
        PreviousKey(KEY, "smeg-home", 51820, 0),
        PlannedKey(KEY, 0),
        KeyState(KEY, KEY, pending=KeyRequest(None, 1, 1.0, KEY)),
    ],
    ids=lambda holder: type(holder).__name__,
)
def test_the_repr_of_an_object_hides_its_secret(holder: object) -> None:
    assert TEXT not in repr(holder) + str([holder])
