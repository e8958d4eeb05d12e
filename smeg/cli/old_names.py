"""Translates commands and options of the predecessor of smegmesh into today's.

The predecessor had options instead of arguments: `query-mesh -m MESH -q QUERY` is now `query-mesh MESH QUERY`. For an
option without an equivalent, the error message explains what to do instead. None of this is in any help text.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import click

COMMANDS: Mapping[str, str] = {"get-mesh": "members", "put-service": "set-service"}
"""Old names of commands, with their present names."""

_MESH = {"-m": "mesh", "--mesh": "mesh", "--meshid": "mesh"}
ARGUMENTS: Mapping[str, Mapping[str, str]] = {
    "members": _MESH,
    "leave-mesh": _MESH,
    "query-mesh": {**_MESH, "-q": "query", "--query": "query"},
    "put-alias": {**_MESH, "-a": "alias", "--alias": "alias"},
    "put-description": {**_MESH, "-d": "description", "--description": "description"},
    "set-service": {**_MESH, "-s": "service", "--service": "service"},
    "delete-service": {**_MESH, "-s": "service", "--service": "service"},
}
"""For each command, the old options that are arguments now. The arguments have the order in which they first appear
here."""

_OF_NODE = "it is now a setting of the whole node in the configuration file"
_TOKEN = "a token replaces it: run `smeg-cli invite MESH` on a member, then `smeg-cli join-mesh FILE` here"
GONE: Mapping[str, Mapping[str, str]] = {
    command: {
        **{name: f"{_OF_NODE}: wireguardPort" for name in ("-p", "--wgport")},
        **{name: f"{_OF_NODE}: publicEndpoint" for name in ("-e", "--endpoint")},
        **{name: f"{_OF_NODE}: role" for name in ("-r", "--role")},
        **{name: f"{_OF_NODE}: keepAliveWg" for name in ("-k", "--KeepAliveWg")},
        **{name: f"{_OF_NODE}: advertiseRoutes" for name in ("-a", "--advertise")},
        **{name: f"{_OF_NODE}: advertiseDefaults" for name in ("-d", "--defaults")},
        **({name: _TOKEN for name in ("-m", "--meshid", "-i", "--ip")} if command == "join-mesh" else {}),
    }
    for command in ("new-mesh", "join-mesh")
} | {"set-service": {name: "use --port, --protocol and --text" for name in ("-v", "--value")}}
"""For each command, the old options without an equivalent, and what to do instead."""


def modernised(words: Sequence[str]) -> list[str]:
    """Translate the words of a command line. Raises `click.UsageError` for an option without an equivalent."""
    index = _command_index(words)
    if index is None or words[index] not in _KNOWN:
        return list(words)
    command, before, after = COMMANDS.get(words[index], words[index]), list(words[:index]), list(words[index + 1 :])
    gone, arguments = GONE.get(command, {}), ARGUMENTS.get(command, {})
    found: dict[str, str] = {}
    others: list[str] = []
    while after:
        name, equals, value = after.pop(0).partition("=")
        if name == "--":
            others += [name, *after]
            break
        if name in gone:
            context = click.Context(click.Command(command), info_name=f"smeg-cli {command}")
            raise click.UsageError(f"{command} no longer has {name}: {gone[name]}", context)
        if name in arguments and (equals or after) and arguments[name] not in found:
            found[arguments[name]] = value if equals else after.pop(0)
        else:
            others.append(name + equals + value)
    order = list(dict.fromkeys(arguments.values()))
    first = [found[name] for name in order if name in found]
    # After `--`, words that begin with a dash are not options.
    protected = ["--", *first] if any(word.startswith("-") for word in first) and "--" not in others else first
    return [*before, command, *(others + protected if protected[:1] == ["--"] else protected + others)]


def _command_index(words: Sequence[str]) -> int | None:
    """The index of the command: the first word that is neither an option nor the value of one."""
    is_value = False
    for index, word in enumerate(words):
        if not is_value and not word.startswith("-"):
            return index
        is_value = not is_value and word in _WITH_VALUE
    return None


_KNOWN = {*COMMANDS, *ARGUMENTS, *GONE}
_WITH_VALUE = ("--socket", "--timeout", "--format")
