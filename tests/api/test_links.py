"""A phone with real `wg-quick` opens the page of its peer with a link of `smeg-cli web`. The tests share the mesh."""

import json
import os
import re
import shlex
import signal

import pytest

from tests.api.pages import browser_on, open_tab
from tests.api.remote_browsers import CLOSED, Home, open_in, request
from tests.helpers.nodes import GENEROUS, wait_for, wait_for_value

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def home(world):
    return Home(world)


def test_a_browser_signs_in_once_with_a_link_and_stays_until_it_is_removed(home, chromium, tmp_path):
    done = home.server.cli("web")
    link = done.stdout.strip()
    assert link.startswith(f"{home.page}#link=")
    assert "peer or spare peer" in done.stderr
    assert "rules" not in done.stderr
    home.wait_for_page()
    with browser_on(home.phone.host, chromium, tmp_path) as browser:
        own, other = (browser.new_context(reduced_motion="reduce") for _ in range(2))
        page = open_in(own, link)
        page.wait_for_selector("#live.good", state="attached")
        assert "link=" not in page.url
        page.close()
        open_in(other, link).get_by_text("this link has been used").wait_for()

        page = open_in(own, home.page)
        page.wait_for_selector("#live.good", state="attached")
        assert page.evaluate("navigator.clipboard === undefined")
        page.evaluate("import('./dialog.js').then((dialog) => dialog.secret('Title', 'Secret', 'amber-fox'))")
        page.get_by_role("button", name="Copy", exact=True).click()
        page.get_by_role("button", name="Copied").wait_for()

        page.keyboard.press("Escape")
        open_tab(page, "Settings")
        page.get_by_role("button", name="Leave a mesh…").wait_for()
        assert page.get_by_role("button", name=re.compile("(Create|Join) a mesh")).count() == 0
        open_tab(page, "Machines")

        assert home.device["address"] in home.server.cli("web", "list").stdout
        assert "signed out: phone" in home.server.cli("web", "remove", "phone").stderr
        page.get_by_text("sign-in has ended").wait_for()
        page.get_by_role("textbox", name="Token").press("Control+v")
        assert page.get_by_role("textbox", name="Token").input_value() == "amber-fox"

        page.goto(home.link())
        page.wait_for_selector("dialog[open]", state="detached")
        page.wait_for_selector("#live.good", state="attached")
        assert len(home.as_owner("GET", "/web")["sign_ins"]) == 1

        with page.expect_event("load"):
            page.goto(f"{home.page}#token={home.api_token}")
        open_tab(page, "Settings")
        page.get_by_role("button", name="Sign out").click()
        page.get_by_role("textbox", name="Token").wait_for()
        assert home.as_owner("GET", "/web")["sign_ins"] == []


def test_a_token_works_only_from_its_address_and_without_a_proxy(home):
    token, server = home.sign_in(), home.server.host
    assert home.status(token) == home.status(home.api_token) == 200
    assert home.status("") == home.status(token, options=["-H", "X-Forwarded-For: fd00::1"]) == 401
    forwarded = ["-H", f"X-Forwarded-For: {home.device['address']}"]
    for url in (home.page, "http://localhost:51880/"):
        assert request(server, f"{url}api/v2/meshes", token)[0] == 401
        assert request(server, f"{url}api/v2/meshes", token, options=forwarded)[0] == 401
    assert home.status(token, options=["-H", "Host: server.home.smeg:51880"]) == 403
    body = {"secret": home.link().partition("#link=")[2]}
    assert "not-from-mesh" in request(server, "http://localhost:51880/api/v2/sign-in", method="POST", body=body)[1]


def test_the_page_is_closed_to_other_interfaces_even_without_a_firewall(home, world):
    home.link()
    neighbour, address, page = world.host("neighbour"), home.server.address("home"), home.page
    neighbour.run(["ip", "route", "add", address, "via", str(home.server.host.address(6))])
    # A running daemon would load its tables again.
    home.server.daemon.stall()
    try:
        home.server.host.run(["nft", "flush", "ruleset"])
        neighbour.run(["ping", "-c1", f"-w{GENEROUS:.0f}", address], timeout=2 * GENEROUS)
        assert request(neighbour, page)[0] == CLOSED
    finally:
        home.server.daemon.resume()


def test_a_sign_in_can_end_itself_but_not_make_itself_last(home):
    token = home.sign_in()
    refused = "POST /meshes/home/web-links", "POST /meshes/home/admins", "GET /web", "DELETE /web/sign-ins/a"
    refused += "PUT /meshes/home/notify", "DELETE /meshes/home/notify"
    assert {operation: home.status(token, *operation.split()) for operation in refused} == dict.fromkeys(refused, 403)
    assert home.status(token, "POST", "/meshes/home/web%2dlinks%0a") in (403, 405)
    assert home.status(home.api_token, "DELETE", "/web/sign-ins/no%2Fbody") == 404
    assert home.status(token, "POST", "/sign-in", body={"secret": token}) == 403
    curl = home.stream(token)
    assert home.status(token, "DELETE", "/sign-in") == 200
    assert home.status(token) == 401
    wait_for("the stream ends", lambda: not curl.running, 10)


