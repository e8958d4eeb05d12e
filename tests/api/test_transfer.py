"""The API sends little to a browser that has been there before, and never compresses a secret."""

import gzip
import json
import re
import shutil

import pytest

from smeg.api import app, deltas
from tests.api.api_service import api_service
from tests.api.canned_meshes import team
from tests.helpers.canned_daemon import canned_daemon

MEMBERS = "/api/v2/meshes/home/members"


@pytest.fixture(scope="module")
def daemon(tmp_path_factory):
    with canned_daemon(tmp_path_factory.mktemp("daemon") / "run" / "control.sock") as made:
        team(100).serve(made)
        yield made


@pytest.fixture(scope="module")
def api(daemon):
    with api_service(daemon.path) as service:
        yield service


def fetch(api, path, base="none", coding="gzip, br"):
    headers = {"Authorization": f"Bearer {api.token}", "Accept-Encoding": coding, "Delta-Base": base}
    status, headers, body = api.send("GET", path, headers=headers)
    assert status == 200
    return headers, body


def test_a_second_list_has_only_what_has_changed(api):
    headers, first = fetch(api, MEMBERS)
    headers, second = fetch(api, MEMBERS, headers["answer-id"])
    changed = json.loads(gzip.decompress(second))["members"]
    assert {field for row in changed.values() for field in row} == {"received", "sent"}
    assert len(second) < len(first) / 4
    assert headers["cache-control"] == "no-store"


def test_a_forgotten_base_or_that_of_another_path_gets_the_whole_answer(api, monkeypatch):
    of_status = fetch(api, "/api/v2/status")[0]["answer-id"]
    assert "delta-base" not in fetch(api, MEMBERS, of_status)[0]
    monkeypatch.setattr(deltas, "MAX_KEPT_BYTES", 1000)
    assert "delta-base" not in fetch(api, MEMBERS, fetch(api, MEMBERS)[0]["answer-id"])[0]


@pytest.mark.parametrize("coding", ["identity", "gzip;q=0", "br, gzip; q=0.0"])
def test_a_client_without_gzip_gets_plain_json(api, coding):
    assert len(json.loads(fetch(api, MEMBERS, coding=coding)[1])["members"]) == 100


def test_an_answer_that_may_hold_a_secret_is_neither_compressed_nor_kept(api, daemon):
    daemon.answers["notify-list"] = {"webhooks": [], "padding": "x" * 1000}
    headers, body = fetch(api, "/api/v2/notify")
    assert len(body) > 1000
    assert not {"content-encoding", "answer-id"} & headers.keys()


def test_scripts_are_kept_for_ever_and_an_upgrade_never_mixes_them(daemon, tmp_path, monkeypatch):
    folder = shutil.copytree(app.WEB_UI_FOLDER, tmp_path / "page")
    monkeypatch.setattr(app, "WEB_UI_FOLDER", folder)

    def address_of_words(api):
        return "/" + re.search(r'src="(\w+)/app.js"', api.send("GET", "/")[2].decode())[1] + "/words.js"

    with api_service(daemon.path) as old:
        address = address_of_words(old)
        (folder / "words.js").write_text("// new")
        headers, body = fetch(old, address)
        assert "immutable" in headers["cache-control"]
        assert b"export" in gzip.decompress(body)
    with api_service(daemon.path) as new:
        status, headers, _ = new.send("GET", address)
        assert (status, headers["cache-control"]) == (404, "no-store")
        assert new.send("GET", address_of_words(new))[2] == b"// new"
