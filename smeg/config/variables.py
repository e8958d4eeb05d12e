"""Reads the configuration from environment variables, which take precedence over the file.

Each key has a variable: `SMEG_GOSSIP_PORT` for `gossipPort`. Its value is the text that follows the key in a file, but
it needs no quotes. An empty variable counts as not set, because Compose and templates write a missing value that way.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from difflib import get_close_matches
from operator import ne

import orjson

from smeg.config.configuration import Config
from smeg.config.declaration import Key
from smeg.config.keys import KEYS, MESHES
from smeg.config.reading import read
from smeg.config.values import hook
from smeg.documents.keys import Secret
from smeg.documents.pasted_tokens import HEAD
from smeg.errors import LocalError
from smeg.replacing import replace
from smeg.text_decoding import one_line_problem

TOKEN_VARIABLE = "SMEG_TOKEN"
"""Contains a token. It has no key, because the file is not kept secret."""
_MESHES_VARIABLE = "SMEG_MESHES"
_KEYS_BY_VARIABLE = {key.variable: key for key in KEYS}
_QUOTED = re.compile(r"""(["'])(?P<inside>[^"']*,[^"']*)\1""")
"""A list in quotes."""
_NO_COMMA = re.compile(r"[^,\s][\s;]+[^,\s]")
"""Two values with a blank or a semicolon between them."""
_SERVICE_LINK = re.compile(r"(tcp|udp|sctp)://")
"""For a service called smeg-dns, Kubernetes sets `SMEG_DNS_PORT=tcp://…` in every pod."""


def with_variables(config: Config, environ: Mapping[str, str]) -> Config:
    """The configuration with the values of the variables. Raises `LocalError` (`bad-configuration`) with one line for
    each mistake."""
    mistakes = []
    for variable in given_variables(environ):
        key, text = _KEYS_BY_VARIABLE.get(variable), environ[variable].strip()
        if key is not None and _has_commas(key) and (quoted := _QUOTED.fullmatch(text)):
            # `docker run --env-file` leaves the quotes around a value.
            text = quoted["inside"]
        if key is not None and not _is_yaml(key, text) and (mistake := one_line_problem(text)):
            mistakes.append(f"{variable}: {mistake}")
            continue
        name = MESHES if key is None else key.name
        value = text if key is None or _is_yaml(key, text) else _as_yaml(key, text)
        parsed = read(f"{name}:\n" + "".join(f"  {line}\n" for line in value.splitlines()))
        lacks_commas = key is not None and _has_commas(key) and not _is_yaml(key, text) and _NO_COMMA.search(text)
        remedy = " (separate the values by commas)" if lacks_commas else ""
        mistakes += [f"{variable}: {re.sub(f'^({name}|file): ', '', each)}{remedy}" for _, each in parsed.mistakes]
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


def misspelt_variable_warnings(environ: Mapping[str, str]) -> list[str]:
    """A remark for each variable that is not read, but resembles one that is."""
    known = [*_KEYS_BY_VARIABLE, _MESHES_VARIABLE, TOKEN_VARIABLE]
    return [
        f"{name} is not a variable of smeg-node (did you mean {meant}?)"
        for name in sorted(environ)
        if name.upper().startswith("SMEG_") and name not in known
        if (meant := _meant(name, environ[name], known))
    ]


def _meant(variable: str, value: str, known: list[str]) -> str:
    """The known variable that an unknown one resembles, by its name or its value. Empty if there is none."""
    letters, by_letters = _letters(variable), {_letters(name): name for name in known}
    if near := get_close_matches(letters, by_letters, 1, 0.85):
        return by_letters[near[0]]
    # In a short name, one wrong letter or two swapped ones weigh too much for the comparison above.
    for each, name in by_letters.items():
        if len(each) == len(letters) and (sum(map(ne, each, letters)) == 1 or sorted(each) == sorted(letters)):
            return name
    if HEAD in value:
        return TOKEN_VARIABLE
    return "SMEG_TOKEN_FILE" if "TOKEN" in letters and value.startswith("/") else ""


def _letters(variable: str) -> str:
    return variable.upper().removeprefix("SMEG_").replace("_", "")


def _is_yaml(key: Key, text: str) -> bool:
    """Whether a value has quotes, or is a list or a mapping. `[2001:db8::1]:51800` is none of these."""
    ends = text[0] + text[-1]
    return ends in ('""', "''") or (key.max_values > 0 and (ends in ("[]", "{}") or text.startswith("- ")))


def _has_commas(key: Key) -> bool:
    """Whether commas separate the values of this key. A command may contain commas itself."""
    return key.max_values > 0 and key.type.check is not hook


def _as_yaml(key: Key, text: str) -> str:
    is_list = _has_commas(key) and "," in text
    return orjson.dumps([each.strip() for each in text.split(",") if each.strip()] if is_list else text).decode()
