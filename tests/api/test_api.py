"""The API can do the same as the command line, with real daemons, and reports all errors in one format."""

import http.client
import json
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from smeg.errors import LocalError
from tests.api.api_service import Service, api_program, api_service
from tests.helpers.loopback import Daemon, daemon_factory, form_mesh
from tests.helpers.namesakes import rename_saved_device
from tests.helpers.nodes import wait_for

MESH = "/api/v2/meshes/paris"
RULES = f"{MESH}/rules"
RULES_TEXT = """\
groups: {admins: [d0]}
allow:
  - {from: admins}
  - {from: all, to: tag:server, ports: [http, icmp]}
"""


@pytest.fixture(scope="module")
def daemons(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Daemon]]:
    folder = tmp_path_factory.mktemp("api")
    with daemon_factory() as make:
        made = [make(folder / f"d{number}") for number in range(3)]
        for daemon in made:
            daemon.start()
        form_mesh("paris", *made)
        wait_for("all know all", lambda: all(len(daemon.members("paris")) == 3 for daemon in made), 20)
        yield made


@pytest.fixture(scope="module")
def api(daemons: list[Daemon]) -> Iterator[Service]:
    """The API of the first daemon. It is the real program, so that tests can read its log."""
    with api_program(daemons[0].folder, daemons[0].socket) as service:
        yield service


@pytest.fixture(scope="module")
def second(daemons: list[Daemon]) -> Iterator[Service]:
    """The API of the second daemon."""
    with api_service(daemons[1].socket) as service:
        yield service


def test_read_operations_return_the_daemons_answers(api: Service, daemons: list[Daemon]) -> None:
    own = daemons[0]
    assert {row["name"] for row in api.get(f"{MESH}/members")["members"]} == {"d0", "d1", "d2"}
    assert api.get("/api/v2/meshes")["meshes"][0]["id"] == own.meshes()["paris"]["id"]
    assert api.get("/api/v2/status?mesh=paris")["node"] == own.ask("status")["node"]
    assert api.get("/api/v2/routes") == own.ask("routes", mesh=None)
    assert api.get("/api/v2/why?destination=d1") == own.ask("why", destination="d1")
    assert api.get(f"{MESH}/plan") == own.ask("plan", mesh="paris")
    gone = api.get(f"{MESH}/plan?without=d1&without=d2")["changes"]
    assert gone == own.ask("plan", mesh="paris", without=["d1", "d2"])["changes"]
    assert gone


def test_an_admin_gets_any_members_report_and_others_only_their_own(api: Service, second: Service) -> None:
    report = api.get(f"{MESH}/members/d1/report?path_to=d2")
    assert (report["name"], report["answer"], report["path"]["to"]["name"]) == ("d1", "answered", "d2")
    assert api.get(f"{MESH}/members/d1/allowed?destination=d2&port=22")["access"]["from"] == "d1"
    assert {each["answer"] for each in api.get(f"{MESH}/reports")["members"]} == {"answered"}
    assert second.get(f"{MESH}/members/d1/report")["answer"] == "answered"
    assert second.refuses("GET", f"{MESH}/members/d2/report")[0] == 409
    assert api.refuses("GET", f"{MESH}/members/nobody/report") == (404, "unknown-node")


def test_members_are_chosen_by_state_and_found_by_a_query(api: Service) -> None:
    assert api.get(f"{MESH}/members?state=pruned&state=quarantined")["members"] == []
    found = api.get(f"{MESH}/query?expression=%5B%3Fself%5D.name")["found"]
    assert found == ["d0"]
    assert api.refuses("GET", f"{MESH}/query?expression=%5B") == (400, "bad-query")


def test_members_are_an_inventory_and_targets(api: Service) -> None:
    assert api.get(f"{MESH}/inventory")["role_peer"] == {"hosts": ["d0", "d1", "d2"]}
    assert [each["labels"]["instance"] for each in api.get(f"{MESH}/targets?port=9478")] == ["d0", "d1", "d2"]
    assert api.get(f"{MESH}/targets?port=9478&tag=nobody&tag=else") == []
    assert api.refuses("GET", f"{MESH}/targets") == (400, "bad-argument")


