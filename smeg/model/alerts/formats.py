"""Chooses the format of a post, and encodes an alert in it.

A known URL decides, because some services answer 2xx to a body that they then drop. Any other URL gets text, and JSON
if it refuses that. Self-hosted services are known by their paths, which a reverse proxy may prefix.
"""

import re
from collections.abc import Callable
from enum import Enum
from urllib.parse import urlsplit

from msgspec import json

from smeg.model.alerts.alert import Alert, alert_fields, alert_text
from smeg.model.alerts.webhook import Attempt, BodyFormat, WebhookUrl
from smeg.util.replacing import replace

CONTENT_TYPES: dict[BodyFormat, str] = {"text": "text/plain; charset=utf-8", "json": "application/json"}
GOTIFY_PRIORITY = 8
"""Gotify's Android app shows nothing at 0, rings from 4, and also vibrates from 8."""


class Receiver(Enum):
    """The service behind a URL."""

    DISCORD = "Discord"
    GOOGLE_CHAT = "Google Chat"
    GOTIFY = "Gotify"
    HEALTHCHECKS = "healthchecks.io"
    HOME_ASSISTANT = "Home Assistant"
    MATTERMOST = "Mattermost"
    NTFY = "ntfy"
    SLACK = "Slack"
    TEAMS_CONNECTOR = "Teams connector"
    TEAMS_WORKFLOW = "Teams workflow"
    TELEGRAM = "Telegram"
    UPTIME_KUMA = "Uptime Kuma"


_HEARTBEAT_MONITORS = frozenset({Receiver.HEALTHCHECKS, Receiver.UPTIME_KUMA})
_DOMAINS = {
    "api.powerplatform.com": Receiver.TEAMS_WORKFLOW,
    "api.telegram.org": Receiver.TELEGRAM,
    "chat.googleapis.com": Receiver.GOOGLE_CHAT,
    "discord.com": Receiver.DISCORD,
    "discordapp.com": Receiver.DISCORD,
    "hc-ping.com": Receiver.HEALTHCHECKS,
    "hchk.io": Receiver.HEALTHCHECKS,
    "hooks.nabu.casa": Receiver.HOME_ASSISTANT,
    "hooks.slack-gov.com": Receiver.SLACK,
    "hooks.slack.com": Receiver.SLACK,
    "logic.azure.com": Receiver.TEAMS_WORKFLOW,
    "ntfy.sh": Receiver.NTFY,
    "webhook.office.com": Receiver.TEAMS_CONNECTOR,
}
"""Each includes its subdomains."""
_PATH_ENDS = {
    r"/api/push/[^/]+": Receiver.UPTIME_KUMA,
    r"/api/webhook/[^/]+": Receiver.HOME_ASSISTANT,
    r"/bot\d+(:|%3[Aa])[\w-]+/sendMessage": Receiver.TELEGRAM,
    r"/hooks/[a-z0-9]{26}": Receiver.MATTERMOST,
    r"/ping/([0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[\w-]{22}/[\w-]+)(/\w+)?": Receiver.HEALTHCHECKS,
}


def receiver_of(url: WebhookUrl) -> Receiver | None:
    host = url.endpoint.host.removesuffix(".")
    for domain, receiver in _DOMAINS.items():
        if f".{host}".endswith(f".{domain}"):
            return receiver

    parts = urlsplit(url.secret)
    path = parts.path.removesuffix("/")
    for pattern, receiver in _PATH_ENDS.items():
        if re.search(f"{pattern}$", path):
            return receiver
    # Without the token, this could be a topic of ntfy.
    has_token = any(parameter.startswith("token=") for parameter in parts.query.split("&"))
    if path.endswith("/message") and has_token:
        return Receiver.GOTIFY
    return Receiver.NTFY if host.startswith("ntfy.") else None


def heartbeat_monitor(url: WebhookUrl) -> str:
    """The name of the URL's service, if that takes every post for a sign of life, also "nas is offline". Else empty."""
    receiver = receiver_of(url)
    return receiver.value if receiver in _HEARTBEAT_MONITORS else ""


def formats_to_try(url: WebhookUrl, chosen: BodyFormat | None) -> tuple[BodyFormat, ...]:
    """One or two, in order. `chosen` is from `--as`, or was stored."""
    if chosen is not None:
        return (chosen,)
    receiver = receiver_of(url)
    if receiver is None or receiver in _HEARTBEAT_MONITORS:
        return ("text", "json")
    return ("text",) if receiver is Receiver.NTFY else ("json",)


def deliver(url: WebhookUrl, chosen: BodyFormat | None, post: Callable[[BodyFormat], Attempt]) -> Attempt:
    """Post once or twice. After a success, the result has the `accepted_format`."""
    errors: list[str] = []
    for body_format in formats_to_try(url, chosen):
        attempt = post(body_format)
        if attempt.has_succeeded:
            return replace(attempt, accepted_format=body_format)
        errors.append(attempt.error)
        if not attempt.may_need_other_format:
            break
    if errors[0] == errors[-1]:
        return attempt
    return replace(attempt, error=f"as text, {errors[0]}; as JSON, {errors[-1]}")


def alert_body(alert: Alert, url: WebhookUrl, body_format: BodyFormat) -> bytes:
    text = alert_text(alert)
    if body_format == "text":
        return text.encode()
    # Slack, Mattermost, Telegram and Teams connectors read `text`, Discord `content`, and Gotify `message`.
    fields = {"text": text, "content": text, "message": text, **alert_fields(alert)}
    match receiver_of(url):
        case Receiver.GOOGLE_CHAT:
            # It refuses unknown fields.
            return json.encode({"text": text})
        case Receiver.GOTIFY:
            # Not for all: Mattermost's `priority` is an object.
            return json.encode({**fields, "priority": GOTIFY_PRIORITY})
        case Receiver.TEAMS_WORKFLOW:
            return json.encode({**fields, "type": "message", "attachments": [_adaptive_card(text)]})
        case _:
            return json.encode(fields)


def _adaptive_card(text: str) -> dict[str, object]:
    # A block is Markdown, in which a single line break is a space.
    blocks = [{"type": "TextBlock", "text": line, "wrap": True} for line in text.splitlines()]
    card = {
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.2",
        "body": blocks,
    }
    return {"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": None, "content": card}
