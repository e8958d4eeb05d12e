"""The URL of a webhook stays secret, and an alert fits every service whatever the members are called."""

import json
import re
import traceback

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from smeg.model.alerts.alert import Alert, Change, alert_text
from smeg.model.alerts.formats import alert_body
from smeg.model.alerts.webhook import webhook_url

URL = webhook_url("https://example.org/hook")


@pytest.mark.parametrize(
    ("text", "host", "target", "login"),
    [
        ("https://ntfy.example.org/hush\n", "ntfy.example.org", "/hush", b""),
        ("HTTPS://:hush@Ntfy.example.org:443", "ntfy.example.org", "/", b":hush"),
        ("http://me:hush%2F@[fd00::1]:443/a?to=@hush", "[fd00::1]:443", "/a?to=@hush", b"me:hush/"),
        ("http://zürich.example/hush%20ü", "xn--zrich-kva.example", "/hush%20%C3%BC", b""),
    ],
)
def test_a_url_shows_only_its_host(text, host, target, login):
    url = webhook_url(text)
    assert (str(url), url.target, url.login) == (host, target, login)
    assert "hush" not in repr(url)
    assert webhook_url(url.secret) == url


INVALID_URLS = [
    "", "example.org/hush", "ftp://example.org/hush", "https:///hush", "https://me:hush/x@example.org", "https://[hush]/",
    "https://example.org:0/hush", "https://example.org/hush\r\nX: y", "https://example.org/hush#1", "https://hush..org",
    "https://example.org/" + "hush" * 500,
]  # fmt: skip


@pytest.mark.parametrize("text", INVALID_URLS, ids=lambda text: text[:40])
def test_an_invalid_url_is_refused_and_not_quoted(text):
    with pytest.raises(ValueError, match=r"^(is|has|does|contains) ") as refusal:
        webhook_url(text)
    assert "hush" not in "".join(traceback.format_exception(refusal.value))


def test_a_late_alert_says_when_the_outage_began_and_ended():
    past = [Change("wiki", "", state, "service", began=0, ended=3600) for state in ("offline", "online")]
    assert alert_text(Alert("home", "vps", (Change("nas", "", "offline", began=60), *past))).splitlines() == [
        "nas in home is offline since 1970-01-01 00:01:00 UTC (seen from vps)",
        "the service wiki in home had no healthy provider from 1970-01-01 00:00:00 UTC to 1970-01-01 01:00:00 UTC "
        "(seen from vps)",
    ]


def test_each_change_is_one_line_that_names_the_sender():
    changes = (Change("nas", "id1", "offline"), Change("xn--zrich-kva", "id2", "online"))
    alert = Alert("home", "vps", (*changes, Change("wiki", "10.7.191.4", "offline", "service")))
    assert alert_text(alert).splitlines() == [
        "nas in home is offline (seen from vps)",
        "zürich in home is back online (seen from vps)",
        "the service wiki in home has no healthy provider (seen from vps)",
    ]
    assert json.loads(alert_body(alert, URL, "json"))["events"] == [
        {"name": "nas", "id": "id1", "state": "offline", "kind": "member", "began": None, "ended": None},
        {"name": "xn--zrich-kva", "id": "id2", "state": "online", "kind": "member", "began": None, "ended": None},
        {"name": "wiki", "id": "10.7.191.4", "state": "offline", "kind": "service", "began": None, "ended": None},
    ]


@given(st.text(max_size=63))
@example("@everyone <!channel>")
@example("a\nb [x](https://example.org)")
def test_no_name_becomes_a_mention_a_link_or_a_second_line(name):
    alert = Alert(name, name, (Change(name, "id", "offline"),))
    word = r"[^\s@<>*_`.:/\[\]]+"
    assert re.fullmatch(rf"{word} in {word} is offline \(seen from {word}\)", alert_text(alert))
    assert b"@" not in alert_body(alert, URL, "json")


@pytest.mark.slow_variations
@pytest.mark.parametrize("name", ["a", "a" * 63, "東" * 50])
def test_many_changes_fit_discord_and_ntfy_and_the_rest_is_counted(name):
    alert = Alert(name, name, (Change(name, "id", "offline"),) * 500)
    *lines, last = alert_text(alert).splitlines()
    assert len(alert_text(alert)) <= 2000
    assert len(alert_body(alert, URL, "text")) <= 4095
    assert lines
    assert last == f"and {500 - len(lines)} more"
    assert len(json.loads(alert_body(alert, URL, "json"))["events"]) == 500
