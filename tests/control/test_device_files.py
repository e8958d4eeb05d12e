"""The reasons why a device needs a new config file."""

from __future__ import annotations

from actors.control.reports.members.device_files import DeviceFiles
from actors.control.reports.shared.mesh_view import MeshView
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import NEVER, Device
from smeg.model.devices.files import FileInputs
from tests.helpers.builders import MadeMesh


def test_a_file_of_release_1_3_is_judged_although_its_peer_has_just_left_the_member_table() -> None:
    """The members and the devices arrive in separate snapshots, so a device can be listed longer than its peer."""
    mesh, key = MadeMesh("home"), bytes(range(32))
    own, peer = mesh.founder("own", 1), mesh.founder("peer", 2)
    device = Device("phone", key, NEVER, DeviceDetails(key, file=FileInputs(options=None)))
    files = DeviceFiles(MeshView(mesh.id, "home"), own.key, "smeg")
    assert files.stale_reasons(peer.key, device, has_ipv4=True) == []
