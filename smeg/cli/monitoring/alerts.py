"""Implements `smeg-cli notify`, which makes this node post to a webhook when a member goes offline.

The webhook's URL is a password. It is never printed. The daemon checks it, and sends the test message.
"""

import re
import sys
from collections.abc import Iterable
from typing import Any

import click

from smeg.cli.output import show_fields
from smeg.cli.parameters import MESH, NODE, Duration, mesh_argument, one_of
from smeg.cli.program import UNHEALTHY, report, report_error, shared_options, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.alert_notes import kill_switch_note
from smeg.client.redaction import problem_fields
from smeg.commands.alerts import (
    NOTIFY_ADD,
    NOTIFY_LIST,
    NOTIFY_OFF,
    TEST_FAILED,
    AddWebhookRequest,
    BodyFormat,
    WatchedMember,
    WatchedService,
    WebhookList,
    WebhookRow,
)
from smeg.commands.argument_limits import LONGEST_ALERT_DELAY, SHORTEST_ALERT_DELAY
from smeg.errors import LocalError, SmegError
from smeg.model.alerts.formats import receiver_of
from smeg.model.alerts.webhook import webhook_url
from smeg.util.notation import abridged, short_duration
from smeg.util.text_decoding import decode

_MAX_INPUT_BYTES = 64 * 1024
_MAX_NAMED = 20
_AFTER_SCHEME = re.compile(r"://[\w:\[][^\s']*")
_QUOTED_HOST_AND_PATH = re.compile(r"('[\w-]+\.[\w.:-]+)/[^\s']*")


class _UrlHidingGroup(click.Group):
    """Cuts URLs out of errors. An error quotes a misplaced word, such as the URL in `notify off URL`."""

    def invoke(self, ctx: click.Context) -> Any:
        try:
            return super().invoke(ctx)
        except click.UsageError as error:
            raise click.UsageError(_without_url(error.format_message()), error.ctx) from None
        except SmegError as error:
            problem = error.problem
            raise LocalError(problem.code, _without_url(problem.message), problem.hint) from None


def _without_url(text: str) -> str:
    without_full_urls = _AFTER_SCHEME.sub("://…", text)
    return _QUOTED_HOST_AND_PATH.sub(r"\1/…", without_full_urls)


@click.group(cls=_UrlHidingGroup)
@shared_options
def notify() -> None:
    """Get an alert when a machine goes offline, and when it is back.

    This machine posts the alerts to a webhook, such as one of ntfy or Slack. So use a machine that is always on.
    It also reports a service from `name add --served-by` that has no healthy provider.
    """


@notify.command()
@mesh_argument
@click.argument("url")
@click.option("--watch", multiple=True, type=NODE, metavar="NAME",
              help="Watch only this member, or tag:TAG. Repeatable. Default: all permanent members.")  # fmt: skip
@click.option("--ignore", multiple=True, type=NODE, metavar="NAME",
              help="Do not watch this member, or tag:TAG. Repeatable.")  # fmt: skip
@click.option("--after", type=Duration(LONGEST_ALERT_DELAY), metavar="TIME",
              help="How long a member must be offline, at least 10s. Default: 3m.")  # fmt: skip
@click.option("--as", "body_format", type=one_of(("text", "json")),
              help="The format. Default: what a known URL needs, else text, or json if that is refused.")  # fmt: skip
@click.option("--direct", is_flag=True,
              help="Let alerts bypass the kill switch, to report a failed exit node. Default: they wait.")  # fmt: skip
