"""Parses and formats durations, sizes, numbers and booleans, in the notation that the configuration, the command line,
scenario scripts and the API share. It also words the durations and lists in messages.

The parsers raise `ValueError`, which says what is wrong and, if possible, what was probably meant. The caller adds the
key, line or option.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise

MAX_NAMED = 3
"""The most items that a message lists, unless it has a limit of its own."""
SECONDS_PER_UNIT: Mapping[str, float] = {"w": 604800.0, "d": 86400.0, "h": 3600.0, "m": 60.0, "s": 1.0, "ms": 0.001}
"""The largest unit comes first."""
_UNIT_SPELLINGS: Mapping[str, tuple[str, ...]] = {
    "w": ("weeks", "week", "w"),
    "d": ("days", "day", "d"),
    "h": ("hours", "hour", "hrs", "hr", "h"),
    "m": ("minutes", "minute", "mins", "min", "m"),
    "s": ("seconds", "second", "secs", "sec", "s"),
    "ms": ("milliseconds", "millisecond", "msecs", "msec", "ms"),
}
_AMOUNT = r"[0-9]{1,9}(?:\.[0-9]{1,6})?"
DURATION_PATTERN = "(?=[0-9])" + " *".join(
    f"(?:{_AMOUNT} *(?:{'|'.join(names)}))?" for names in _UNIT_SPELLINGS.values()
)
"""A duration with units, for `re` and for JSON schemas."""
DURATION_RULE = "a duration like 10s, 10m or 1h30m"
_PARTS = re.compile(f"({_AMOUNT}) *([a-z]+)")
_UNIT_OF = {name: unit for unit, names in _UNIT_SPELLINGS.items() for name in names}

BYTES_PER_UNIT: Mapping[str, int] = {
    "b": 1,
    "k": 2**10, "kib": 2**10, "kb": 10**3,
    "m": 2**20, "mib": 2**20, "mb": 10**6,
    "g": 2**30, "gib": 2**30, "gb": 10**9,
}  # fmt: skip
"""K, M and G alone are powers of 1024, as in GNU's tools and systemd."""
SIZE_PATTERN = r"[0-9]{1,15}(?:\.[0-9]{1,6})? *(?:[KkMmGg](?:i?[Bb])?|[Bb])?"
SIZE_RULE = "a size like 1420, 100 MiB or 2 GB"
_SIZE = re.compile(r"([0-9.]+) *([A-Za-z]*)")

_DECIMAL = re.compile(r"[-+]?[0-9][0-9_]*(?:\.0)?")
_OTHER_BASE = re.compile(r"[-+]?0(?:x[0-9a-f_]+|b[01_]+)", re.IGNORECASE)
_NUMBER = re.compile(r"[-+]?(?:[0-9][0-9_]*(?:\.[0-9_]*)?|\.[0-9][0-9_]*)(?:e[-+]?[0-9]{1,3})?", re.IGNORECASE)
_GROUPED = re.compile(r"[0-9]{1,3}(?:[., '\u2019][0-9]{3})+")
_MAX_NUMBER_LENGTH = 400
"""In characters. Python refuses numbers with thousands of digits."""
_BOOLEANS = {"true": True, "yes": True, "y": True, "on": True, "false": False, "no": False, "n": False, "off": False}
BOOLEAN_PATTERN = "|".join(
    sorted({form(word) for word in _BOOLEANS for form in (str.lower, str.upper, str.capitalize)})
)
_BOOLEAN_SUGGESTIONS = {"1": "true", "enabled": "true", "enable": "true", "0": "false", "disabled": "false"}


def short_repr(value: object) -> str:
    """A value on one short line. Characters that cannot be printed are escaped."""
    # Python has no `repr` for numbers with more digits than `sys.set_int_max_str_digits` allows.
    text = hex(value) if isinstance(value, int) and value.bit_length() > 256 else repr(value)
    return text if len(text) <= 60 else f"{text[:59]}…"


def single_spaced(text: str) -> str:
    """`text` with every kind of blank replaced by a single space, and without blanks at its ends."""
    return " ".join(text.split())


