"""Reads the configuration from environment variables, which take precedence over the file.

Each key has a variable: `SMEG_GOSSIP_PORT` for `gossipPort`. Its value is the text that follows the key in a file, but
it needs no quotes. An empty variable counts as not set, because Compose and templates write a missing value that way.
"""

import re
from collections.abc import Mapping
from difflib import get_close_matches
from operator import ne

import orjson

from smeg.config.configuration import Config
from smeg.config.declaration import Key
from smeg.config.keys import KEYS, MESHES
from smeg.config.proxy_url import without_passwords
from smeg.config.reading import ParsedFile, read
from smeg.config.values import hook
from smeg.documents.keys import Secret
from smeg.documents.pasted_tokens import TOKEN_PREFIX
from smeg.errors import LocalError
from smeg.util.replacing import replace
from smeg.util.text_decoding import one_line_problem

TOKEN_VARIABLE = "SMEG_TOKEN"
"""Holds a join token. There is no such key, because the configuration file is not secret."""
MESHES_VARIABLE = "SMEG_MESHES"
"""Holds the YAML under `meshes`. It is the only configuration variable without a `Key`."""
_KEYS_BY_VARIABLE = {key.variable: key for key in KEYS}
_QUOTED = re.compile(r"""(["'])(?P<inside>[^"']*,[^"']*)\1""")
"""A comma-separated list in quotes."""
_WRONG_SEPARATOR = re.compile(r"[^,\s][\s;]+[^,\s]")
"""Two values separated by whitespace or a semicolon."""
_SERVICE_LINK = re.compile(r"(tcp|udp|sctp)://")
"""For a service called smeg-dns, Kubernetes sets `SMEG_DNS_PORT=tcp://…` in every pod."""


def with_variables(config: Config, environ: Mapping[str, str]) -> Config:
    """Apply the variables to a configuration. Raises `LocalError` (`bad-configuration`) with a line for each error."""
    mistakes = []
    for variable in given_variables(environ):
        key = _KEYS_BY_VARIABLE.get(variable)
        text = environ[variable].strip()
        parsed, errors = _parse_value(key, text) if key is not None else _parse_yaml(MESHES, text)
        mistakes += [f"{variable}: {error}" for error in errors]
        meshes = {mesh: {**config.meshes.get(mesh, {}), **values} for mesh, values in parsed.meshes.items()}
        config = replace(config, **parsed.values, meshes={**config.meshes, **meshes})

    if config.state_dir == config.runtime_dir:
        mistakes.append("SMEG_RUNTIME_DIR: is the same folder as stateDir; expected a separate folder")
    if "SMEG_EXIT_USE" in given_variables(environ) and config.exit_zone_mistake:
        mistakes.append(f"SMEG_EXIT_USE: {config.exit_zone_mistake}")
    if mistakes:
        hint = "correct these environment variables; `smeg-cli manual configuration` explains every key"
        raise LocalError("bad-configuration", without_passwords("\n".join(mistakes)), hint)

    token = environ.get(TOKEN_VARIABLE, "").strip()
    if not token:
        return config
    return replace(config, token=Secret(token.encode(errors="surrogateescape")))


def _parse_value(key: Key, text: str) -> tuple[ParsedFile, list[str]]:
    """Like `_parse_yaml`, for a value that may also be plain text or a comma-separated list."""
    quoted = _QUOTED.fullmatch(text)
    if quoted and _is_comma_separated(key):
        text = quoted["inside"]  # `docker run --env-file` leaves the quotes around a value.
    if _is_yaml(key, text):
        return _parse_yaml(key.name, text)
    if mistake := one_line_problem(text):
        return read(""), [mistake]

    parsed, errors = _parse_yaml(key.name, _as_yaml(key, text))
    if _is_comma_separated(key) and _WRONG_SEPARATOR.search(text):
        errors = [f"{error} (separate the values by commas)" for error in errors]
    return parsed, errors


def _parse_yaml(name: str, value: str) -> tuple[ParsedFile, list[str]]:
    """Parse a value as a file that has only the key `name`. Also returns the errors, without their location."""
    indented = "".join(f"  {line}\n" for line in value.splitlines())
    parsed = read(f"{name}:\n{indented}")
    return parsed, [re.sub(f"^({name}|file): ", "", error) for _, error in parsed.mistakes]


def given_variables(environ: Mapping[str, str]) -> list[str]:
    """The names of the configuration variables that are set and not empty."""
    values = {name: environ.get(name, "").strip() for name in (*_KEYS_BY_VARIABLE, MESHES_VARIABLE)}
    service_links = {name for name, text in values.items() if name.endswith("_PORT") and _SERVICE_LINK.match(text)}
    return [name for name, text in values.items() if text and name not in service_links]


def misspelt_variable_warnings(environ: Mapping[str, str]) -> list[str]:
    """A warning for each unknown `SMEG_` variable that resembles a known one."""
    known = [*_KEYS_BY_VARIABLE, MESHES_VARIABLE, TOKEN_VARIABLE]
    warnings: list[str] = []
    for name in sorted(environ):
        if name in known or not name.upper().startswith("SMEG_"):
            continue
        closest = _closest_variable(name, environ[name], known)
        if closest:
            warnings.append(f"{name} is not a variable of smeg-node (did you mean {closest}?)")
    return warnings


def _closest_variable(variable: str, value: str, known: list[str]) -> str:
    """The known variable that an unknown one resembles, by its name or its value. Empty if there is none."""
    normalised = _normalised(variable)
    by_normalised = {_normalised(name): name for name in known}
    if near := get_close_matches(normalised, by_normalised, n=1, cutoff=0.85):
        return by_normalised[near[0]]

    # In a short name, one wrong letter or a transposition already falls below the cutoff above.
    for each, name in by_normalised.items():
        has_one_wrong_letter = len(each) == len(normalised) and sum(map(ne, each, normalised, strict=True)) == 1
        is_transposed = sorted(each) == sorted(normalised)
        if has_one_wrong_letter or is_transposed:
            return name

    if TOKEN_PREFIX in value:
        return TOKEN_VARIABLE
    if "TOKEN" in normalised and value.startswith("/"):
        return "SMEG_TOKEN_FILE"
    return ""


def _normalised(variable: str) -> str:
    return variable.upper().removeprefix("SMEG_").replace("_", "")


def _is_yaml(key: Key, text: str) -> bool:
    """Whether a value is already a quoted string, a list or a mapping in YAML. `[2001:db8::1]:51800` is not."""
    ends = text[0] + text[-1]
    is_quoted = ends in ('""', "''")
    is_collection = ends in ("[]", "{}") or text.startswith("- ")
    return is_quoted or (is_collection and key.max_values > 0)


def _is_comma_separated(key: Key) -> bool:
    """Whether commas separate the values of this key. A command may contain commas itself."""
    return key.max_values > 0 and key.type.check is not hook


def _as_yaml(key: Key, text: str) -> str:
    """Quote a plain value, or each item of a comma-separated list. JSON is valid YAML."""
    if _is_comma_separated(key) and "," in text:
        items = [each.strip() for each in text.split(",") if each.strip()]
        return orjson.dumps(items).decode()
    return orjson.dumps(text).decode()