@with_settings
def add(
    settings: CliSettings,
    mesh: str,
    url: str,
    watch: tuple[str, ...],
    ignore: tuple[str, ...],
    after: int | None,
    body_format: BodyFormat | None,
    direct: bool,
) -> int:
    """Send a test message to the webhook at URL, and then alerts.

    This replaces the mesh's previous webhook on this machine, with all its options. The URL is a password: give - to
    read it from standard input, which keeps it out of the shell's history and the process list.

    The exit status is 3 if the test message fails. Nothing changes then.
    """
    if after is not None and after < SHORTEST_ALERT_DELAY:
        raise click.UsageError(f"--after must be at least {short_duration(SHORTEST_ALERT_DELAY)}")
    request: AddWebhookRequest = {
        "mesh": mesh,
        "url": _read_url() if url == "-" else url,
        "watch": list(watch),
        "ignore": list(ignore),
        "after": after,
        "format": body_format,
        "direct": direct,
    }
    try:
        result = settings.ask(NOTIFY_ADD(request))
    except SmegError as error:
        if error.problem.code != TEST_FAILED:
            raise
        if settings.machine_format is not None:
            settings.write({"error": problem_fields(error.problem)})
        report_error(error.problem)
        return UNHEALTHY
    settings.show(result, lambda _: _show_added(result["webhook"], request))
    return 0


def _read_url() -> str:
    if sys.stdin.isatty():
        typed: str = click.prompt("URL of the webhook", hide_input=True, err=True)
        return typed.strip()
    data = sys.stdin.buffer.read(_MAX_INPUT_BYTES + 1)
    words = decode(data).split()
    if len(words) != 1 or len(data) > _MAX_INPUT_BYTES:
        raise click.UsageError("standard input must contain one URL, and nothing else")
    return words[0]


def _show_added(webhook: WebhookRow, request: AddWebhookRequest) -> None:
    sender = webhook["sender"]["name"]
    report("done", f"{webhook['host']} has accepted a test message")
    _show_webhook(webhook)
    report("note", kill_switch_note(webhook))
    is_guess = not request["format"] and receiver_of(webhook_url(request["url"])) is None
    if is_guess and webhook["format"] == "text":
        report("hint", "some webhooks accept text and drop it: if no message shows up, repeat this with `--as json`")
    if not webhook["watched"]:
        report("warning", "no member is watched at the moment")
    elif not webhook["watch"]:
        report("hint", "to ignore a laptop, repeat this command with `--ignore NAME`")
    command = f"smeg-cli notify add URL --watch {sender}"
    report("hint", f"{sender} cannot report its own outage, so run this on a second machine: `{command}`")


@notify.command("list")
@click.argument("mesh", type=MESH, required=False)
@with_settings
def list_webhooks(settings: CliSettings, mesh: str | None) -> None:
    """Show this machine's webhooks, who is watched, and the last error."""
    settings.show(settings.ask(NOTIFY_LIST({"mesh": mesh})), _show_webhooks)


def _show_webhooks(result: WebhookList) -> None:
    if not result["webhooks"]:
        report("note", "this machine sends no alerts; `smeg-cli notify add URL` turns them on")
    for index, webhook in enumerate(result["webhooks"]):
        if index > 0:
            click.echo()
        _show_webhook(webhook)


def _show_webhook(webhook: WebhookRow) -> None:
    watched: list[WatchedMember | WatchedService] = [*webhook["watched"], *webhook["services"]]
    origin = ", from the configuration" if webhook["configured"] else ""
    fields = {
        "mesh": webhook["mesh"]["name"],
        "webhook": f"{webhook['host']} ({webhook['format']}{origin})",
        "after": f"{short_duration(webhook['after'])} offline",
        "kill switch": "bypassed" if webhook["direct"] else "",
        "only": ", ".join(webhook["watch"]),
        "ignored": ", ".join(webhook["ignore"]),
        "watched": _names(webhook["watched"]) or "nobody",
        "services": _names(webhook["services"]),
        "reported offline": _names(each for each in watched if each["reported"]),
        "not reported yet": _names(each for each in watched if each["offline"] and not each["reported"]),
        "last error": webhook["error"],
    }
    show_fields((label, value) for label, value in fields.items() if value)


def _names(members: Iterable[WatchedMember | WatchedService]) -> str:
    return abridged([member["name"] for member in members], _MAX_NAMED)


@notify.command()
@mesh_argument
@with_settings
def off(settings: CliSettings, mesh: str) -> None:
    """Stop this machine's alerts, and forget the webhook."""
    show_done(settings, settings.ask(NOTIFY_OFF({"mesh": mesh})), f"this machine sends no alerts for {mesh}")
