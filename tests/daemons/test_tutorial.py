"""The commands of the tutorial print what the page shows, on machines like those that the page describes."""

from collections.abc import Iterator
from pathlib import Path

import click
import pytest

from scenarios.real.hosts import World
from tests.daemons.machines import Machines, make_public, serve_names, use_resolver
from tests.daemons.natted import Nat
from tests.daemons.phones import Phone
from tests.helpers.nodes import make_world, wait_for, wait_for_value
from tests.helpers.pasting import printed_as_shown, transcript, with_code
from tests.helpers.qr_codes import BLACK, draw_terminal, scanned

RESOLVER = "203.0.113.53"
COLUMNS = 200
ONLY_LOOKS = ("ping", *(f"sudo smeg-cli {command}" for command in ("members", "show", "status", "device list")))
"""These commands are repeated until they print the expected text, because the test types faster than a reader."""


@pytest.fixture
def world() -> Iterator[World]:
    with make_world() as made:
        made.wireguard()
        yield made


def set_the_scene(world: World) -> tuple[Machines, Phone]:
    """A public server, a desktop and a printer behind a home router, and a phone behind another NAT."""
    machines, phone = Machines(world), Phone(world)
    home = Nat(world, 1, machines["desktop"])
    home.add_host(world.host("printer"))
    make_public(machines["server"], "203.0.113.7")
    make_public(home.router, "198.51.100.23")
    make_public(phone.nat.router, "192.0.2.80")
    provider = world.host("provider")
    make_public(provider, RESOLVER)
    serve_names(provider, RESOLVER)
    for name in ("server", "desktop"):
        use_resolver(machines[name], RESOLVER)
    return machines, phone


def type_and_compare(machines: Machines, name: str, command: str, shown: str) -> str:
    """Run a command, compare its output with the text that the page shows, and return the output."""
    block = f"export COLUMNS={COLUMNS} LINES=100\n{command}"
    if not command.startswith(ONLY_LOOKS):
        output = machines.paste(name, block)
        assert printed_as_shown(click.unstyle(output), shown), f"{name}$ {command}\n{output}"
        return output

    def look() -> str:
        output = click.unstyle(machines.attempt(name, block).stdout)
        return shown if printed_as_shown(output, shown) else output

    wait_for_value(f"{name}$ {command}", look, shown, 20)
    return ""


@pytest.mark.long
def test_each_command_prints_what_the_tutorial_shows(world: World, tmp_path: Path) -> None:
    machines, phone = set_the_scene(world)
    output = ""
    for name, command, shown in transcript("docs/start/tutorial.md"):
        output = type_and_compare(machines, name, with_code(command, output), shown)
        if "device add" in command:
            draw_terminal(output, COLUMNS, BLACK, tmp_path / "screen.pgm")
            phone.up(scanned(tmp_path / "screen.pgm"))
            wait_for("the phone reaches the desktop", lambda: phone.pings("desktop.home.smeg"), 10)
    wait_for("the phone reaches the printer", lambda: phone.pings("printer.home.smeg"), 10)
