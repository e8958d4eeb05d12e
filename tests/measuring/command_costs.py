"""Measures the CPU time of a company's daemon after its start, and that of `smeg-cli` and the daemon together for the
commands that only read. The versions take turns, so other load hits them alike."""

import json
import time
from collections.abc import Iterator
from contextlib import ExitStack
from ipaddress import ip_address
from itertools import batched
from pathlib import Path
from statistics import median

from scenarios.real.hosts import World
from smeg.acl.log_table import FIRST_ROWS, log_table_for
from tests.measuring.admin_commands import Admin
from tests.measuring.checkouts import compared
from tests.released.programs import SOURCES

START_SECONDS = 100
LOG_SOURCES = 250
"""Each has `FIRST_ROWS` rows, which makes 16,000."""
ROUNDS = 3
SHORT_ROUNDS = 7
_COMPLETING = ("env", "_SMEG_CLI_COMPLETE=bash_complete", "COMP_CWORD=2", "COMP_WORDS=smeg-cli ping m1", "smeg-cli")
_SHORT_COMMANDS = ("status", "why m0", "why m0 m1", "shares", "rules show")


def measure_start(machines: int, checkout: Path | None = None) -> Iterator[tuple[str, str]]:
    with ExitStack() as worlds:
        admins = _admins(worlds, machines, checkout)
        seconds = []
        for admin in admins:
            time.sleep(max(0, admin.started + START_SECONDS - time.monotonic()))
            seconds.append(admin.cpu_seconds())
        yield f"CPU time of the first {START_SECONDS} s", _shown(seconds, checkout)
        for admin in admins:
            admin.prepare()
        for line in ("members", "status --all"):
            yield f"`{line}`", _in_turns(admins, checkout, "smeg-cli", *line.split())
        yield "completing a name", _in_turns(admins, checkout, *_COMPLETING)


def measure_reading(machines: int, checkout: Path | None = None) -> Iterator[tuple[str, str]]:
    with ExitStack() as worlds:
        admins = _admins(worlds, machines, checkout)
        for admin in admins:
            admin.prepare()
            admin.run("smeg-cli", "rules", "apply", "rules.yaml", "--yes")
        yield from _beside_status(admins, checkout)
        rows = min(map(fill_log, admins))
        yield f"`connections` with {rows:,} rows", _in_turns(admins, checkout, "smeg-cli", "connections")


def _beside_status(admins: list[Admin], checkout: Path | None) -> Iterator[tuple[str, str]]:
    """Each round has all commands, because other load changes their times by more than they differ."""
    commands = {f"`{line}`": ("smeg-cli", *line.split()) for line in _SHORT_COMMANDS}
    commands["completing a name"] = _COMPLETING
    rounds = []
    for _ in range(SHORT_ROUNDS):
        rounds.append({name: [admin.cost_with_client(*argv) for admin in admins] for name, argv in commands.items()})

    for name in commands:
        seconds = [median(costs) for costs in zip(*(each[name] for each in rounds), strict=True)]
        factor = median(each[name][0] / each["`status`"][0] for each in rounds)
        yield name, f"{factor:.2f} times `status`: {_shown(seconds, checkout)}"


def fill_log(admin: Admin) -> int:
    """Every second connection has passed. Returns the number of rows that `connections` lists."""
    members = json.loads(admin.run("smeg-cli", "--json", "members").stdout)["members"]
    own = next(row["address"] for row in members if row["self"])
    sources = [row["address"] for row in members if not row["self"]][:LOG_SOURCES]
    rows = [f"{source} . {own} . 6 . {1000 + port}" for source in sources for port in range(FIRST_ROWS)]
    table = log_table_for(ip_address(own))
    for name, elements in (("tried6", rows), ("passed6", rows[::2])):
        for part in batched(elements, 1000, strict=False):  # A user namespace has a small netlink buffer.
            script = f"add element inet {table} {name} {{ {', '.join(part)} }}\n"
            admin.run("nft", "-f", "-", input=script).check_returncode()
    return len(json.loads(admin.run("smeg-cli", "--json", "connections").stdout)["connections"])


def _admins(worlds: ExitStack, machines: int, checkout: Path | None) -> list[Admin]:
    checkouts = [SOURCES] if checkout is None else [SOURCES, checkout]
    return [Admin(worlds.enter_context(World()), each, machines, scale=1) for each in checkouts]


def _in_turns(admins: list[Admin], checkout: Path | None, *argv: str) -> str:
    rounds = [[admin.cost_with_client(*argv) for admin in admins] for _ in range(ROUNDS)]
    return _shown([median(each) for each in zip(*rounds, strict=True)], checkout)


def _shown(seconds: list[float], checkout: Path | None) -> str:
    if checkout is None:
        return f"{seconds[0]:.3f} s"
    today, other = seconds
    return compared(today, other, "{:.3f} s", checkout.absolute().name)
