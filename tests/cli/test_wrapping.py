"""On a terminal, messages wrap between words, and commands stay ready to paste."""

import random

import click
import pytest

from smeg.cli.wrapping import width_on_terminal, wrap
from tests.cli.commands import STATUS, on_terminal, run
from tests.helpers.canned_daemon import CannedDaemon

WORDS = [
    "a", "member", "post-quantum", "東京都", "fd51:bb2a:d9a9:429e:a442:f7bf:a0db:ac0c", "/etc/smegmesh/node.yaml,",
    "`sudo smeg-cli grant web --prefix 192.168.1.0/24`;", "(`ufw allow 51820/udp && ufw allow 51800/tcp`)",
    click.style("online", fg="green"),
]  # fmt: skip


@pytest.mark.parametrize("seed", range(20))
def test_lines_fit_and_no_word_or_command_is_broken(seed: int) -> None:
    draw = random.Random(seed)
    words, width = draw.choices(WORDS, k=30), draw.randint(20, 100)
    lines = wrap(" ".join(words), width, draw.choice(["", "hint: ", click.style("problem", fg="red") + ": "]))
    assert " ".join(lines.split()).endswith(" ".join(words))
    assert all(lines.count(word) >= words.count(word) for word in words)
    for line in lines.split("\n"):
        assert width_on_terminal(line) <= max(width, *(width_on_terminal(f"problem: {each}") for each in WORDS))
        assert width_on_terminal(line) <= width or line.split(": ")[-1] in WORDS


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("one two three four five six", "hint: one two three\n      four five six"),
        ("there: sudo smeg-cli up 7-amber-fox", "hint: there:\nsudo smeg-cli up 7-amber-fox"),
        ("chmod 600 /etc/smegmesh/token", "hint: chmod 600 /etc/smegmesh/token"),
        ("run:\n\n    ufw allow 51820/udp comment smeg", "hint: run:\n\n    ufw allow 51820/udp comment smeg"),
    ],
)
def test_layout(text: str, expected: str) -> None:
    assert wrap(text, 20, "hint: ") == expected


@pytest.mark.slow
def test_only_a_terminal_gets_wrapped_lines(daemon: CannedDaemon) -> None:
    message, command = "a long note " * 12 + "ends", "`smeg-cli name forward office.lan 192.168.1.1 --site office`"
    daemon.answers["status"] = {
        **STATUS,
        "notes": [{"message": message, "hint": f"on web, you can run {command}"}],
    }
    shown = on_terminal(daemon, "status", NO_COLOR="1")
    assert max(map(len, shown.splitlines())) <= 80
    assert command[1:] in shown
    assert f"note: {message}\n" in run(daemon, "status").stdout
