"""The API gives the sentences of the command line, and says where the web UI remedies a problem."""

import re
from pathlib import Path

import pytest

from smeg.api import advice
from smeg.client.undelivered import undelivered_problem
from smeg.commands.values import problem_row
from smeg.errors import Problem
from tests.api.api_service import api_service
from tests.helpers.canned_daemon import canned_daemon


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    path = tmp_path_factory.mktemp("advice") / "run" / "control.sock"
    with canned_daemon(path) as daemon, api_service(daemon.path) as api:
        yield daemon, api


def test_each_action_opens_the_tab_that_it_names():
    tabs = re.findall(r'name: "(\w+)", title: "(\w+)"', (Path(advice.__file__).parent / "page/tabs.js").read_text())
    actions = {(action["tab"], action["label"].removeprefix("Open ")) for action in advice.ACTIONS.values()}
    assert actions <= set(tabs)


def test_a_problem_keeps_its_hint_beside_its_action(served):
    daemon, api = served
    gone, other = (problem_row(Problem(code, "it fails", "run `it`")) for code in ("exit-gone", "store-failed"))
    daemon.answers["status"] = {"problems": [gone, other], "notes": []}
    _, answer = api.ask("GET", "/api/v2/status")
    assert answer["problems"] == [{**gone, "action": {"label": "Open Routes", "tab": "networks"}}, other]


@pytest.mark.parametrize("delivered", [True, False])
def test_a_change_that_is_not_in_force_has_the_sentence_of_the_command_line(served, delivered):
    daemon, api = served
    daemon.answers["delete-static"] = {"name": "phone", "changed": True, "delivered": delivered}
    _, answer = api.ask("DELETE", "/api/v2/meshes/home/devices/phone")
    assert answer.get("undelivered") == (None if delivered else problem_row(undelivered_problem()))


@pytest.mark.parametrize("code", ["peer-offline", "peer-unanswered"])
def test_a_device_whose_peer_is_down_is_said_to_keep_its_access(served, code):
    daemon, api = served
    daemon.answers["device-peers"] = {"peers": ["nas"]}
    daemon.answers["ask-peer"] = Problem(code, "nas is silent")
    _, answer = api.ask("PUT", "/api/v2/meshes/home/devices/phone/disabled?peer=nas")
    assert answer["error"]["message"] == "nas is silent, so phone may still have access"
