"""Merges the configuration from a backup into this host's. No key that this host sets is changed.

A key that cannot apply here is written as a comment. If the host has no file, it gets the saved text, with its layout.
"""

from collections.abc import Callable, Iterator
from typing import Any, NamedTuple
from urllib.parse import quote

from smeg.config.configuration import parse
from smeg.config.declaration import Key
from smeg.config.editing import with_keys, with_mesh_key
from smeg.config.keys import KEYS, MESHES
from smeg.config.proxy_url import ProxyUrl, without_passwords
from smeg.config.reading import ParsedFile, read
from smeg.config.userspace import check_userspace
from smeg.errors import LocalError


class Adapted(NamedTuple):
    value: Any
    """The part of a saved value that applies on this host. Without one, it is `()`."""
    reason: str = ""
    """Why the rest does not apply. Empty if all of it does."""


Adapt = Callable[[Key, Any], Adapted]


class Merged(NamedTuple):
    text: str
    differing: list[str]
    """The keys that keep this host's value, which is not the saved one."""
    commented_out: dict[str, str]
    """The reason for each key."""


class _Setting(NamedTuple):
    mesh: str  # Empty for a top-level key.
    key: Key
    value: Any
    line: int

    @property
    def path(self) -> str:
        return f"{MESHES}.{self.mesh}.{self.key.name}" if self.mesh else self.key.name


def merge(existing: str | None, saved: str, adapt: Adapt) -> Merged:
    """`existing` is None if this host has no file, and is otherwise valid. So is the result."""
    adapted = {each: adapt(each.key, each.value) for each in _settings(saved)}
    text = existing if existing is not None else _with_comments_for(saved, adapted)
    present = _values(text)
    differing = []
    # A later version may have written keys that this one does not know.
    commented_out = {f"line {line}": without_passwords(mistake) for line, mistake in read(saved).mistakes}
    if commented_out:
        text = _with_comment(text, saved)

    for setting, (value, reason) in adapted.items():
        if setting.path in present:
            if present[setting.path] not in (setting.value, value):
                differing.append(setting.path)
            continue
        if value != () or not reason:
            try:
                text = _with_setting(text, setting._replace(value=value))
            except ValueError as error:
                reason = str(error)
        if reason:
            commented_out[setting.path] = reason
            if not _is_commented_in_place(text, saved, setting):
                text = _with_comment(text, _with_unchecked_setting("", setting))
    return Merged(text, differing, commented_out)


def _settings(text: str) -> Iterator[_Setting]:
    """In the order of `KEYS`, in which a key such as `backend` comes before those that depend on it."""
    parsed = read(text)
    scopes = [("", parsed.values, parsed.lines)]
    scopes += [(mesh, values, parsed.lines_in_mesh[mesh]) for mesh, values in parsed.meshes.items()]
    for mesh, values, lines in scopes:
        for key in KEYS:
            if key.field in values:
                yield _Setting(mesh, key, values[key.field], lines[key.name])


def _values(text: str) -> dict[str, Any]:
    return {each.path: each.value for each in _settings(text)}


def _with_comments_for(saved: str, adapted: dict[_Setting, Adapted]) -> str:
    """The saved text, with the keys commented out that do not apply as they are. Empty if its style prevents that."""
    lines = saved.splitlines()
    starts = _key_lines(read(saved))
    expected = {}
    for setting, (value, reason) in adapted.items():
        if value == setting.value and not reason:
            expected[setting.path] = value
            continue
        end = min((start for start in starts if start > setting.line), default=len(lines) + 1)
        for index in range(setting.line - 1, end - 1):
            lines[index] = _commented(lines[index])

    text = "".join(f"{line}\n" for line in lines)
    return text if _values(text) == expected and not _mistake(text) else ""


def _key_lines(parsed: ParsedFile) -> list[int]:
    scopes = (parsed.lines, parsed.mesh_lines, *parsed.lines_in_mesh.values())
    return [line for lines in scopes for line in lines.values()]


def _commented(line: str) -> str:
    return line if line.strip()[:1] in ("", "#") else f"#{line}"


def _is_commented_in_place(text: str, saved: str, setting: _Setting) -> bool:
    index = setting.line - 1
    return text.splitlines()[index : index + 1] == [_commented(saved.splitlines()[index])]


def _with_comment(text: str, yaml: str) -> str:
    comment = "# From a backup:\n" + "".join(f"{_commented(line)}\n" for line in yaml.splitlines())
    return text if comment in text else f"{text}\n{comment}"


def _with_setting(text: str, setting: _Setting) -> str:
    """Raises `ValueError` with the reason why the text cannot have this setting."""
    updated = _with_unchecked_setting(text, setting)
    if _values(updated) != {**_values(text), setting.path: setting.value}:
        raise ValueError("it cannot be added in the YAML style of this file")
    if mistake := _mistake(updated):
        raise ValueError(mistake)
    return updated


def _with_unchecked_setting(text: str, setting: _Setting) -> str:
    value = setting.value
    if isinstance(value, ProxyUrl) and value.password:  # Its text hides the password.
        value = f"http://{quote(value.user, safe='')}:{quote(value.password, safe='')}@{value.endpoint}"
    if setting.mesh:
        return with_mesh_key(text, setting.mesh, setting.key.name, value)
    return with_keys(text, {setting.key.name: value})


def _mistake(text: str) -> str:
    """Why the daemon would refuse this text. Empty if it would not."""
    try:
        check_userspace(parse(text, "line"))
    except LocalError as error:
        return error.problem.message
    return ""