def test_the_graph_comes_as_json_and_as_text(api: Service) -> None:
    graph = api.get("/api/v2/graph")
    assert sorted(node["kind"] for node in graph["nodes"]) == ["mesh", "peer", "peer", "peer"]
    for form, kind, begins in (("dot", "text/vnd.graphviz", b"graph"), ("mermaid", "text/vnd.mermaid", b"flowchart")):
        status, headers, data = api.send(
            "GET", f"/api/v2/graph?mesh=paris&format={form}", headers={"Authorization": f"Bearer {api.token}"}
        )
        assert status == 200
        assert headers["content-type"].startswith(kind)
        assert begins in data


@pytest.mark.skipif(shutil.which("dot") is None, reason="Graphviz is not installed")
def test_the_graph_comes_as_a_picture(api: Service) -> None:
    for form, kind, begins in (("svg", "image/svg+xml", b"<?xml"), ("png", "image/png", b"\x89PNG")):
        status, headers, data = api.send(
            "GET", f"/api/v2/graph?format={form}", headers={"Authorization": f"Bearer {api.token}"}
        )
        assert (status, headers["content-type"].partition(";")[0]) == (200, kind)
        assert data.startswith(begins)


def test_alias_description_and_services_can_be_changed(api: Service, daemons: list[Daemon]) -> None:
    assert api.ask("PUT", f"{MESH}/alias", {"alias": "web"})[1]["alias"] == "web"
    assert api.ask("PUT", f"{MESH}/description", {"description": "a shop"})[1]["description"] == "a shop"
    card = api.ask("PUT", f"{MESH}/services/http", {"port": 80, "text": ["path=/"]})[1]
    assert card["services"] == [{"name": "http", "port": 80, "protocol": "tcp", "text": ["path=/"]}]
    wait_for("the others know", lambda: daemons[1].members("paris")["d0"]["alias"] == "web", 10)
    assert api.get(f"{MESH}/convergence?wait=20")["converged"]
    assert daemons[2].members("paris")["d0"]["description"] == "a shop"
    assert api.ask("DELETE", f"{MESH}/services/http")[1]["services"] == []
    assert api.refuses("DELETE", f"{MESH}/services/http?protocol=tcp") == (404, "unknown-service")


def test_a_body_may_have_any_unicode_encoding_and_invalid_json_is_explained(api: Service) -> None:
    headers = {"Authorization": f"Bearer {api.token}", "Content-Type": "application/json"}

    def put(body: bytes) -> tuple[int, Any]:
        status, _, data = api.send("PUT", f"{MESH}/description", body, headers)
        return status, json.loads(data)

    for encoding in ("utf-8-sig", "utf-16", "utf-16-le"):
        status, card = put('{"description": "👩\u200d💻 Büro"}'.encode(encoding))
        assert (status, card["description"]) == (200, "👩\u200d💻 Büro")
    status, answer = put('{"description": "Büro"}'.encode("latin-1"))
    assert (status, answer["error"]["message"]) == (422, "body: is not UTF-8 from byte 18 on")
    status, answer = put(b'{"description": "a",}')
    assert status == 422
    assert answer["error"]["message"].startswith("body: is not valid JSON at character")


def test_a_mesh_is_made_joined_and_left(api: Service, second: Service, daemons: list[Daemon]) -> None:
    status, made = api.ask("POST", "/api/v2/meshes", {"name": "rome"})
    assert (status, made["mesh"]["name"]) == (201, "rome")
    status, invite = api.ask("POST", "/api/v2/meshes/rome/invites?qr=true", {"expires": 600})
    assert status == 201
    assert invite["qr"].startswith("<svg")
    status, joined = second.ask("POST", "/api/v2/meshes/join", {"token": invite["token"]})
    assert (status, joined["mesh"]) == (201, made["mesh"])
    wait_for("it is a member", lambda: "d1" in daemons[0].members("rome"), 10)
    assert second.ask("DELETE", "/api/v2/meshes/rome")[0] == 200
    assert "rome" not in daemons[1].meshes()
    assert api.ask("DELETE", "/api/v2/meshes/rome")[1]["keys"]
    api.ask("POST", "/api/v2/meshes", {"name": "rome"})
    status, left = api.ask("DELETE", "/api/v2/meshes/rome?delete_keys=true")
    assert status == 200
    assert (Path(left["keys"]) / "root.key").exists(), "it was never saved"
    assert api.refuses("DELETE", "/api/v2/meshes/rome") == (404, "unknown-mesh")


def test_losses_warn_of_the_last_admin(api: Service) -> None:
    losses = api.get(f"{MESH}/losses")["losses"]
    assert [loss["code"] for loss in losses] == ["last-admin", "root-key-here"]
    assert all(loss["message"] and loss["hint"] for loss in losses)
    assert api.get(f"{MESH}/losses?node=d1") == {"losses": [], "stale": []}


