"""Implements `smeg-cli watch`, which prints the daemon's events as they happen, one per line.

It polls, also across a restart of the daemon. So the daemon tracks no subscribers, and a slow one cannot block it.
"""

import sys
import time

import click
import orjson

from smeg.cli.output import TERMINAL_STATE_NAMES, coloured, print_message, sanitise
from smeg.cli.parameters import MESH
from smeg.cli.program import report, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.polling import interruptible_sleep
from smeg.commands.node import EVENTS, EventRow, EventsRequest
from smeg.edges.system.argument_types import BoundedInt, seconds
from smeg.errors import LocalError

_DAEMON_STOPPED_CODES = ("daemon-not-running", "daemon-stopped", "daemon-stopping", "down")
_COLOURS = {
    "joined": "green", "back": "green", "solved": "green", "mesh-works": "green", "pruned": "red", "evicted": "red",
    "problem": "red", "daemon-down": "yellow", "quarantined": "yellow", "left": "yellow", "leader": "blue",
}  # fmt: skip


@click.command()
@click.argument("mesh", type=MESH, required=False)
@click.option("--last", type=BoundedInt(0, 4096), default=0, show_default=True, metavar="N",
              help="Start with the last N events.")  # fmt: skip
@click.option("--count", type=BoundedInt(1), metavar="N", help="Stop after N events.")
@click.option("--every", type=seconds, default="0.5", show_default=True, metavar="TIME",
              help="How often to poll for new events.")  # fmt: skip
@with_settings
def watch(settings: CliSettings, mesh: str | None, last: int, count: int | None, every: float) -> None:
    """Show events as they happen, until you press Ctrl-C.

    An event is a member that joined, left, was evicted, failed or came back, a new leader, a changed route, or a
    problem. With --json, each event is one line of JSON.
    """
    arguments: EventsRequest = {"mesh": mesh, "last": last}
    shown = 0
    was_stopped = False
    while True:
        try:
            response = settings.ask(EVENTS(arguments))
        except LocalError as error:
            # Wait only for a daemon that has responded before, which is when `since` is set.
            if error.problem.code not in _DAEMON_STOPPED_CODES or "since" not in arguments:
                raise
            if not was_stopped:
                report("away", "smeg-node is not running; waiting for it")
            was_stopped = True
            interruptible_sleep(every)
            continue

        was_stopped = False
        if response["missed"]:
            report("missed", f"{response['missed']} older events are no longer available")
        for event in response["events"]:
            _show(settings, event)
            shown += 1
            if shown == count:
                return
        # `since` is a sequence number. It is valid only for the daemon process that `run` identifies.
        arguments = {"mesh": mesh, "run": response["run"], "since": response["next"]}
        interruptible_sleep(every)


def _show(settings: CliSettings, event: EventRow) -> None:
    match settings.machine_format:
        case "json":
            click.echo(orjson.dumps(event))
        case "yaml":
            settings.write([event])
        case _:
            _show_as_text(event)
    sys.stdout.flush()


def _show_as_text(event: EventRow) -> None:
    timestamp = event["time"]
    at = time.strftime("%H:%M:%S", time.localtime(timestamp)) if isinstance(timestamp, int) else "-"

    kind = event["kind"]
    word = TERMINAL_STATE_NAMES.get(kind, kind) if sys.stdout.isatty() else kind
    label = coloured(sanitise(word.ljust(11)), _COLOURS.get(kind, "cyan"))

    text = "  ".join(str(event.get(name)) for name in ("mesh", "name", "text") if event.get(name))
    print_message(sanitise(text), f"{at}  {label}  ")
