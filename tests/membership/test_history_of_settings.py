"""Every kind of setting has its lines in the history, which name the admin that has signed the change."""

import subprocess
from base64 import b64encode
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import orjson
import pytest

from smeg.cli.access.history_file import verify_history
from smeg.crdt.history import entries
from smeg.documents.signed_settings import seal_setting
from smeg.model.devices.evictions import setting_name
from smeg.model.settings import name_merging
from smeg.model.settings.name_merging import RecordWrite
from smeg.model.settings.setting_kinds import KINDS
from tests.helpers.builders import WALL, MadeMesh, NodeStore
from tests.mesh.admins_world import AdminsWorld
from tests.released import programs
from tests.released.kept import COMMITS

PHONE = b64encode(b"p" * 32).decode()
EVENTS = {kind.event for kind in KINDS}


def lines(history: Mapping[str, Any]) -> list[tuple[str, str, str, str]]:
    return [(row["what"], row["name"], row["by"], row["detail"]) for row in history["entries"] if row["what"] in EVENTS]


@pytest.fixture(scope="module")
def exported(tmp_path_factory: pytest.TempPathFactory) -> tuple[Mapping[str, Any], Path]:
    """The history as a member that is no admin has it, after the admins have listed its entries. Also its file."""
    world = AdminsWorld(1, hosts=3, admins=2, heartbeat_interval=30.0, repair_interval=60.0)
    first, second, member = world.hosts
    member.do("add-static", name="phone", wireguard=PHONE)
    for admin, command, arguments in (
        (first, "add-name", {"name": "wiki", "target": "host3"}),
        (second, "forward-domain", {"domain": "office.lan", "target": "host1:5353", "second": "host3"}),
        (first, "add-name", {"name": "git", "target": "host2"}),
        (first, "add-name", {"name": "*.lab.example.org", "target": "host2"}),
        (second, "remove-name", {"name": "git"}),
        (second, "set-ipv4", {"range": "172.20.0.0/16"}),
        (first, "set-ipv4", {"range": "none"}),
        (second, "evict", {"node": "phone", "reason": "lost: in Köln\n"}),
        (first, "grant", {"node": "host3", "tags": ["prod"]}),
        (second, "rules-apply", {"text": "allow: [{from: all}]"}),
        (first, "grant", {"node": "host3", "revoke": True, "exit": True, "prefixes": ["::/0"]}),
        (first, "grant", {"node": "host3", "owner": "priya", "tags": ["guest"]}),
        (first, "grant-reach", {"owner": "priya", "reach": ["host2:ssh"]}),
        (second, "end-owner", {"owner": "alex"}),
    ):
        world.run(2.0)
        admin.do(command, **arguments)
    for _ in range(30):
        world.run(60.0)
        if (history := member.do("history", documents=True))["listed"]:
            break
    assert history["listed"]
    file = tmp_path_factory.mktemp("history") / "demo.history"
    file.write_bytes(orjson.dumps({"smegmesh": "history", "mesh": history["mesh"], "documents": history["documents"]}))
    return history, file


@pytest.mark.slow
def test_each_change_has_one_line_with_its_signer(exported: tuple[Mapping[str, Any], Path]) -> None:
    history, file = exported
    assert lines(history) == [
        ("names-changed", "host1", "host1", "wiki leads to host3"),
        ("names-changed", "host2", "host2", "office.lan is forwarded to host1"),
        ("names-changed", "host2", "host2", "office.lan is forwarded with the port 5353, the second server host3"),
        ("names-changed", "host1", "host1", "git leads to host2"),
        ("names-changed", "host1", "host1", "*.lab.example.org leads to host2"),
        ("names-changed", "host2", "host2", "git is removed"),
        ("ipv4-changed", "host2", "host2", "network: 172.20.0.0/16"),
        ("ipv4-changed", "host1", "host1", "no network"),
        ("device-evicted", "phone.host3", "host2", f"lost: in Köln?; WireGuard key {PHONE}"),
        ("tags-changed", "host3", "host1", "tags: prod"),
        ("rules-changed", "host2", "host2", "version 1"),
        ("limit-changed", "host3", "host1", "no end, no exit node, no subnets"),
        ("tags-changed", "host3", "host1", "tags: guest, prod, user--priya"),
        ("reach-changed", "priya", "host1", "priya: host2:ssh"),
        ("owner-evicted", "alex", "host2", "alex"),
    ]
    assert {what for what, *_ in lines(history)} == EVENTS, "a kind of setting is not tested"
    assert verify_history(file, None) == ({**history, "documents": []}, 0)


@pytest.mark.slow
@pytest.mark.parametrize("release", [max(COMMITS)])
def test_the_last_release_verifies_the_history_and_misses_nothing(
    release: int, exported: tuple[Mapping[str, Any], Path], tmp_path: Path
) -> None:
    command = ["smeg-cli", "--json", "history", "--verify", exported[1]]
    done = subprocess.run(command, env=programs.install(release, tmp_path), cwd=tmp_path, capture_output=True)
    assert done.returncode == 0, done
    answer = orjson.loads(done.stdout)
    assert (answer["invalid"], answer["missing"], answer["listed"]) == (0, 0, exported[0]["listed"])


@pytest.mark.parametrize(
    ("setting", "value", "shown"),
    [
        (setting_name(b"p" * 32), b"evicted", [("", f"WireGuard key {PHONE}")]),
        (setting_name(b"p" * 32), b"evicted \x1b[2J", [("", f"WireGuard key {PHONE}")]),
        (setting_name(b"p" * 32), b"evicted : \xff\x1b[2J", [("", f"WireGuard key {PHONE}")]),
        ("evicted-device:phone", b"evicted", []),
        ("ipv4", b"\xff\n", [("", "no network")]),
        ("names", b"damaged", []),
        (
            "names",
            name_merging.pack({"wiki": RecordWrite("wiki", None, (b"another admin", 1), 1)}),
            [("", "wiki is removed, signed again")],
        ),
        ("of-a-later-release", b"value", []),
    ],
    ids=[
        "no name",
        "control character",
        "odd reason",
        "no key",
        "no text",
        "damaged names",
        "blames another",
        "unknown kind",
    ],
)
def test_odd_values_show_only_what_their_signer_has_signed(
    setting: str, value: bytes, shown: list[tuple[str, str]]
) -> None:
    mesh = MadeMesh("history")
    store, signed = NodeStore(mesh.id), seal_setting(mesh.id, setting, 1, value, mesh.admin, mesh.admin_seed, WALL)
    store.take([*mesh.founder().documents(), *(each.raw for each in signed)])
    found = [entry for entry in entries(store.store) if entry.what in EVENTS]
    assert [(entry.name, entry.detail) for entry in found] == shown
    assert all(entry.at == WALL for entry in found)