def test_a_phone_is_added_with_a_qr_code_and_removed(api: Service, daemons: list[Daemon]) -> None:
    status, made = api.ask("POST", f"{MESH}/devices?qr=true", {"name": "phone", "expires": 3600})
    assert (status, made["qr"][:4]) == (201, "<svg")
    assert f"Address = {made['address']}" in made["configuration"]
    assert "PrivateKey = " in made["configuration"]
    wait_for("it is listed", lambda: api.get(f"{MESH}/members")["statics"], 10)
    assert [row["name"] for row in api.get(f"{MESH}/members")["statics"]] == ["phone"]
    assert api.ask("POST", f"{MESH}/devices", {"name": "phone"})[1]["error"]["code"] == "name-taken"
    assert api.ask("DELETE", f"{MESH}/devices/phone") == (200, {"name": "phone", "warnings": [], "changed": True})
    assert api.refuses("DELETE", f"{MESH}/devices/phone") == (404, "unknown-static")
    assert "PrivateKey" not in (daemons[0].folder / "api.log").read_text() + daemons[0].log()


def test_a_phone_behind_another_node_is_evicted(api: Service, daemons: list[Daemon], tmp_path: Path) -> None:
    daemons[1].does("export", "paris", "--static", "lost", "--output", str(tmp_path / "lost.conf"))
    wait_for("it is listed", lambda: api.get(f"{MESH}/members")["statics"], 10)
    assert api.ask("DELETE", f"{MESH}/devices/lost")[0] == 404
    status, answer = api.ask("POST", f"{MESH}/evictions", {"node": "lost"})
    assert (status, answer["evicted"]) == (201, "lost")
    wait_for("all know", lambda: not daemons[2].ask("members", mesh="paris")["statics"], 10)


def test_a_name_on_two_peers_needs_the_peer(api: Service, daemons: list[Daemon]) -> None:
    def names() -> list[str]:
        return sorted(row["name"] for row in api.get(f"{MESH}/devices")["devices"])

    for daemon, name in zip(daemons, ("twin", "other"), strict=False):
        daemon.does("device", "add", "paris", name, "--peer", daemon.name)
    wait_for("both are listed", lambda: names() == ["other", "twin"], 10)
    assert api.refuses("POST", f"{MESH}/devices", {"name": "other"}) == (409, "name-taken")
    rename_saved_device(daemons[1], "other", "twin")
    wait_for("both have one name", lambda: names() == ["twin", "twin"], 30)
    twin = f"{MESH}/devices/twin"
    for request in (("PUT", f"{twin}/disabled"), ("DELETE", f"{twin}/disabled"), ("POST", f"{twin}/files", {})):
        assert api.refuses(*request)[1] == "ambiguous-node"
    for row in api.get(f"{MESH}/devices")["devices"]:  # These are the requests of the web UI.
        peer = row["first_peer_id"]
        assert api.ask("POST", f"{twin}/files", {"peer": peer})[1]["via"] == row["first_peer"]
        assert [api.ask(verb, f"{twin}/disabled?peer={peer}")[1]["changed"] for verb in ("PUT", "DELETE")] == [True] * 2
    assert api.ask("DELETE", twin)[0] == 200
    assert [row["first_peer"] for row in api.get(f"{MESH}/devices")["devices"]] == ["d1"]
    daemons[1].does("device", "remove", "paris", "twin")


def test_the_configuration_is_read_again(api: Service, daemons: list[Daemon]) -> None:
    assert api.ask("POST", "/api/v2/reload") == (200, {"changed": [], "restart": [], "warnings": []})
    daemons[0].configure(heartBeatInterval=0.6)
    status, answer = api.ask("POST", "/api/v2/reload")
    assert (status, [*answer["changed"], *answer["restart"]]) == (200, ["heartBeatInterval"])


