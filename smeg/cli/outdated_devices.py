"""Tells the user which devices need a new file because of the command that has just run."""

from collections.abc import Iterator
from contextlib import contextmanager

from smeg.cli.program import report
from smeg.cli.settings import CliSettings
from smeg.client.outdated_devices import UNCHECKED, list_devices, outdated_since
from smeg.commands.meshes import LIST_MESHES


@contextmanager
def noting_outdated_devices(settings: CliSettings, mesh: str | None = None) -> Iterator[None]:
    """Print a note if the block outdates files of devices in `mesh`, by default in any mesh. Raises `SmegError`."""
    if settings.machine_format is not None:
        yield
        return
    meshes = [mesh] if mesh else _mesh_ids(settings)
    before = {each: list_devices(settings.ask, each) for each in meshes}
    yield
    for each, rows in before.items():
        problem = outdated_since(settings.ask, each, rows, names_mesh=len(meshes) > 1)
        if problem and problem.code == UNCHECKED:
            report("warning", problem.message)
        elif problem:
            report("note", f"{problem.message}; {problem.hint}")


def _mesh_ids(settings: CliSettings) -> list[str]:
    return [row["id"] for row in settings.ask(LIST_MESHES({}))["meshes"]]