def test_a_sign_in_cannot_create_or_join_a_mesh_by_any_route(home):
    token, invitation = home.sign_in(), home.server.call("invite", mesh="home")["token"]
    for path, body in (
        ("v2/meshes", {"name": "other"}),
        ("v2/meshes/join", {"token": invitation}),
        ("v1/mesh/create", {}),
        ("v1/mesh/join", {"bootstrap": invitation, "meshid": "home"}),
    ):
        for spelling in (path, f"{path}%0a", path.replace("/mesh", "%2f%6desh")):
            status, text = request(home.phone.host, f"{home.page}api/{spelling}", token, "POST", body)
            assert (status, json.loads(text)["error"]["code"]) == (403, "needs-api-token"), spelling
    assert home.status(token, "POST", "/meshes/home/invites", body={}) == 201
    assert home.status(home.api_token, "POST", "/meshes", body={}) == 422


def test_a_request_that_has_waited_with_its_body_does_not_outlast_its_sign_in(home):
    token, log, body = home.sign_in(), home.phone.host.folder / "waiting.log", home.phone.host.folder / "body"
    os.mkfifo(body)
    curl = ["curl", "-gsv", "--noproxy", "*", "-T-", "-H", f"Authorization: Bearer {token}"]
    curl += ["-H", "Content-Type: application/json", f"{home.page}api/v2/name"]
    with body.open("r+b", buffering=0) as pipe:
        process = home.phone.host.start(["sh", "-c", f"exec {shlex.join(curl)} <{body.name}"], log=log)
        wait_for("the guard asks for the body", lambda: "100 Continue" in log.read_text(), 10)
        home.as_owner("DELETE", "/web/sign-ins/phone")
        pipe.write(b'{"name": "taken"}')
    process.wait(GENEROUS)
    assert "401 Unauthorized" in log.read_text()


def test_the_link_names_those_for_whom_the_rules_close_the_port(home):
    for ports, closed in (("22", ["phone"]), ("51880", [])):
        text = f"allow: [{{from: phone, to: server, ports: [{ports}]}}]"
        home.server.call("rules-apply", mesh="home", text=text, replace=True)
        wait_for_value("the rules", lambda: home.as_owner("POST", "/meshes/home/web-links")["closed_for"], closed, 10)
    home.server.call("rules-remove", mesh="home")


def test_a_token_waits_for_the_daemon_and_survives_a_start_without_the_address(home):
    token = home.sign_in()
    url, curl = f"{home.page}api/v2/configuration", home.stream(token)
    home.server.stop(signal.SIGTERM)
    wait_for("the stream ends", lambda: not curl.running, 10)
    assert request(home.phone.host, url, token)[0] == 503
    home.server.start()
    home.server.stop()
    home.api.terminate()
    home.api.wait(GENEROUS)
    home.start_api()
    home.server.start()
    home.phone.up(home.device["configuration"])
    wait_for_value("the token works", lambda: request(home.phone.host, url, token, seconds=3)[0], 200, 30)


def test_a_token_ends_when_its_device_is_disabled_and_does_not_come_back(home):
    token = home.sign_in()
    home.server.cli_in_process("device", "disable", "phone")
    wait_for_value("the sign-ins", lambda: home.as_owner("GET", "/web")["sign_ins"], [], 10)
    home.server.cli_in_process("device", "enable", "phone")
    home.phone.up(home.device["configuration"])
    home.wait_for_page()
    assert home.status(token) == 401


def test_listening_at_an_ipv4_address_of_the_mesh_or_outside_any_mesh_gets_a_warning(home):
    host = home.server.host
    for address, words in ((home.server.ipv4_of("home", "server"), "can take"), (host.address(6), "no mesh")):
        log = host.folder / f"{words}.log"
        api = host.start(["smeg-api", "--listen", str(address), "--port", "0", "--token-file", "other"], log=log)
        wait_for("smeg-api serves", lambda log=log: "serving: " in log.read_text(), 30)
        api.kill9()
        assert words in log.read_text()


def test_the_service_follows_a_new_key_until_it_is_switched_off(home):
    host, former = home.server.host, home.page
    home.sign_in()
    home.server.cli_in_process("device", "remove", "phone")
    wait_for_value("the sign-ins", lambda: home.as_owner("GET", "/web")["sign_ins"], [], 10)
    home.server.call("rotate-key", mesh="home")
    wait_for("the address changes", lambda: home.page != former, 30)
    wait_for_value("the pages", lambda: set(home.as_owner("GET", "/web")["pages"]), {former, home.page}, 30)
    body = {"secret": home.as_owner("POST", "/meshes/home/web-links")["link"].partition("#link=")[2]}
    assert request(host, f"{home.page}api/v2/sign-in", method="POST", body=body)[0] == 201
    assert "signed out: server" in home.server.cli("web", "off").stderr
    assert request(host, home.page)[0] == request(host, former)[0] == CLOSED
    assert home.as_owner("GET", "/web") == {"pages": [], "sign_ins": []}