def test_the_rest_of_the_command_line_is_there_too(api: Service) -> None:
    assert "[Interface]" in api.get(f"{MESH}/wg-quick")["configuration"]
    assert "PrivateKey = " not in api.get(f"{MESH}/wg-quick")["configuration"]
    assert {"check", "state", "message", "hint"} == set(api.get("/api/v2/doctor")["checks"][0])
    assert "#gossipPort" in api.get("/api/v2/configuration")["configuration"]
    assert api.refuses("POST", "/api/v2/configuration/check", {"text": "name: x\nmtu: 1"}) == (400, "bad-configuration")
    old = api.ask("POST", "/api/v2/configuration/check", {"text": 'gRPCPort: "4000"\n'})[1]
    assert old["configuration"] == "gossipPort: 4000\n"
    status, answer = api.ask("POST", "/api/v2/pings", {"node": "d1", "count": 1})
    # Without an interface, no ping is answered.
    assert (status, answer["sent"] >= answer["received"]) == (200, True)
    assert api.ask("POST", "/api/v2/pings", {"node": "::1"})[1]["error"]["code"] == "not-reached"


def test_events_are_streamed_and_none_is_missed(api: Service) -> None:
    with_token = {"Authorization": f"Bearer {api.token}"}
    before = api.get("/api/v2/events?last=0")
    connection = api.connect()
    connection.request("GET", "/api/v2/events/stream?mesh=paris", headers=with_token)
    stream = connection.getresponse()
    assert stream.getheader("content-type", "").startswith("text/event-stream")
    there = _next(stream)
    assert there["event"] == "there"
    assert there["id"] == f"{before['run']}:{json.loads(there['data'])['next'] - 1}"
    api.ask("POST", "/api/v2/meshes", {"name": "oslo"})
    api.ask("DELETE", "/api/v2/meshes/oslo")
    later = api.get(f"/api/v2/events?run={before['run']}&since={before['next']}")["events"]
    assert {"mesh-known", "mesh-ended"} <= {event["kind"] for event in later}
    connection.close()
    again = api.connect()
    resuming = {**with_token, "Last-Event-ID": f"{before['run']}:{before['next'] - 1}"}
    again.request("GET", "/api/v2/events/stream", headers=resuming)
    stream = again.getresponse()
    assert _next(stream)["id"] == resuming["Last-Event-ID"]
    received = [_next(stream) for _ in later]
    assert [json.loads(event["data"]) for event in received] == later
    assert received[0]["id"] == f"{before['run']}:{later[0]['number']}"
    again.close()


def _next(stream: http.client.HTTPResponse) -> dict[str, str]:
    """The fields of the next event."""
    fields: dict[str, str] = {}
    while (line := stream.readline().decode().rstrip("\n")) or not fields:
        name, separator, value = line.partition(": ")
        if separator and name:
            fields[name] = value
    return fields


def test_the_number_of_streams_is_limited(api: Service) -> None:
    opened = []
    for _ in range(40):
        connection = api.connect()
        connection.request("GET", "/api/v2/events/stream", headers={"Authorization": f"Bearer {api.token}"})
        response = connection.getresponse()
        opened.append(connection)
        if response.status != 200:
            break
    assert response.status == 429
    assert json.loads(response.read())["error"]["code"] == "bad-request"
    for connection in opened:
        connection.close()
    wait_for("there is room again", lambda: _streams(api), 20)


def _streams(api: Service) -> bool:
    connection = api.connect()
    try:
        connection.request("GET", "/api/v2/events/stream", headers={"Authorization": f"Bearer {api.token}"})
        return connection.getresponse().status == 200
    finally:
        connection.close()


def test_the_predecessors_paths_answer_in_its_form(api: Service, second: Service, daemons: list[Daemon]) -> None:
    (mesh,) = [mesh for mesh in api.get("/api/v1/meshes") if mesh["meshid"] == daemons[0].meshes()["paris"]["id"]]
    assert mesh == _timeless(api.get(f"/api/v1/mesh/{mesh['meshid']}"), mesh)
    row = daemons[0].members("paris")["d1"]
    node = mesh["nodes"][f"{row['address']}/128"]
    assert (node["publicKey"], node["alias"], node["wgEndpoint"]) == (row["wireguard"], "d1", row["endpoints"][0])
    assert node["stats"]["allowedIps"] == [f"{row['address']}/128"]
    assert set(node) == {
        "alias", "wgHost", "wgEndpoint", "endpoint", "timestamp", "description", "publicKey", "routes", "services",
        "stats",
    }  # fmt: skip
    settings = {"role": "peer", "alias": "web", "keepAliveWg": 9, "advertiseDefaults": True}
    status, made = api.ask("POST", "/api/v1/mesh/create", settings)
    assert (status, set(made)) == (200, {"meshid", "notes"})
    assert [note.split()[0] for note in made["notes"]] == ["role", "keepAliveWg", "advertiseDefaults"]
    assert [node["alias"] for node in api.get(f"/api/v1/mesh/{made['meshid']}")["nodes"].values()] == ["web"]
    token = daemons[0].invite(made["meshid"])
    asked = {"bootstrap": token, "meshid": made["meshid"]}
    assert second.ask("POST", "/api/v1/mesh/join", asked) == (200, {"status": "success"})
    asked = {"bootstrap": "192.0.2.1:4000", "meshid": made["meshid"]}
    status, refused = second.ask("POST", "/api/v1/mesh/join", asked)
    assert status == 400
    assert "token" in refused["error"]
    second.ask("DELETE", f"/api/v2/meshes/{made['meshid']}")
    assert "wireguardPort" in api.ask("POST", "/api/v1/mesh/create", {"port": 4000})[1]["error"]
    assert api.ask("GET", "/api/v1/mesh/nowhere")[0] == 404
    assert api.ask("DELETE", f"/api/v2/meshes/{made['meshid']}")[0] == 200