def read_duration(text: str) -> float:
    """Read a duration in seconds: `10s`, `250ms`, `1.5h`, `1h30m`, `2 days`. It needs a unit, except for 0."""
    normalized = single_spaced(text)
    if normalized == "0":
        return 0.0
    if re.fullmatch(DURATION_PATTERN, normalized) is None:
        raise ValueError(f"{short_repr(text)} {_duration_error(normalized)}")
    return sum(float(amount) * SECONDS_PER_UNIT[_UNIT_OF[name]] for amount, name in _PARTS.findall(normalized))


def read_seconds(text: str) -> float:
    """Read a duration as `read_duration` does. A number without a unit is in seconds."""
    return float(single_spaced(text).replace("_", "")) if _is_number(text) else read_duration(text)


def _duration_error(normalized: str) -> str:
    if _is_number(normalized):
        return f"has no unit ({series((f'{normalized}{unit}' for unit in 'smhd'), 'or')})"

    if clock := re.fullmatch(r"([0-9]+):([0-9]+)(?::([0-9]+))?", normalized):
        first, second, third = clock.groups()
        if third:
            return f"has colons (did you mean {int(first)}h{int(second)}m{int(third)}s?)"
        return f"could be minutes or hours (write {int(first)}m{int(second)}s or {int(first)}h{int(second)}m)"

    if re.fullmatch(r"[0-9]+,[0-9]+ *[a-z]+", normalized):
        groups_thousands = re.match(r"[1-9][0-9]{0,2},[0-9]{3} *m(s|illi)", normalized)
        corrected = normalized.replace(",", "" if groups_thousands else ".")
        return f"has a comma (did you mean {corrected}?)"
    if re.fullmatch(r"[0-9.]+ *M", normalized):
        return f"could be minutes or months (write {normalized[:-1].rstrip()}m, or how many days)"
    if normalized != normalized.lower() and re.fullmatch(DURATION_PATTERN, normalized.lower()):
        return f"has a unit in upper case (did you mean {normalized.lower()}?)"

    units = re.findall(r"[^\W\d_]+", normalized)
    unknown = next((unit for unit in units if unit not in _UNIT_OF), None)
    if unknown is not None and normalized[:1].isdecimal():
        return f"has the unit {short_repr(unknown)}; units are {series(SECONDS_PER_UNIT, 'or')}"

    bare_end = re.fullmatch(rf"(?P<start>.*?(?P<unit>[a-z]+)) *{_AMOUNT}", normalized)
    if bare_end and re.fullmatch(DURATION_PATTERN, bare_end["start"]):
        next_smaller = dict(pairwise(SECONDS_PER_UNIT)).get(_UNIT_OF[bare_end["unit"]])
        if next_smaller is not None:
            return f"ends without a unit (did you mean {normalized}{next_smaller}?)"

    if len(units) > 1 and not _PARTS.sub("", normalized).strip():
        return "must have each unit once, from the largest to the smallest"
    return "is not a duration"


def duration_text(value: float) -> str:
    """Write seconds as `read_duration` reads them: `1h30m`, `250ms`, `0s`."""
    sign = "-" if value < 0 else ""
    microseconds = round(abs(value) * 1_000_000)
    parts = []
    for unit in ("d", "h", "m"):
        whole, microseconds = divmod(microseconds, int(SECONDS_PER_UNIT[unit]) * 1_000_000)
        if whole:
            parts.append(f"{whole}{unit}")

    is_below_a_second = not parts and 0 < microseconds < 1_000_000
    if is_below_a_second and microseconds % 1000 == 0:
        return f"{sign}{microseconds // 1000}ms"
    if microseconds or not parts:
        seconds = f"{microseconds / 1_000_000:.6f}".rstrip("0").rstrip(".")
        parts.append(f"{seconds}s")
    return sign + "".join(parts)


