"""Collects the text of a bug report. A section that cannot be collected is replaced by its error."""

import json
import platform
import re
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path

from smeg import __version__
from smeg.client.configuring import load_config
from smeg.client.doctor.run import run_checks
from smeg.commands.declaration import Ask
from smeg.commands.members import MEMBERS
from smeg.commands.node import EVENTS, STATUS
from smeg.config.keys import KEYS
from smeg.edges.system.commands import run
from smeg.errors import SmegError

LAST_LINES = 300
"""How many events and lines of the log are included."""
_COMMANDS = (
    "nft --version", "ip -details address", "ip -4 rule", "ip -6 rule", "ip -4 route show table all",
    "ip -6 route show table all", "nft --terse list ruleset",
)  # fmt: skip
_MAX_OUTPUT_LINES = 5000
_HOOKS = ("pre_up", "post_up", "pre_down", "post_down")
_SECRET = re.compile(r"smeg\d+\.[\w-]{16,}|[A-Za-z0-9+/]{43}=")
"""A token or a WireGuard key. Public and private keys look alike, so both are redacted."""
_HOOK_LINE = re.compile(r"\b((?:pre|post)(?:Up|Down))\b.*")
"""A line that mentions a hook. It is redacted, because the hook's command and output may contain passwords."""


def bug_report(ask: Ask, config_file: Path | None, log_command: Sequence[str]) -> str:
    """The report, with secrets redacted. `log_command` prints the last lines of the daemon's log."""
    sections = [
        ("versions", f"smeg-cli {__version__}, Python {platform.python_version()}, {platform.platform()}"),
        ("configuration", _as_json(partial(_configuration, config_file))),
        *_daemon_sections(ask),
        ("doctor", _as_json(partial(run_checks, ask, config_file))),
        *((command, _output(command.split())) for command in _COMMANDS),
        ("log", _output(log_command)),
    ]
    text = "".join(f"===== {title}\n{body.rstrip()}\n\n" for title, body in sections)
    return _SECRET.sub("(left out)", _HOOK_LINE.sub(r"\1 (left out)", text))


def _configuration(file: Path | None) -> dict[str, object]:
    """The values from the file and the environment. The file's comments are left out: they may contain secrets."""
    config = load_config(file)
    values = {key.name: getattr(config, key.field) for key in KEYS if key.field not in _HOOKS}
    meshes = {
        mesh: {field: value for field, value in overrides.items() if field not in _HOOKS}
        for mesh, overrides in config.meshes.items()
    }
    return {**values, "meshes": meshes}


def _daemon_sections(ask: Ask) -> Iterator[tuple[str, str]]:
    try:
        status = ask(STATUS({}))
    except SmegError as error:
        yield "status", f"not collected: {error}"
        return
    yield "status", _as_json(lambda: status)
    for mesh in status["meshes"]:
        yield f"members and paths in {mesh['name']}", _as_json(partial(ask, MEMBERS({"mesh": mesh["id"]})))
    yield "events", _as_json(partial(ask, EVENTS({"last": LAST_LINES})))


def _as_json(collect: Callable[[], object]) -> str:
    try:
        return json.dumps(collect(), indent=1, default=str)
    except SmegError as error:
        return f"not collected: {error}"


def _output(command: Sequence[str]) -> str:
    result = run(command)
    if not result.worked:
        return f"not collected: {result.error}"
    lines = result.output.splitlines()
    omitted = [f"({len(lines) - _MAX_OUTPUT_LINES} more lines)"] if len(lines) > _MAX_OUTPUT_LINES else []
    return "\n".join([*lines[:_MAX_OUTPUT_LINES], *omitted])
