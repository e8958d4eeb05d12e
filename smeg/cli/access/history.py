"""Implements `smeg-cli history`, which shows a mesh's audit log from the daemon, or verifies an exported one.

The log is derived from the signed documents (certificates, removals and settings) that all members replicate. Admins
periodically sign a list of the entries, so that a missing entry can be detected.
"""

import sys
from collections.abc import Sequence
from itertools import groupby
from pathlib import Path
from typing import TypedDict

import click

from smeg.cli.output import Cell, local_time, print_message, sanitise, show_rows
from smeg.cli.parameters import MESH, MeshArgument, only_mesh
from smeg.cli.program import UNHEALTHY, report, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.history_sentences import detail_of, sentence, signer_of, subject_of
from smeg.commands.admins import HISTORY, History, HistoryRow


class _FileFields(TypedDict, total=False):
    """The fields that --verify and --export add."""

    invalid: int  # The number of documents that fail verification.
    file: str


@click.command()
@click.argument("mesh", cls=MeshArgument, type=MESH, required=False)
@click.option("--export", "export_to", type=click.Path(path_type=Path), metavar="FILE",
              help="Also save the signed documents of the history in FILE.")  # fmt: skip
@click.option("--verify", "to_verify", type=click.Path(exists=True, dir_okay=False, path_type=Path), metavar="FILE",
              help="Verify and show a file from --export; this works without smeg-node.")  # fmt: skip
@with_settings
def history(settings: CliSettings, mesh: str | None, export_to: Path | None, to_verify: Path | None) -> int:
    """Show the audit log: joins, evictions and changes by admins.

    Each line has the time of a change, and who signed it. The log covers members, devices, admins, tags, access rules,
    DNS records and the IPv4 network. Only a node's latest entries of each kind are kept, and a peer's last 500 about
    its devices. The peer signs those, so a line that names an admin says "according to" that peer.

    The exit status is 3 if an entry that an admin has listed is missing, or if a signature in FILE is invalid.
    """
    file_fields: _FileFields = {}
    if to_verify is not None:
        if export_to is not None:
            raise click.UsageError("--verify reads a file, and --export writes one: use one of them")
        # Imported late: it loads the document store, which takes as long as the rest of this command.
        from smeg.cli.access.history_file import verify_history

        result, invalid = verify_history(to_verify, mesh)
        file_fields["invalid"] = invalid
    else:
        mesh = only_mesh(settings) if mesh is None else mesh
        result = settings.ask(HISTORY({"mesh": mesh, "documents": export_to is not None}))

    if export_to is not None:
        from smeg.cli.access.history_file import export_history

        export_history(result, export_to)
        file_fields["file"] = str(export_to)

    without_documents = {name: value for name, value in result.items() if name != "documents"}
    settings.show({**without_documents, **file_fields}, lambda _: _show_history(result, file_fields))
    return UNHEALTHY if result["missing"] or file_fields.get("invalid") else 0


def _show_history(result: History, file_fields: _FileFields) -> None:
    if sys.stdout.isatty():
        _show_sentences(result["entries"])
    else:
        _show_table(result["entries"])
    if file_fields.get("invalid"):
        report("problem", f"{file_fields['invalid']} documents are not valid, or do not belong to the mesh")
    if result["missing"]:
        report("problem", f"{result['missing']} entries that an admin has listed are missing")
    elif result["listed"]:
        report("complete", f"this node has every entry that admins had listed by {local_time(result['listed'])}")
    else:
        reason = "no admin has listed the entries yet, so completeness cannot be checked"
        report("hint", f"{reason}; admins list new ones every ten minutes")
    if "file" in file_fields:
        report("done", f"the signed documents are in {file_fields['file']}")
    if "invalid" in file_fields:
        report("mesh", f"{result['mesh']}; compare this id with `smeg-cli list-meshes --json` on a member")


def _show_table(entries: Sequence[HistoryRow]) -> None:
    """Scripts may match the columns, and the values of `what`."""
    columns: dict[str, Cell[HistoryRow]] = {
        "WHEN": lambda row: local_time(row["at"]),
        "WHAT": "what",
        "WHO": subject_of,
        "SIGNED BY": signer_of,
        "DETAIL": detail_of,
    }
    show_rows(entries, columns)


def _show_sentences(entries: Sequence[HistoryRow]) -> None:
    """The date is a heading, so that most entries fit on a line. A longer one is wrapped, and never truncated."""
    for day, rows in groupby(entries, key=_day):
        click.echo(day or "at an unknown time")
        for row in rows:
            time_of_day = local_time(row["at"]).partition(" ")[2]
            print_message(sanitise(sentence(row)), f"{time_of_day:5}  ")


def _day(row: HistoryRow) -> str:
    return local_time(row["at"]).partition(" ")[0]