def _timeless(mesh: dict[str, Any], like: dict[str, Any]) -> dict[str, Any]:
    for host, node in mesh["nodes"].items():
        node["timestamp"] = like["nodes"][host]["timestamp"]
    return mesh


def test_no_token_is_ever_repeated_or_logged(api: Service, daemons: list[Daemon]) -> None:
    token = daemons[0].invite("paris")
    for method, path, content in (
        ("POST", "/api/v2/meshes/join", {"token": token[:-4]}),
        ("POST", "/api/v2/meshes/join", {"tokens": token}),
        ("POST", "/api/v2/meshes/join", {"token": [token]}),
        ("GET", f"/api/v2/meshes/{token[:100]}/members", None),
        ("POST", f"{MESH}/evictions", {"node": token[:100]}),
    ):
        status, answer = api.ask(method, path, content)
        assert 400 <= status < 500
        assert token[10:50] not in json.dumps(answer)
    assert token[10:50] not in (daemons[0].folder / "api.log").read_text()
    assert api.token not in (daemons[0].folder / "api.log").read_text()


def test_a_second_admin_is_made_and_may_invite_until_that_is_taken_back(api: Service, daemons: list[Daemon]) -> None:
    assert [row["name"] for row in api.get(f"{MESH}/admins")["admins"]] == ["d0"]
    assert api.refuses("POST", f"{MESH}/admins", {"node": "d1", "root": "A" * 43 + "="})[1] == "bad-request"
    status, made = api.ask("POST", f"{MESH}/admins", {"node": "d1"})
    assert (status, made["admin"]) == (201, "d1")
    wait_for("it may invite", lambda: _may_invite(daemons[1]), 20)
    assert api.ask("DELETE", f"{MESH}/admins/d1?undo=1h")[1]["removed"] == "d1"
    wait_for("it may not", lambda: not _may_invite(daemons[1]), 20)


def _may_invite(daemon: Daemon) -> bool:
    try:
        return bool(daemon.invite("paris"))
    except LocalError:
        return False


def test_rights_are_granted_and_taken_back(api: Service) -> None:
    status, granted = api.ask("POST", f"{MESH}/grants", {"node": "d2", "exit": True, "role": "client"})
    assert (status, granted["name"], granted["role"], granted["exit"]) == (200, "d2", "client", True)
    assert api.ask("POST", f"{MESH}/revocations", {"node": "d2", "exit": True})[1]["exit"] is False


def test_a_token_is_listed_until_it_is_cancelled(api: Service) -> None:
    before = {row["id"] for row in api.get(f"{MESH}/tokens")["tokens"]}
    api.ask("POST", f"{MESH}/invites", {"uses": 3})
    (token,) = [row for row in api.get(f"{MESH}/tokens")["tokens"] if row["id"] not in before]
    assert (token["uses"], token["used_by"]) == (3, [])
    assert api.ask("DELETE", f"{MESH}/tokens/{token['id']}") == (
        200,
        {"id": token["id"], "used_by": [], "changed": True, "delivered": True},
    )
    assert token["id"] not in {row["id"] for row in api.get(f"{MESH}/tokens")["tokens"]}
    states = {row["id"]: row["state"] for row in api.get(f"{MESH}/tokens?all=true")["tokens"]}
    assert states[token["id"]] == "cancelled"


