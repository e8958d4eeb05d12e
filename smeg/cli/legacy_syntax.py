"""Translates command lines of smegd, the program that smegmesh replaces, into the current syntax.

smegd took options where smeg-cli takes positional arguments: `query-mesh -m MESH -q QUERY` is now
`query-mesh MESH QUERY`. An option without an equivalent gives an error with advice. The manual lists these forms.
"""

from collections.abc import Mapping, Sequence

import click

RENAMED_COMMANDS: Mapping[str, str] = {"get-mesh": "members"}

NOW_POSITIONAL: Mapping[str, tuple[str, ...]] = {
    "get-mesh": ("-m",),
    "leave-mesh": ("-m",),
    "query-mesh": ("-m", "-q"),
    "put-alias": ("-m", "-a"),
    "put-description": ("-m", "-d"),
    "delete-service": ("-m", "-s"),
}
"""By command: the old options that are now positional arguments, in the order of those arguments."""

_USE_TOKEN = "a token replaces it: run `smeg-cli invite MESH` on a member, then `smeg-cli join-mesh FILE` here"
_NOW_SETTINGS = {
    option: f"it is now a setting of the whole node in the configuration file: {key}"
    for key, options in {
        "wireguardPort": ("-p", "--wgport"),
        "publicEndpoint": ("-e", "--endpoint"),
        "role": ("-r", "--role"),
        "keepAliveWg": ("-k", "--KeepAliveWg"),
        "advertiseRoutes": ("-a", "--advertise"),
        "advertiseDefaults": ("-d", "--defaults"),
    }.items()
    for option in options
}
REMOVED_OPTIONS: Mapping[str, Mapping[str, str]] = {
    "new-mesh": _NOW_SETTINGS,
    "join-mesh": _NOW_SETTINGS | dict.fromkeys(("-m", "--meshid", "-i", "--ip"), _USE_TOKEN),
    "set-service": dict.fromkeys(("-v", "--value"), "use --port, --protocol and --text"),
}
"""By command: the old options without an equivalent, and what to do instead."""
_TRANSLATED_COMMANDS = {*NOW_POSITIONAL, *REMOVED_OPTIONS}
_OPTIONS_WITH_VALUE = ("--socket", "--timeout", "--format")


def translate_legacy_syntax(words: Sequence[str]) -> list[str]:
    """Translate the words of a command line. Raises `click.UsageError` for an option without an equivalent."""
    index = _command_index(words)
    if index is None or words[index] not in _TRANSLATED_COMMANDS:
        return list(words)
    command = RENAMED_COMMANDS.get(words[index], words[index])
    values, others = _extract_positional(words[index], words[index + 1 :])
    if any(word.startswith("-") for word in values.values()) and "--" not in others:
        # `put-description MESH -d -x` needs `--`, after which `-x` is not an option.
        return [*words[:index], command, *others, "--", *values.values()]
    if "-m" in values:
        # In `query-mesh QUERY -m MESH`, the mesh moves to the front.
        return [*words[:index], command, *values.values(), *others]
    return [*words[:index], command, *others, *values.values()]


def _extract_positional(command: str, words: Sequence[str]) -> tuple[dict[str, str], list[str]]:
    """Split the words after a command into the values of its old options, in their new order, and the other words."""
    removed = REMOVED_OPTIONS.get(command, {})
    positional = NOW_POSITIONAL.get(command, ())
    remaining = list(words)
    values: dict[str, str] = {}
    others: list[str] = []
    while remaining:
        word = remaining.pop(0)
        if word == "--":
            others += [word, *remaining]
            break
        name, _, _value = word.partition("=")
        if name in removed:
            context = click.Context(click.Command(command), info_name=f"smeg-cli {command}")
            raise click.UsageError(f"{command} no longer has {name}: {removed[name]}", context)
        if word in positional and remaining and word not in values:
            values[word] = remaining.pop(0)
        else:
            others.append(word)

    in_new_order = {option: values[option] for option in positional if option in values}
    return in_new_order, others


def _command_index(words: Sequence[str]) -> int | None:
    """The index of the command: the first word that is neither an option nor the value of one."""
    is_value = False
    for index, word in enumerate(words):
        if is_value:
            is_value = False
        elif word.startswith("-"):
            is_value = word in _OPTIONS_WITH_VALUE
        else:
            return index
    return None
