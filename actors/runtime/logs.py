"""Writes the daemon's structured log to standard error, as text or as JSON lines.

Bytes and invitation tokens are redacted, in case code logs a secret by mistake.
"""

import json
import logging
import re
import sys
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import TextIO

LOGGER = logging.getLogger("smeg")
_TOKEN = re.compile(r"(smeg\d+\.)[\w-]+")
_BYTES = re.compile(r"""\bb(?:'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*")""")
_COLOURS = {"debug": 36, "info": 32, "warning": 33, "error": 31}
"""The colours for a terminal, by ECMA-48 section 8.3.117."""


def configure_logs(level: str, log_format: str) -> None:
    """`level` and `log_format` are the values of `logLevel` and `logFormat`."""
    handler = Handler(sys.stderr)
    handler.setFormatter(JsonLines() if log_format == "json" else TextLines(sys.stderr.isatty()))
    LOGGER.handlers[:] = [handler]
    LOGGER.setLevel(logging.getLevelNamesMapping()[level.upper()])


class Handler(logging.StreamHandler[TextIO]):
    def handleError(self, record: logging.LogRecord) -> None:
        """Drop the line silently on an `OSError`, such as a full disk."""
        if not isinstance(sys.exc_info()[1], OSError):
            super().handleError(record)


def log(level: str, event: str, fields: Mapping[str, object], failure: BaseException | None = None) -> None:
    LOGGER.log(logging.getLevelNamesMapping()[level.upper()], event, exc_info=failure, extra={"fields": fields})


class TextLines(logging.Formatter):
    def __init__(self, coloured: bool) -> None:
        super().__init__()
        self._coloured = coloured

    def format(self, record: logging.LogRecord) -> str:
        level = f"{record.levelname.lower():<9}"
        if self._coloured:
            level = f"\x1b[{_COLOURS.get(level.strip(), 0)}m{level}\x1b[0m"
        fields = " ".join(f"{name}={_quoted(value)}" for name, value in sorted(_fields(record).items()))
        line = f"{_time(record)} [{level}] {record.getMessage():<30} {fields}".rstrip()
        return f"{line}\n{_redact(self.formatException(record.exc_info))}" if record.exc_info else line


class JsonLines(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        level = record.levelname.lower()
        line = {**_fields(record), "event": record.getMessage(), "level": level, "timestamp": _time(record)}
        if record.exc_info:
            line["exception"] = _redact(self.formatException(record.exc_info))
        return json.dumps(line, default=repr)


def _fields(record: logging.LogRecord) -> Mapping[str, object]:
    fields = getattr(record, "fields", {})
    return {name: _redact_value(value) for name, value in fields.items()} if isinstance(fields, Mapping) else {}


def _redact_value(value: object) -> object:
    match value:
        case str():
            return _TOKEN.sub(r"\1…", value)
        case bytes() | bytearray() | memoryview():
            return f"<{len(value)} bytes>"
        case bool() | int() | float() | None:
            return value
        case list() | tuple() | set() | frozenset():
            return [_redact_value(each) for each in value]
        case dict():
            return {str(name): _redact_value(each) for name, each in value.items()}
        case _:
            return _redact(repr(value))


def _redact(text: str) -> str:
    """Remove tokens and `bytes` literals from a traceback or a `repr`."""
    return _TOKEN.sub(r"\1…", _BYTES.sub("<bytes>", text))


def _time(record: logging.LogRecord) -> str:
    return datetime.fromtimestamp(record.created, UTC).isoformat(timespec="microseconds").replace("+00:00", "Z")


def _quoted(value: object) -> str:
    """The value as text. It is quoted if it could be taken for several fields, or if it could control a terminal."""
    text = str(value)
    plain = text.isprintable() and not set(text) & set(" ='\"\\")
    return text if plain and text else repr(text)
