"""Validates the options of an entry that is written as a mapping, such as `after` in `notify`."""

from collections.abc import Callable, Mapping, Sequence

from smeg.util.notation import short_repr

Options = Mapping[str, str | list[str] | None]
"""A mapping as the user wrote it."""


class OptionError(ValueError):
    """A mistake in the option `name`, or in the item `index` of its list, so that the reader can name that line.
    An empty `expected` stands for what the whole key expects."""

    def __init__(self, name: str, mistake: str, expected: str = "", index: int | None = None) -> None:
        super().__init__(mistake)
        self.name = name
        self.expected = expected
        self.index = index


def check_option_names(options: Options, required: Sequence[str], optional: Sequence[str]) -> None:
    known = (*required, *optional)
    if unknown := [name for name in options if name not in known]:
        raise OptionError(unknown[0], f"is a mapping with {short_repr(unknown[0])}", f"the keys {', '.join(known)}")
    if missing := [name for name in required if name not in options]:
        raise ValueError(f"is a mapping without {missing[0]}")


def required[T](options: Options, name: str, check: Callable[[str | None], T], expected: str) -> T:
    value = options[name]
    if isinstance(value, list):
        raise OptionError(name, f"{name} is a list", expected)
    try:
        return check(value)
    except ValueError as error:
        raise OptionError(name, f"{name} {error}", expected) from None


def optional[T](options: Options, name: str, check: Callable[[str | None], T], expected: str, default: T) -> T:
    return required(options, name, check, expected) if name in options else default
