"""Makes simulated members publish that they lack `NET_RAW`, so that they relay only by decrypting."""

from collections.abc import Callable

import pytest

from actors.mesh.connectivity.own_role import OwnRole
from smeg.documents.certificates import Role
from smeg.documents.records import OwnRecord
from smeg.util.replacing import replace


def decrypt_on(monkeypatch: pytest.MonkeyPatch, is_chosen: Callable[[str], bool] = lambda name: True) -> None:
    made = OwnRole.record_contents

    def record_contents(role: OwnRole, allowed: Role) -> OwnRecord:
        record = made(role, allowed)
        return replace(record, relays=False) if is_chosen(record.name) else record

    monkeypatch.setattr(OwnRole, "record_contents", record_contents)