def short_duration(seconds: float) -> str:
    """A duration in its two largest units, such as `2h 5m`."""
    left = max(0, int(seconds))
    parts = []
    for unit in ("d", "h", "m", "s"):
        count, left = divmod(left, int(SECONDS_PER_UNIT[unit]))
        if count:
            parts.append(f"{count}{unit}")
    return " ".join(parts[:2]) or "0s"


def rough_duration(seconds: float) -> str:
    """A duration in its largest unit, such as `2 h`."""
    for unit, length in (("d", 86400), ("h", 3600), ("min", 60)):
        if seconds >= length:
            return f"{int(seconds // length)} {unit}"
    return f"{max(0, int(seconds // 1))} s"


def duration_in_words(seconds: float) -> str:
    """A duration in the largest unit that fits twice, such as `36 hours`. So the unit is plural."""
    for unit, length in (("years", 365 * 86400), ("days", 86400), ("hours", 3600), ("minutes", 60)):
        if seconds >= 2 * length:
            return f"{round(seconds / length)} {unit}"
    return f"{round(seconds)} seconds"


def read_size(text: str, unit: int = 1) -> int:
    """Read a size in bytes: `1420`, `100 MiB`, `1.5 GB`. A number without a unit counts units of `unit` bytes."""
    normalized = single_spaced(text)
    found = _SIZE.fullmatch(normalized) if re.fullmatch(SIZE_PATTERN, normalized) else None
    if found is None:
        raise ValueError(f"{short_repr(text)} is not a size{_ungrouped_suggestion(text)}")
    amount, unit_name = found.groups()
    return round(float(amount) * (BYTES_PER_UNIT[unit_name.lower()] if unit_name else unit))


def read_whole_number(text: str) -> int:
    """Read a whole number. Leading zeros are ignored."""
    normalized = single_spaced(text)
    if len(normalized) <= _MAX_NUMBER_LENGTH:
        if _DECIMAL.fullmatch(normalized):
            return int(normalized.removesuffix(".0").replace("_", ""))
        if _OTHER_BASE.fullmatch(normalized) and not normalized.endswith("_"):
            return int(normalized.replace("_", ""), 0)
    raise ValueError(f"{short_repr(text)} is not a whole number{_ungrouped_suggestion(normalized)}")


def read_number(text: str) -> float:
    if not _is_number(text):
        raise ValueError(f"{short_repr(text)} is not a number{_ungrouped_suggestion(text)}")
    return float(single_spaced(text).replace("_", ""))


def _is_number(text: str) -> bool:
    return len(text) <= _MAX_NUMBER_LENGTH and _NUMBER.fullmatch(single_spaced(text)) is not None


def _ungrouped_suggestion(text: str) -> str:
    """` (did you mean 1000?)` for a number with thousands separators, and otherwise an empty string."""
    normalized = single_spaced(text)
    return f" (did you mean {re.sub('[^0-9]', '', normalized)}?)" if _GROUPED.fullmatch(normalized) else ""


def read_boolean(text: str) -> bool:
    """Read `true` or `false`, `yes` or `no`, `on` or `off`, in upper or lower case."""
    normalized = single_spaced(text).lower()
    if normalized not in _BOOLEANS:
        near = f" (did you mean {_BOOLEAN_SUGGESTIONS[normalized]}?)" if normalized in _BOOLEAN_SUGGESTIONS else ""
        raise ValueError(f"{short_repr(text)} is neither true nor false{near}")
    return _BOOLEANS[normalized]


def series(words: Iterable[str], conjunction: str = "and") -> str:
    """`a, b and c`."""
    match list(words):
        case [*most, last] if most:
            return f"{', '.join(most)} {conjunction} {last}"
        case at_most_one:
            return "".join(at_most_one)


def abridged(items: Sequence[str], limit: int = MAX_NAMED) -> str:
    """`a, b, c and 2 more`, in the given order."""
    omitted = len(items) - limit
    return ", ".join(items[:limit]) + (f" and {omitted} more" if omitted > 0 else "")


def first_few(names: Iterable[str]) -> str:
    """`abridged`, in alphabetical order."""
    return abridged(sorted(names))
