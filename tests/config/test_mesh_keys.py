"""`smeg-cli up` writes a key for one mesh, and leaves the rest of the file as it is."""

from ipaddress import IPv4Address

import pytest

from smeg.config.configuration import parse
from smeg.config.editing import with_mesh_key
from smeg.util.replacing import replace


@pytest.mark.parametrize(
    "text",
    [
        "",
        "mtu: 1400",
        "meshes: {}\nmtu: 1400\n",
        "meshes: # none yet\nmtu: 1400\n",
        "meshes:\n    work:\n        ipv4Address: 10.0.0.9\nmtu: 1400\n",
        "meshes:\n home:\n work: {alias: b}\n",
        "meshes:\n  home:\n      # the printer\n      alias: a\n",
        "meshes:\n  Home:\n    alias: a\n    ipv4Address: 10.0.0.9\n  work:\n    alias: b\n",
    ],
)
def test_only_that_key_of_that_mesh_changes(text: str) -> None:
    before, written = parse(text, "node.yaml"), with_mesh_key(text, "home", "ipv4Address", "10.0.0.5")
    home = {**before.meshes.get("home", {}), "ipv4_address": IPv4Address("10.0.0.5")}
    assert parse(written, "node.yaml") == replace(before, meshes={**before.meshes, "home": home})
    assert written.count("#") == text.count("#")
