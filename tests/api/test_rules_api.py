"""The API says who may reach whom, and refuses rules with mistakes, of others and on trial."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.api.api_service import Service, api_service
from tests.loopback import Daemon, daemon_factory, form_mesh
from tests.nodes import wait_for

MESH = "/api/v2/meshes/paris"
RULES = f"{MESH}/rules"
TEXT = """\
groups: {admins: [ada, bo]}
allow:
  - {from: admins}
  - {from: all, to: tag:server, ports: [http, icmp]}
"""


@pytest.fixture(scope="module")
def team(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Service]]:
    """The API of two admins, ada and bo, and of a member, cy."""
    folder = tmp_path_factory.mktemp("rules")
    with daemon_factory() as make:
        made: list[Daemon] = [make(folder / name) for name in ("ada", "bo", "cy")]
        for daemon in made:
            daemon.start()
        form_mesh("paris", *made)
        wait_for("all know all", lambda: all(len(daemon.members("paris")) == 3 for daemon in made), 20)
        made[0].ask("admin-add", mesh="paris", node="bo")
        is_admin = lambda: any(row["self"] for row in made[1].ask("admin-list", mesh="paris")["admins"])  # noqa: E731
        wait_for("bo is an admin", is_admin, 20)
        with (
            api_service(made[0].socket) as ada,
            api_service(made[1].socket) as bo,
            api_service(made[2].socket) as cy,
        ):
            yield {"ada": ada, "bo": bo, "cy": cy}


@pytest.fixture
def ada(team: dict[str, Service]) -> Iterator[Service]:
    """The API of an admin, in a mesh without rules."""
    yield team["ada"]
    if team["ada"].get(RULES)["trial_until"]:
        does(team["ada"], "POST", f"{RULES}/confirm")
    does(team["ada"], "DELETE", RULES)


def does(api: Service, method: str, path: str, content: object = None) -> Any:
    status, answer = api.ask(method, path, content)
    assert status == 200, answer
    return answer


def refuses(api: Service, method: str, path: str, content: object = None) -> str:
    """The code of the error."""
    status, answer = api.ask(method, path, content)
    assert 400 <= status < 500, answer
    assert answer["error"]["message"]
    return str(answer["error"]["code"])


def has_version(api: Service, version: int) -> None:
    wait_for(f"version {version} is there", lambda: api.get(RULES)["version"] == version, 20)


def test_rules_are_checked_applied_shown_and_removed(team: dict[str, Service], ada: Service) -> None:
    before = ada.get(RULES)
    assert before["text"] is None
    wrong = does(ada, "POST", f"{RULES}/check", {"text": "allow:\n  - {from: ada}\n  - {from: adda}\n"})
    assert [row["line"] for row in wrong["mistakes"]] == [3]
    assert "did you mean ada?" in wrong["mistakes"][0]["message"]
    right = does(ada, "POST", f"{RULES}/check", {"text": TEXT})
    assert not right["mistakes"]
    assert {"gained": False, "from": "cy", "to": "all", "services": "everything"} in right["changes"]
    assert does(ada, "POST", f"{RULES}/check", {"text": "allow: []"})["blocks_everything"]
    assert ada.get(RULES) == before, "checking changes nothing"

    version = does(ada, "PUT", RULES, {"text": TEXT})["version"]
    assert version == before["version"] + 1
    has_version(team["cy"], version)
    shown = team["cy"].get(RULES)
    assert (shown["text"], shown["by"]) == (f"{TEXT}# version: {version}\n", "ada")
    assert {row["name"] for row in shown["members"]} == {"ada", "bo", "cy"}
    allowed = team["cy"].get("/api/v2/allowed?source=bo&destination=cy&port=ssh")
    assert (allowed["allowed"], allowed["line"], allowed["rule"]) == (True, 3, "- {from: admins}")
    assert not team["cy"].get("/api/v2/allowed?destination=ada")["allowed"]
    assert does(ada, "PUT", RULES, {"text": TEXT})["already"]
    assert does(ada, "DELETE", RULES)["version"] == version + 1
    assert ada.get(RULES)["text"] is None


def test_nobody_overwrites_the_rules_of_others_unnoticed(team: dict[str, Service], ada: Service) -> None:
    version = does(ada, "PUT", RULES, {"text": TEXT})["version"]
    has_version(team["bo"], version)
    assert refuses(team["bo"], "PUT", RULES, {"text": "allow: [{from: bo}]"}) == "rules-changed"
    assert (
        refuses(team["bo"], "PUT", RULES, {"text": f"allow: [{{from: bo}}]\n# version: {version - 1}"})
        == "rules-changed"
    )
    does(team["bo"], "PUT", RULES, {"text": "allow: [{from: bo}]", "version": str(version)})
    has_version(ada, version + 1)
    assert refuses(ada, "PUT", RULES, {"text": TEXT, "version": version}) == "rules-changed"
    assert does(ada, "PUT", RULES, {"text": TEXT, "version": version, "replace": True})["version"] == version + 2


def test_rules_on_trial_stay_only_if_they_are_confirmed(ada: Service) -> None:
    version = does(ada, "PUT", RULES, {"text": TEXT})["version"]
    assert refuses(ada, "POST", f"{RULES}/confirm") == "no-trial"
    assert does(ada, "PUT", RULES, {"text": "allow: []", "confirm_within": "2s"})["trial_until"]
    assert refuses(ada, "PUT", RULES, {"text": "allow: [{from: bo}]"}) == "rules-on-trial"
    has_version(ada, version + 2)
    assert ada.get(RULES)["text"] == f"{TEXT}# version: {version + 2}\n"
    does(ada, "PUT", RULES, {"text": "allow: []", "confirm_within": 60})
    does(ada, "POST", f"{RULES}/undo")
    assert TEXT in ada.get(RULES)["text"]
    does(ada, "PUT", RULES, {"text": "allow: []", "confirm_within": 60})
    assert does(ada, "POST", f"{RULES}/confirm")["trial_until"] is None
    assert "allow: []" in ada.get(RULES)["text"]


def test_only_admins_change_rules(team: dict[str, Service]) -> None:
    cy = team["cy"]
    assert refuses(cy, "PUT", RULES, {"text": TEXT}) == "not-an-admin"
    assert refuses(cy, "DELETE", RULES) == "not-an-admin"
    assert refuses(cy, "POST", f"{RULES}/confirm") == "not-an-admin"


def test_admins_give_tags_to_members_and_take_them_away(team: dict[str, Service], ada: Service) -> None:
    tags = lambda: {row["name"]: row.get("tags", []) for row in team["cy"].get(f"{MESH}/members")["members"]}  # noqa: E731
    change = {"node": "cy", "tags": ["Server", "office"]}
    assert does(ada, "POST", f"{MESH}/grants", change)["tags"] == ["office", "server"]
    wait_for("cy knows its tags", lambda: tags() == {"ada": [], "bo": [], "cy": ["office", "server"]}, 20)
    assert does(ada, "POST", f"{MESH}/revocations", {"node": "cy", "tags": ["office"]})["tags"] == ["server"]
    wait_for("cy knows that, too", lambda: tags()["cy"] == ["server"], 20)
    assert refuses(ada, "POST", f"{MESH}/grants", {"node": "cy", "tags": ["no tag!"]}) == "bad-request"


def test_a_node_that_joins_with_an_invitation_has_its_tags(ada: Service, tmp_path: Path) -> None:
    status, invite = ada.ask("POST", f"{MESH}/invites", {"tags": ["server"]})
    assert status == 201
    with daemon_factory() as make:
        web = make(tmp_path / "web")
        web.start()
        web.ask("join-mesh", token=invite["token"])
        tags = lambda: {row["name"]: row.get("tags") for row in ada.get(f"{MESH}/members")["members"]}  # noqa: E731
        wait_for("ada sees them", lambda: tags().get("web") == ["server"], 20)
        web.ask("leave-mesh", mesh="paris")
        wait_for("it has left", lambda: "web" not in tags(), 20)
