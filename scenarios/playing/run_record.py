"""The record of a run on disk: everything that is needed to repeat the run, and everything that was observed.

It is JSON, and its form is checked when it is read.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

import orjson

from scenarios.playing.stage import Limit
from scenarios.playing.verdicts import Play
from scenarios.script.files import again, legible
from scenarios.script.model import LARGEST, SMALLEST, Script
from scenarios.script.reading import parse
from smeg import __version__
from smeg.errors import LocalError

FORM = 2
MAX_RECORD = 256 * 1024 * 1024
"""bytes."""
MOST_SEED = 2**63 - 1
"""The largest number that a record can hold."""
WORLDS = ("simulated", "real")


@dataclass(frozen=True, slots=True)
class Run:
    """A script, and everything else that determines how it is played."""

    script: Script
    nodes: int
    seed: int
    world: str
    patience: float = 1.0
    """The factor by which time limits are multiplied."""
    logs: Path | None = None
    """A folder for the logs of real daemons."""
    record: Path | None = None
    """The file for the record of the run."""

    def recorded_in(self, record: Path) -> Run:
        """The same run with a record, and with logs beside it."""
        return replace(self, record=record, logs=record.with_name(f"{record.stem}-logs"))

    @property
    def name(self) -> str:
        """The usual name of its record, without the suffix."""
        return f"{Path(self.script.source).stem}-{self.world}-{self.nodes}-{self.seed}"

    @property
    def again(self) -> str:
        """The command that repeats the run."""
        return again(self.script.source, self.nodes, self.seed, self.world, self.patience)


@dataclass(frozen=True, slots=True)
class Recorded:
    """The parts of a record that a replay needs."""

    origin: Run
    verdicts: tuple[tuple[int, str, bool], ...]
    """The line in the script, the expectation, and whether it held."""
    marks: tuple[str, ...]


def write(path: Path, run: Run, limits: Sequence[Limit], play: Play) -> bool:
    """Write the record of a run, and make its folder if necessary. Returns whether it replaced a different record.

    Raises `LocalError`.
    """
    record = orjson.dumps({
        "form": FORM,
        "version": __version__,
        "source": legible(Path(run.script.source).name),
        "script": run.script.text,
        "world": run.world,
        "nodes": run.nodes,
        "seed": run.seed,
        "patience": run.patience,
        "limits": [asdict(limit) for limit in limits],
        "held": play.held,
        "seconds": play.seconds,
        "verdicts": [asdict(verdict) for verdict in play.verdicts],
        "events": [asdict(done) for done in play.done],
        "hosts": play.hosts,
        "sent": play.sent,
        "seen": play.seen,
        "story": play.story,
        "trace": play.trace,
        "marks": play.marks,
    })  # fmt: skip
    try:
        another = path.exists() and path.read_bytes() != record
        put(path, record)
    except OSError as error:
        raise LocalError("report-unwritable", f"cannot write {path}: {error}", "name another folder") from error
    return another


def put(path: Path, content: bytes) -> None:
    """Write a file, and make its folder if necessary. The file is written completely, or the old one stays. Raises
    `OSError`."""
    path.parent.mkdir(parents=True, exist_ok=True)
    fresh = _fresh(path)
    try:
        fresh.write_bytes(content)
        if fresh != path:
            fresh.replace(path)
    except BaseException:
        if fresh != path:
            fresh.unlink(missing_ok=True)
        raise


def _fresh(path: Path) -> Path:
    """The path at which a file is written before it replaces the old one. It is in the same folder. Pipes and the like
    are written directly."""
    return path if path.exists() and not path.is_file() else path.with_suffix(".new")


def prove_writable(path: Path) -> None:
    """Check that a file can be written, before there is anything to write. Files and folders that this makes are
    removed again.

    Raises `LocalError`.
    """
    made: list[Path] = []
    files = (_fresh(path), path)
    try:
        made += [entry for entry in (*files, *path.parents) if not entry.exists()]
        path.parent.mkdir(parents=True, exist_ok=True)
        for file in files:
            with file.open("ab"):
                pass
    except OSError as error:
        raise LocalError("unwritable", f"cannot write {path}: {error.strerror}", "name another place") from error
    finally:
        for entry in made:
            with suppress(OSError):
                entry.unlink() if entry in files else entry.rmdir()


def read(path: Path) -> Recorded:
    """Read the record of a run. Raises `LocalError` if the file is not one."""
    try:
        if path.stat().st_size > MAX_RECORD:
            raise LocalError("bad-record", f"{path} is larger than {MAX_RECORD} bytes", "see `run --report`")
        fields = orjson.loads(path.read_bytes())
    except OSError as error:
        raise LocalError("record-unreadable", f"cannot read {path}: {error}", "give an existing file") from error
    except orjson.JSONDecodeError as error:
        raise LocalError(
            "bad-record", f"{path} is not JSON: {error}", "give what `run --report` has written"
        ) from error
    try:
        if fields["form"] != FORM:
            raise LocalError("bad-record", f"{path} has the form {fields['form']!r}", f"this version reads {FORM}")
        return Recorded(
            _origin(fields),
            tuple((_number(one["line"]), _text(one["about"]), one["held"] is True) for one in fields["verdicts"]),
            tuple(_text(mark) for mark in fields["marks"]),
        )
    except (KeyError, TypeError, ValueError) as error:
        raise LocalError("bad-record", f"{path} is not the record of a run: {error!r}", "see `run --report`") from error


def _origin(fields: Any) -> Run:
    origin = Run(
        parse(_text(fields["script"]), _text(fields["source"])),
        _number(fields["nodes"]),
        _number(fields["seed"]),
        _text(fields["world"]),
        float(fields["patience"]),
    )
    if origin.world not in WORLDS:
        raise ValueError(f"its world is {origin.world!r}, and there are {' and '.join(WORLDS)}")
    if not SMALLEST <= origin.nodes <= LARGEST:
        raise ValueError(f"it has {origin.nodes} hosts, and a run has {SMALLEST} to {LARGEST}")
    if not 1 <= origin.patience <= 100:
        raise ValueError(f"its patience is {origin.patience}")
    return origin


def _text(value: Any) -> str:
    if not isinstance(value, str):
        raise TypeError(f"{type(value).__name__} where text should be")
    return value


def _number(value: Any) -> int:
    if not isinstance(value, int) or isinstance(value, bool):
        raise TypeError(f"{type(value).__name__} where a number should be")
    return value
