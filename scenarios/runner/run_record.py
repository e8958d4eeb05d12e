"""Writes and reads the JSON record of a run: the parameters needed to replay it, and everything that was observed."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated

import msgspec
import orjson
from msgspec import Meta, Struct

from scenarios.runner.results import RunResult
from scenarios.runner.testbed import Limitation
from scenarios.script.files import again, printable_path
from scenarios.script.model import MAX_NODES, MIN_NODES, Script
from scenarios.script.reading import parse
from smeg import __version__
from smeg.errors import LocalError
from smeg.util.replacing import replace

FORMAT_VERSION = 2
MAX_RECORD_BYTES = 256 * 1024 * 1024
MAX_SEED = 2**63 - 1
"""The largest number that a record can hold."""
WORLDS = ("simulated", "real")


@dataclass(frozen=True, slots=True)
class Run:
    """A script and the parameters of one run. `world` names the testbed, one of `WORLDS`."""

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
        """A copy of this run that writes its record to this file, and daemon logs to a folder next to it."""
        return replace(self, record=record, logs=record.with_name(f"{record.stem}-logs"))

    @property
    def name(self) -> str:
        """The default file name of the run's record, without the suffix."""
        return f"{Path(self.script.source).stem}-{self.world}-{self.nodes}-{self.seed}"

    @property
    def again(self) -> str:
        """The command that repeats the run."""
        return again(self.script.source, self.nodes, self.seed, self.world, self.patience)


@dataclass(frozen=True, slots=True)
class RecordedRun:
    """The parts of a record that a replay needs."""

    origin: Run
    verdicts: tuple[tuple[int, str, bool], ...]
    """The line in the script, the expectation, and whether it held."""
    marks: tuple[str, ...]
    """The trace digest after each second of a simulated run."""
    version: str = __version__
    """The version of smegmesh that wrote the record."""


class _Form(Struct):
    form: object


class _Verdict(Struct):
    line: int
    about: str
    held: bool


class _Record(Struct):
    """The fields of a record that a replay reads."""

    version: str
    source: str
    script: str
    world: str
    nodes: Annotated[int, Meta(ge=MIN_NODES, le=MAX_NODES)]
    seed: int
    patience: Annotated[float, Meta(ge=1, le=100)]
    verdicts: list[_Verdict]
    marks: tuple[str, ...]


def write(path: Path, run: Run, limits: Sequence[Limitation], result: RunResult) -> bool:
    """Write the record of a run. Returns whether it replaced a different record. Raises `LocalError`."""
    record = orjson.dumps({
        "form": FORMAT_VERSION,
        "version": __version__,
        "source": printable_path(Path(run.script.source).name),
        "script": run.script.text,
        "world": run.world,
        "nodes": run.nodes,
        "seed": run.seed,
        "patience": run.patience,
        "limits": limits,
        "held": result.held,
        "seconds": result.seconds,
        "verdicts": result.verdicts,
        "events": [
            {"at": event.at, "place": event.index, "line": event.line, "name": event.name, "hosts": event.hosts}
            for event in result.events
        ],
        "hosts": result.hosts,
        "sent": result.sent,
        "seen": result.observations.record(),
        "story": result.series.record(),
        "trace": result.trace,
        "marks": result.marks,
    }, default=tuple)  # fmt: skip
    replaces = False
    with suppress(OSError):
        replaces = path.is_file() and path.read_bytes() != record
    write_file(path, record)
    return replaces


def write_file(path: Path, content: bytes, hint: str = "name another folder") -> None:
    """Replace a file atomically, and create its folder if necessary. Raises `LocalError`."""
    temporary = _temporary_path(path)
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        temporary.write_bytes(content)
        if temporary != path:
            temporary.replace(path)
    except OSError as error:
        raise LocalError("unwritable", f"cannot write {path}: {error}", hint) from error
    finally:
        if temporary != path:
            with suppress(OSError):
                temporary.unlink()


def _temporary_path(path: Path) -> Path:
    """The temporary file for an atomic write, or `path` itself if that is a pipe or a device."""
    return path if path.exists() and not path.is_file() else path.with_suffix(".new")


def check_writable(path: Path) -> None:
    """Raise `LocalError` unless the file can be written. Removes the files and folders that the test creates."""
    created: list[Path] = []
    files = (_temporary_path(path), path)
    try:
        created += [entry for entry in (*files, *path.parents) if not entry.exists()]
        path.parent.mkdir(parents=True, exist_ok=True)
        for file in files:
            with file.open("ab"):
                pass
    except OSError as error:
        raise LocalError("unwritable", f"cannot write {path}: {error.strerror}", "name another path") from error
    finally:
        for entry in created:
            with suppress(OSError):
                if entry in files:
                    entry.unlink()
                else:
                    entry.rmdir()


def read(path: Path) -> RecordedRun:
    """Read the record of a run. Raises `LocalError` if the file is not one."""
    try:
        if path.stat().st_size > MAX_RECORD_BYTES:
            raise LocalError("bad-record", f"{path} is larger than {MAX_RECORD_BYTES} bytes", "see `run --report`")
        fields = orjson.loads(path.read_bytes())
    except OSError as error:
        raise LocalError("record-unreadable", f"cannot read {path}: {error}", "name a file that exists") from error
    except orjson.JSONDecodeError as error:
        raise LocalError("bad-record", f"{path} is not JSON: {error}", "see `run --report`") from error

    try:
        form = msgspec.convert(fields, _Form).form
        if form != FORMAT_VERSION:
            raise LocalError("bad-record", f"{path} has the form {form!r}", f"this version reads {FORMAT_VERSION}")
        record = msgspec.convert(fields, _Record)
        if record.world not in WORLDS:
            raise ValueError(f"its world is {record.world!r}, and there are {' and '.join(WORLDS)}")
    except ValueError as error:
        raise LocalError("bad-record", f"{path} is not the record of a run: {error}", "see `run --report`") from error

    run = Run(parse(record.script, record.source), record.nodes, record.seed, record.world, record.patience)
    verdicts = tuple((each.line, each.about, each.held) for each in record.verdicts)
    return RecordedRun(run, verdicts, record.marks, record.version)
