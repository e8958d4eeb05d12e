"""The members as an inventory for Ansible, as targets for Prometheus, and with their versions and deaths."""

import stat
from pathlib import Path
from typing import Any

import orjson
import pytest
import yaml

from smeg.errors import Problem
from tests.cli.commands import run
from tests.helpers.canned_daemon import CannedDaemon


def row(number: int, name: str, **fields: object) -> dict[str, Any]:
    """A member as release 3 reports it, with further fields."""
    usual = {"node": "abcdefgh"[number] * 52, "address": f"fd00::{number}", "role": "peer", "state": "alive"}
    return {"name": name, "services": [], **usual, **fields}


def service(port: int, protocol: str = "tcp") -> list[dict[str, object]]:
    return [{"name": "http", "port": port, "protocol": protocol, "text": []}]


def with_members(daemon: CannedDaemon, *rows: dict[str, Any]) -> CannedDaemon:
    daemon.answers["members"] = {"mesh": {"name": "fleet"}, "members": list(rows)}
    return daemon


@pytest.fixture
def fleet(daemon: CannedDaemon) -> CannedDaemon:
    return with_members(
        daemon,
        row(1, "web", tags=["eu-west", "web"], version="1.3.0", services=service(80)),
        row(2, "old", tags=["web"], state="pruned", dead_since=1_800_000_000, services=service(8080)),
        row(3, "laptop", role="client", services=service(80, "udp")),
        row(4, "surplus", tags=["web"], state="quarantined", services=service(80)),
    )


def answer(daemon: CannedDaemon, *words: str) -> Any:
    return orjson.loads(run(daemon, *words).stdout)


def test_the_inventory_has_a_group_for_each_tag_and_includes_the_dead(fleet: CannedDaemon) -> None:
    listed = answer(fleet, "inventory", "fleet", "--list")
    variables = listed.pop("_meta")["hostvars"]
    assert {name: group["hosts"] for name, group in listed.items()} == {
        "role_client": ["laptop"],
        "role_peer": ["old", "web"],
        "state_alive": ["laptop", "web"],
        "state_pruned": ["old"],
        "tag_eu_west": ["web"],
        "tag_web": ["old", "web"],
    }
    assert (variables["old"]["ansible_host"], variables["old"]["smeg_dead_since"]) == ("fd00::2", 1_800_000_000)
    file = yaml.safe_load(run(fleet, "inventory", "fleet").stdout)
    assert file == answer(fleet, "inventory", "fleet", "--json")
    assert (file["all"]["hosts"], list(file["all"]["children"]["tag_web"]["hosts"])) == (variables, ["old", "web"])


def test_no_member_can_take_the_place_of_another_host_or_put_a_template_into_the_inventory(
    daemon: CannedDaemon,
) -> None:
    names = ("debian", "debian", "all", "localhost", "tag_web", "{{ 1 + 1 }}", "debian_aaaaaaaaaaaa", "web[1:9]")
    rows = [row(number, name, description="{{ 2 + 2 }}") for number, name in enumerate(names)]
    text = run(with_members(daemon, *rows), "inventory", "fleet", "--list").stdout
    stems = ("debian", "debian", "all", "localhost", "tag-web", "1-1", "debian-aaaaaaaaaaaa", "web-1-9")
    expected = {f"{stem}_{letter * 12}" for stem, letter in zip(stems, "abcdefgh", strict=True)}
    assert orjson.loads(text)["_meta"]["hostvars"].keys() == expected
    assert "{{" not in text


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("--port 9478", {"laptop": "[fd00::3]:9478", "old": "[fd00::2]:9478", "web": "[fd00::1]:9478"}),
        ("--service HTTP", {"old": "[fd00::2]:8080", "web": "[fd00::1]:80"}),
        ("--port 1 --tag web --tag EU-west", {"web": "[fd00::1]:1"}),
        ("--port 1 --tag db", {}),
    ],
)
def test_targets_are_chosen_by_tags_and_services(fleet: CannedDaemon, options: str, expected: dict[str, str]) -> None:
    groups = answer(fleet, "targets", "fleet", *options.split())
    assert {each["labels"]["instance"]: each["targets"][0] for each in groups} == expected
    for each in groups:
        assert all(isinstance(value, str) for value in each["labels"].values())
        assert [name for name in each["labels"] if not name.startswith("__meta_")] == ["instance"]


@pytest.mark.parametrize("options", ["", "--port 1 --service http", "--port 0", "--port 1 --output {}"])
def test_targets_needs_one_port_and_a_regular_file(fleet: CannedDaemon, options: str, tmp_path: Path) -> None:
    assert run(fleet, "targets", "fleet", *options.format(tmp_path).split()).exit_code == 2


def test_the_file_of_targets_is_replaced_and_survives_a_failure(fleet: CannedDaemon, tmp_path: Path) -> None:
    file = tmp_path / "fleet.json"
    file.write_text("[]")
    with file.open() as reader:
        assert run(fleet, "targets", "fleet", "--port", "1", "--output", str(file)).exit_code == 0
        assert reader.read() == "[]"
    assert stat.S_IMODE(file.stat().st_mode) == 0o644
    fleet.answers["members"] = Problem("unknown-mesh", "no such mesh")
    assert run(fleet, "targets", "fleet", "--port", "1", "--output", str(file)).exit_code == 1
    assert len(orjson.loads(file.read_bytes())) == 3


def test_members_shows_versions_and_since_when_a_member_is_dead(fleet: CannedDaemon) -> None:
    heading, _, old, _, web = run(fleet, "members", "fleet").stdout.splitlines()
    assert web[heading.index("VERSION") :].startswith("1.3.0")
    assert old[heading.index("DEAD SINCE") :].startswith("2027-01-1")
