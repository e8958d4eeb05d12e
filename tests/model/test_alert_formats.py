"""A known URL decides the format of a post. Any other gets text, and JSON after a refusal."""

import json

import pytest

from smeg.model.alerts.alert import Alert, Change, alert_text
from smeg.model.alerts.formats import alert_body, deliver, formats_to_try, heartbeat_monitor
from smeg.model.alerts.webhook import Attempt, webhook_url

ALERT = Alert("home", "vps", (Change("nas", "id1", "offline"), Change("pi", "id2", "online")))
TEXT = alert_text(ALERT)
UUID = "5bf66975-d4c7-4bf5-bcc8-b8d8a82ea278"
GOOGLE_CHAT = "chat.googleapis.com/v1/spaces/A/messages?key=k&token=t"
GOTIFY = "[fd00::1]:8080/gotify/message?token=t"
MATTERMOST = f"example.org/hooks/{'a1' * 13}"
WORKFLOWS = [
    "prod-1.westus.logic.azure.com:443/workflows/1/triggers/manual/paths/invoke?sig=s",
    "default1.2.environment.api.powerplatform.com/powerautomate/automations/direct/workflows/1?sig=s",
]
NEED_JSON = [
    GOOGLE_CHAT, GOTIFY, MATTERMOST, *WORKFLOWS, "Hooks.Slack.com./services/T/B/x", "ptb.discord.com/api/webhooks/1/x",
    "api.telegram.org/bot1:x/sendMessage?chat_id=1", "10.0.0.1:8081/bot1:x-y/sendMessage?chat_id=1",
    "firm.webhook.office.com/webhookb2/x", "10.0.0.1:8123/api/webhook/alerts/", "hooks.nabu.casa/x",
]  # fmt: skip
UNKNOWN = [
    "example.org/message", "example.org/hooks/deploy", "notdiscord.com/x", "discord.com.example.org/x",
    "discord.com@example.org/x", "example.org/x?next=/api/webhook/x", "example.org/ping/me",
]  # fmt: skip


def https(rest):
    return webhook_url(f"https://{rest}")


def fields(rest):
    return json.loads(alert_body(ALERT, https(rest), "json"))


@pytest.mark.parametrize(
    ("urls", "formats"),
    [(NEED_JSON, ("json",)), (["ntfy.sh/x", "ntfy.example.org/message"], ("text",)), (UNKNOWN, ("text", "json"))],
)
def test_the_url_decides_unless_a_format_is_chosen(urls, formats):
    for url in map(https, urls):
        assert formats_to_try(url, None) == formats, url.secret
        assert [formats_to_try(url, chosen) for chosen in ("text", "json")] == [("text",), ("json",)]
        assert not heartbeat_monitor(url)


@pytest.mark.parametrize(
    ("url", "name"),
    [
        ("10.0.0.1:3001/api/push/x?status=up&msg=OK&ping=", "Uptime Kuma"),
        (f"hc-ping.com/{UUID}", "healthchecks.io"),
        (f"example.org/ping/{UUID}/fail", "healthchecks.io"),
        (f"example.org/ping/{'k' * 22}/backup", "healthchecks.io"),
    ],
)
def test_heartbeat_monitors_are_recognised(url, name):
    assert heartbeat_monitor(https(url)) == name


@pytest.mark.parametrize(
    ("statuses", "accepted", "error"),
    [
        ([200], "text", ""),
        ([415, 204], "json", ""),
        ([429], None, "429"),
        ([500], None, "500"),
        ([0], None, "0"),
        ([404, 404], None, "404"),
        ([400, 403], None, "as text, 400; as JSON, 403"),
    ],
)
def test_json_follows_only_a_refusal_of_text(statuses, accepted, error):
    posted = []

    def post(body_format):
        status = statuses[len(posted)]
        posted.append(body_format)
        return Attempt("" if status // 100 == 2 else str(status), status)

    attempt = deliver(https("example.org/x"), None, post)
    assert posted == ["text", "json"][: len(statuses)]
    assert (attempt.accepted_format, attempt.error, attempt.status) == (accepted, error, statuses[-1])


def test_google_chat_gets_no_field_that_it_does_not_know():
    assert fields(GOOGLE_CHAT) == {"text": TEXT}


def test_only_gotify_gets_a_priority():
    assert fields(GOTIFY) == {**fields(MATTERMOST), "priority": 8}
    assert "priority" not in fields(MATTERMOST)


@pytest.mark.parametrize("url", WORKFLOWS)
def test_a_teams_workflow_gets_a_card_with_every_line(url):
    message = fields(url)
    (attachment,) = message["attachments"]
    assert (message["type"], attachment["contentType"]) == ("message", "application/vnd.microsoft.card.adaptive")
    assert [block["text"] for block in attachment["content"]["body"]] == TEXT.splitlines()
    assert message.items() >= fields(MATTERMOST).items()
