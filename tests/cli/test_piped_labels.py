"""Scripts may parse the labels of `show` and `why`, so those in a pipe never change."""

import pytest

from tests.cli.commands import WHY, on_terminal, run
from tests.helpers.canned_daemon import CannedDaemon

pytestmark = pytest.mark.slow

PATH = {"path": "direct", "packet_size": 1380}
DETAILS = {
    "mesh": {"name": "paris", "id": "abc"},
    "address": "fd00::7",
    "ipv4": None,
    "member": None,
    "device": None,
    "given_name": {"name": "wiki.paris.smeg", "forwarded": False, "target": "web", "site": None, "state": "active"},
    "names": ["wiki.paris.smeg"],
    "problem": None,
}


@pytest.mark.parametrize(
    ("command", "in_pipe", "on_screen"),
    [
        ("show wiki", "given name:", "dns record:"),
        ("show wiki", "given names:", "dns records:"),
        ("show wiki", "leads to:", "points to:"),
        ("why web", "largest packet:", "path mtu:"),
    ],
)
def test_only_a_terminal_gets_the_newer_label(daemon: CannedDaemon, command: str, in_pipe: str, on_screen: str) -> None:
    daemon.answers |= {"show": DETAILS, "why": {**WHY, **PATH}}
    piped, shown = run(daemon, *command.split()).stdout, on_terminal(daemon, command)
    assert (in_pipe in piped, on_screen in piped) == (True, False)
    assert (in_pipe in shown, on_screen in shown) == (False, True)
