"""Reads the configuration from environment variables, which take precedence over the file.

Each key has a variable: `SMEG_GOSSIP_PORT` for `gossipPort`. Its value is the text that follows the key in a file, but
it needs no quotes. An empty variable counts as not set, because Compose and templates write a missing value that way.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from difflib import get_close_matches

import orjson

from smeg.config.configuration import Config
from smeg.config.keys import KEYS, MESHES, Key
from smeg.config.reading import read
from smeg.config.values import hook
from smeg.decoding import one_line_problem
from smeg.documents.keys import Secret
from smeg.errors import LocalError
from smeg.replacing import replace

TOKEN_VARIABLE = "SMEG_TOKEN"
"""Contains a token. It has no key, because the file is not kept secret."""
_MESHES_VARIABLE = "SMEG_MESHES"
_KEYS_BY_VARIABLE = {key.variable: key for key in KEYS}
_SERVICE_LINK = re.compile(r"(tcp|udp|sctp)://")
"""For a service called smeg-dns, Kubernetes sets `SMEG_DNS_PORT=tcp://…` in every pod."""


def with_variables(config: Config, environ: Mapping[str, str]) -> Config:
    """The configuration with the values of the variables. Raises `LocalError` (`bad-configuration`) with one line for
    each mistake."""
    mistakes = []
    for variable in given_variables(environ):
        key, text = _KEYS_BY_VARIABLE.get(variable), environ[variable].strip()
        if key is not None and not _is_yaml(key, text) and (mistake := one_line_problem(text)):
            mistakes.append(f"{variable}: {mistake}")
            continue
        name = MESHES if key is None else key.name
        value = text if key is None or _is_yaml(key, text) else _as_yaml(key, text)
        parsed = read(f"{name}:\n" + "".join(f"  {line}\n" for line in value.splitlines()))
        mistakes += [f"{variable}: {re.sub(f'^({name}|file): ', '', mistake)}" for _, mistake in parsed.mistakes]
        meshes = {mesh: {**config.meshes.get(mesh, {}), **values} for mesh, values in parsed.meshes.items()}
        config = replace(config, **parsed.values, meshes={**config.meshes, **meshes})
    if config.state_dir == config.runtime_dir:
        mistakes.append("SMEG_RUNTIME_DIR: is the same folder as stateDir; expected a separate folder")
    if mistakes:
        hint = "correct these environment variables; `smeg-cli manual configuration` explains every key"
        raise LocalError("bad-configuration", "\n".join(mistakes), hint)
    token = environ.get(TOKEN_VARIABLE, "").strip()
    return replace(config, token=Secret(token.encode(errors="surrogateescape"))) if token else config


def given_variables(environ: Mapping[str, str]) -> list[str]:
    """The variables that set a key."""
    values = {name: environ.get(name, "").strip() for name in (*_KEYS_BY_VARIABLE, _MESHES_VARIABLE)}
    return [
        name for name, text in values.items() if text and not (name.endswith("_PORT") and _SERVICE_LINK.match(text))
    ]


def misspelt_variables(environ: Mapping[str, str]) -> list[str]:
    """A remark for each variable that is not read, but resembles one that is."""
    known = [*_KEYS_BY_VARIABLE, _MESHES_VARIABLE, TOKEN_VARIABLE]
    by_letters = {_letters(name): name for name in known}
    return [
        f"{name} is not a variable of smeg-node (did you mean {by_letters[near[0]]}?)"
        for name in sorted(environ)
        if name.upper().startswith("SMEG_") and name not in known
        if (near := get_close_matches(_letters(name), by_letters, 1, 0.85))
    ]


def _letters(variable: str) -> str:
    return variable.upper().removeprefix("SMEG_").replace("_", "")


def _is_yaml(key: Key, text: str) -> bool:
    """Whether a value has quotes, or is a list or a mapping. `[2001:db8::1]:51800` is none of these."""
    ends = text[0] + text[-1]
    return ends in ('""', "''") or (key.max_values > 0 and (ends in ("[]", "{}") or text.startswith("- ")))


def _as_yaml(key: Key, text: str) -> str:
    """Commas separate the values of a list. A command may contain commas itself."""
    is_list = key.max_values > 0 and key.type.check is not hook and "," in text
    return orjson.dumps([each.strip() for each in text.split(",") if each.strip()] if is_list else text).decode()
