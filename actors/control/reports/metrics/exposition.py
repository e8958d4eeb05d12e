"""Writes metrics in the Prometheus text exposition format, version 0.0.4.

The official client library would add 9 MB to a daemon, so only the tests use it, to parse the output.
"""

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import accumulate
from typing import Literal

from msgspec import Struct, field

_LABEL_ESCAPES = str.maketrans({"\\": r"\\", "\n": r"\n", '"': r"\""})


class Family(Struct, frozen=True):
    """One metric. All of its samples have these labels."""

    name: str
    kind: Literal["counter", "gauge", "histogram"]
    meaning: str
    unit: str = ""
    labels: tuple[str, ...] = ()


class Histogram(Struct):
    """The number of observations in each bucket. The counts are not cumulative until they are written."""

    bounds: Sequence[float]
    total: float = 0.0
    counts: list[int] = field(default_factory=list)
    """One for each bound, and one for the values above all bounds."""

    def __post_init__(self) -> None:
        self.counts = [0] * (len(self.bounds) + 1)

    def observe(self, value: float) -> None:
        self.counts[bisect_left(self.bounds, value)] += 1
        self.total += value


type Samples = "float | Histogram | Mapping[str, Samples] | None"
"""The values of one metric, nested in one mapping for each of its labels. None is left out."""


def format_family(family: Family, samples: Samples) -> str:
    """The text for one metric. Empty if it has no sample."""
    lines = list(_sample_lines(family, samples, ()))
    help_text = family.meaning.replace("\\", r"\\").replace("\n", r"\n")
    head = [f"# HELP {family.name} {help_text}", f"# TYPE {family.name} {family.kind}"]
    return "\n".join([*head, *lines, ""]) if lines else ""


def _sample_lines(family: Family, samples: Samples, label_values: tuple[str, ...]) -> Iterator[str]:
    if isinstance(samples, Mapping):
        for value in sorted(samples):
            yield from _sample_lines(family, samples[value], (*label_values, value))
    elif samples is not None:
        name = family.name
        labels = list(zip(family.labels, label_values, strict=True))
        if isinstance(samples, Histogram):
            yield from _histogram_lines(name, samples, labels)
        else:
            number = int(samples) if isinstance(samples, bool) else samples
            yield f"{name}{_label_set(labels)} {number!r}"


def _histogram_lines(name: str, histogram: Histogram, labels: list[tuple[str, str]]) -> Iterator[str]:
    upper_bounds = [*map(repr, histogram.bounds), "+Inf"]
    for bound, cumulative in zip(upper_bounds, accumulate(histogram.counts), strict=True):
        yield f"{name}_bucket{_label_set([*labels, ('le', bound)])} {cumulative}"
    yield f"{name}_sum{_label_set(labels)} {histogram.total!r}"
    yield f"{name}_count{_label_set(labels)} {sum(histogram.counts)}"


def _label_set(labels: Iterable[tuple[str, str]]) -> str:
    inside = ",".join(f'{name}="{value.translate(_LABEL_ESCAPES)}"' for name, value in labels)
    return f"{{{inside}}}" if inside else ""
