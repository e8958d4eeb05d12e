"""`smeg-cli notify` and its REST operations say who is watched, and never repeat the webhook's URL."""

import json

import pytest

from smeg.commands.alerts import TEST_FAILED
from smeg.errors import Problem
from tests.api.api_service import api_service
from tests.api.canned_meshes import WEBHOOK
from tests.cli.commands import run

URL = "https://ada:s3cret@ntfy.example.org/s3cret"


@pytest.fixture(autouse=True)
def one_mesh(daemon):
    daemon.answers["list-meshes"] = {"meshes": [WEBHOOK["mesh"]]}
    daemon.answers["notify-add"] = {"changed": True, "webhook": WEBHOOK}


def test_add_sends_its_options_and_says_what_to_do_next(daemon):
    done = run(
        daemon, "notify", "add", URL, "--watch", "tag:server", "--ignore", "tv", "--after", "10m", "--as", "JSON"
    )
    options = {"watch": ["tag:server"], "ignore": ["tv"], "after": 600, "format": "json", "direct": False}
    assert daemon.last() == {"mesh": "home", "url": URL, **options}
    assert done.exit_code == 0
    assert "laptop, nas, pi" in done.stdout
    assert "`--ignore NAME`" in done.stderr
    assert "smeg-cli notify add URL --watch vps`" in done.stderr


@pytest.mark.parametrize(("option", "said"), [((), "with --direct"), (("--direct",), "bypass the kill switch")])
def test_add_says_what_the_kill_switch_does_to_alerts(daemon, option, said):
    daemon.answers["notify-add"] = lambda asked: {"changed": True, "webhook": {**WEBHOOK, "direct": asked["direct"]}}
    assert said in run(daemon, "notify", "add", URL, *option).stderr


def test_add_names_the_other_format_only_if_text_was_a_guess(daemon):
    daemon.answers["notify-add"] = {"changed": True, "webhook": {**WEBHOOK, "format": "text"}}
    unknown = "https://example.org/hook"
    assert "`--as json`" in run(daemon, "notify", "add", unknown).stderr
    assert "--as" not in run(daemon, "notify", "add", unknown, "--as", "text").stderr
    assert "--as" not in run(daemon, "notify", "add", URL).stderr


def test_add_warns_if_it_watches_nobody(daemon):
    daemon.answers["notify-add"] = {"changed": True, "webhook": {**WEBHOOK, "watched": []}}
    assert "warning: no member is watched" in run(daemon, "notify", "add", URL).stderr


def test_a_delay_that_is_too_short_is_refused(daemon):
    done = run(daemon, "notify", "add", "home", URL, "--after", "9s")
    assert (done.exit_code, daemon.asked) == (2, [])
    assert "at least 10s" in done.stderr


def test_a_dash_reads_the_url_from_standard_input(daemon):
    assert run(daemon, "notify", "add", "-", stdin=f"\ufeff{URL}\r\n").exit_code == 0
    assert daemon.last()["url"] == URL


@pytest.mark.parametrize("text", ["", f"{URL}\n{URL}\n", URL * 10_000], ids=["empty", "two", "huge"])
def test_standard_input_without_exactly_one_url_is_refused(daemon, text):
    done = run(daemon, "notify", "add", "home", "-", stdin=text)
    assert (done.exit_code, daemon.asked) == (2, [])
    assert "s3cret" not in done.output


@pytest.mark.parametrize(("code", "status"), [(TEST_FAILED, 3), ("bad-argument", 1)])
def test_only_a_failed_test_message_exits_with_3(daemon, code, status):
    daemon.answers["notify-add"] = Problem(code, "it has failed", "try again")
    done = run(daemon, "--json", "notify", "add", URL)
    assert (done.exit_code, json.loads(done.stdout)["error"]["code"]) == (status, code)
    assert "error: it has failed" in done.stderr


@pytest.mark.parametrize("line", ["URL", "off URL", "add URL home", "add home x URL", "add x --as URL", "list URL"])
def test_an_error_does_not_repeat_a_misplaced_url(daemon, line):
    for command in ("notify-add", "notify-list", "notify-off"):
        daemon.answers[command] = lambda said: Problem("unknown-mesh", f"there is no mesh {said['mesh']!r}")
    done = run(daemon, "--json", "notify", *line.replace("URL", URL).split())
    assert "https://…" in done.stderr
    assert "s3cret" not in done.output


def test_list_names_the_watched_services(daemon):
    services = [{"name": "wiki", "offline": True, "reported": True}]
    daemon.answers["notify-list"] = {"webhooks": [{**WEBHOOK, "services": services}]}
    lines = [" ".join(line.split()) for line in run(daemon, "notify", "list").stdout.splitlines()]
    assert {"services: wiki", "reported offline: nas, wiki"} <= set(lines)


def test_an_error_does_not_repeat_a_misplaced_url_without_a_scheme(daemon):
    daemon.answers["notify-add"] = lambda said: Problem("unknown-mesh", f"there is no mesh {said['mesh']!r}")
    done = run(daemon, "notify", "add", "ntfy.example.org/s3cret", "home")
    assert "ntfy.example.org/…" in done.stderr
    assert "s3cret" not in done.output


def test_list_tells_reported_outages_from_the_others(daemon):
    daemon.answers["notify-list"] = {"webhooks": [{**WEBHOOK, "error": "HTTP status 503"}]}
    lines = [" ".join(line.split()) for line in run(daemon, "notify", "list").stdout.splitlines()]
    assert lines[-3:] == ["reported offline: nas", "not reported yet: pi", "last error: HTTP status 503"]


@pytest.mark.slow_variations
@pytest.mark.parametrize("body", [{"url": [URL]}, {"url": {"a": URL}}, {"url": URL, "after": 1}, {"uri": URL}, URL])
def test_the_api_does_not_repeat_the_url_of_an_invalid_request(daemon, body):
    with api_service(daemon.path) as api:
        status, answer = api.ask("PUT", "/api/v2/meshes/home/notify", body)
    assert status == 422
    assert "ada:" not in str(answer)