def test_tags_are_granted_and_revoked(api: Service) -> None:
    assert api.does("POST", f"{MESH}/grants", {"node": "d1", "tags": ["Server", "lab"]})["tags"] == ["lab", "server"]
    tags = lambda: {row["name"]: row["tags"] for row in api.get(f"{MESH}/members")["members"]}  # noqa: E731
    wait_for("the tags are listed", lambda: tags() == {"d0": [], "d1": ["lab", "server"], "d2": []}, 20)
    assert api.does("POST", f"{MESH}/revocations", {"node": "d1", "tags": ["lab"]})["tags"] == ["server"]
    assert api.refuses("POST", f"{MESH}/grants", {"node": "d1", "tags": ["no tag!"]}) == (422, "bad-request")


def test_checking_rules_finds_mistakes_and_effects_and_changes_nothing(api: Service) -> None:
    before = api.get(RULES)["version"]
    wrong = api.does("POST", f"{RULES}/check", {"text": "allow:\n  - {from: d0}\n  - {from: dd1}\n"})
    assert [row["line"] for row in wrong["mistakes"]] == [3]
    assert "did you mean d1?" in wrong["mistakes"][0]["message"]
    right = api.does("POST", f"{RULES}/check", {"text": "allow: [{from: d0}, {from: d1}]"})
    assert not right["mistakes"]
    loss = {"gained": False, "from": "d2", "to": "all", "services": "everything", "from_names": [], "to_names": []}
    assert loss in right["changes"]
    assert api.does("POST", f"{RULES}/check", {"text": "allow: []"})["blocks_everything"]
    diff = api.does("POST", f"{RULES}/diff", {"text": "allow: [{from: d0}, {from: d1}]"})
    assert (diff["changes"], diff["would_break"]) == (right["changes"], [])
    assert {row["name"] for row in diff["not_checked"]} == {row["name"] for row in right["affected"]}
    assert api.get(RULES)["version"] == before


def test_rules_are_applied_shown_and_removed(api: Service, second: Service) -> None:
    version = api.does("PUT", RULES, {"text": RULES_TEXT})["version"]
    wait_for("the other has them", lambda: second.get(RULES)["version"] == version, 20)
    shown = second.get(RULES)
    assert (shown["text"], shown["by"]) == (f"{RULES_TEXT}# version: {version}\n", "d0")
    assert {row["name"] for row in shown["members"]} == {"d0", "d1", "d2"}
    allowed = second.get("/api/v2/allowed?source=d0&destination=d2&port=ssh")
    assert (allowed["allowed"], allowed["line"], allowed["rule"]) == (True, 3, "- {from: admins}")
    assert not second.get("/api/v2/allowed?destination=d0")["allowed"]
    for method, path, body in (
        ("PUT", RULES, {"text": "allow: []"}),
        ("DELETE", RULES, None),
        ("POST", f"{RULES}/confirm", None),
    ):
        assert second.refuses(method, path, body) == (409, "not-an-admin")
    assert api.does("PUT", RULES, {"text": RULES_TEXT})["already"]
    assert api.does("DELETE", RULES)["version"] == version + 1
    wait_for("they are removed", lambda: api.get(RULES)["text"] is None, 20)


def test_a_trial_of_rules_is_undone_or_confirmed(api: Service) -> None:
    on_trial = {"text": "allow: []", "confirm_within": 60}
    api.does("PUT", RULES, {"text": RULES_TEXT})
    assert api.refuses("POST", f"{RULES}/confirm") == (409, "no-trial")
    assert api.does("PUT", RULES, on_trial)["trial_until"]
    assert api.refuses("PUT", RULES, {"text": "allow: [{from: d1}]"}) == (409, "rules-on-trial")
    api.does("POST", f"{RULES}/undo")
    wait_for("the previous rules are back", lambda: RULES_TEXT in api.get(RULES)["text"], 20)
    api.does("PUT", RULES, on_trial)
    assert api.does("POST", f"{RULES}/confirm")["trial_until"] is None
    wait_for("the new rules stay", lambda: "allow: []" in api.get(RULES)["text"], 20)
    api.does("DELETE", RULES)
    wait_for("they are removed", lambda: api.get(RULES)["text"] is None, 20)


def test_evicting_an_owner_cancels_her_tokens(api, daemons):
    token = daemons[0].ask("invite", mesh="paris", owner="ada")["id"]
    status, answer = api.ask("POST", f"{MESH}/owners/ada/evictions", {})
    assert (status, answer["cancelled_tokens"]) == (201, [token])
