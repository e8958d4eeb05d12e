"""Implements `smeg-cli members`, which prints a table of a mesh's members and devices (`statics` in the JSON).

A row's `state` comes from the failure detector. It is `daemon-down` if only the host answers, and `quarantined` if the
member's token was used more often than allowed. Its `condition` is the same, except that it is `unreachable` if packets
do not reach a live member. Its `presence` is online, offline or disabled.
"""

import sys
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import cast, get_args

import click

from smeg.cli.output import (
    Cell,
    ago,
    cell_text,
    local_time,
    name_and_id,
    names_of,
    print_message,
    relay_names,
    sanitise,
    short_id,
    show_rows_unwrapped,
    show_truncated_table,
    size_text,
    terminal_width,
)
from smeg.cli.parameters import mesh_argument, one_of
from smeg.cli.program import with_settings
from smeg.cli.settings import CliSettings
from smeg.commands.members import (
    MEMBERS,
    AbsentMachine,
    DeviceRow,
    MemberList,
    MemberRow,
    MembersRequest,
    MemberState,
    PathFields,
)
from smeg.commands.values import NEVER
from smeg.model.settings.owners import ordinary_tags
from smeg.util.notation import rough_duration

STATES = get_args(MemberState)
_STATE_CHOICES = ("online", "offline", "disabled", *STATES)
_MIN_LOSS_SHOWN = 0.01
_MIN_WIDTH_FOR_LAST_SEEN = 72


@click.command()
@mesh_argument
@click.option("--state", "states", type=one_of(_STATE_CHOICES), multiple=True, metavar="STATE",
              help=f"Show only members in this state: {', '.join(_STATE_CHOICES)}. Can be repeated.")  # fmt: skip
@click.option("--owner", metavar="NAME", help="Show only the machines of this person. Implies --all.")
@click.option(
    "--all", "absent", is_flag=True, help="Also show the machines that have left or are hidden, but could return."
)
@click.option("--wide", is_flag=True, help="Show all columns, also on a terminal.")
@with_settings
def members(
    settings: CliSettings,
    mesh: str,
    states: tuple[str, ...],
    wide: bool,
    owner: str | None = None,
    absent: bool = False,
) -> None:
    """List the members of MESH: online or offline, direct or relayed.

    PATH is `direct`, `relay NAME` (through that peer), `tcp` (WireGuard over TCP, where UDP is blocked) or `none`.
    States and paths are as this node sees them.

    A terminal gets one short line for each member and device, and a pipe gets all columns.
    """
    is_short = sys.stdout.isatty() and not wide
    if absent and states:
        raise click.UsageError("--all and --state exclude each other")
    request = MembersRequest(mesh=mesh, owner=owner)
    if absent:
        request["all"] = True
    settings.show(_members_in(settings, request, states), _show_overview if is_short else show_members)


def _members_in(settings: CliSettings, request: MembersRequest, states: Sequence[str]) -> MemberList:
    """The daemon filters only by `STATES`. Filtering by presence (online, offline, disabled) is done here."""
    if states and set(states) <= set(STATES):
        return settings.ask(MEMBERS({**request, "state": cast("list[MemberState]", list(states))}))
    result = settings.ask(MEMBERS(request))
    if states:
        result["expired"] = []
        result["absent"] = []
        result["members"] = [row for row in result["members"] if _is_in_state(row, states)]
        result["statics"] = [row for row in result["statics"] if _is_in_state(row, states)]
    return result


def _is_in_state(row: MemberRow | DeviceRow, states: Sequence[str]) -> bool:
    return row["state"] in states or row["presence"] in states


def _show_overview(result: MemberList) -> None:
    """Print one line per member and device. STATE and PATH share a cell, so an offline member's state can use both."""
    rows: list[MemberRow | DeviceRow] = [*result["members"], *result["statics"]]
    if not rows:
        show_members(result)
        return

    rows.sort(key=lambda row: cell_text(row, "name"))
    address_field = "ipv4" if any(row.get("ipv4") for row in rows) else "address"
    has_room = terminal_width() >= _MIN_WIDTH_FOR_LAST_SEEN
    states = [presence_text(row, in_full=has_room) for row in rows]
    # The long states, such as "offline, last seen 2 h ago", do not widen the column.
    width = max(len(state) for state in ("STATE", *states) if "," not in state)
    heading = f"{'STATE':{width}}  PATH"

    lines = []
    for row, state in zip(rows, states, strict=True):
        name = cell_text(row, "name")
        if "node" in row:  # Only members have a node id.
            path = _short_path(cast("MemberRow", row))
        else:
            name = f"{name} (device)"
            path = f"via {cell_text(row, 'via')}"
        has_path = row["presence"] not in ("offline", "disabled")
        state_and_path = f"{state:{width}}  {path}".rstrip() if has_path else state
        lines.append([name, cell_text(row, address_field), state_and_path, _tags(row)])

    # Each (column, minimum width) is applied in turn until the table fits. A width of 0 drops the column.
    truncations = (("TAGS", 16), (heading, 27), ("NAME", 24), ("TAGS", 8), (heading, 27 if has_room else 17),
                   ("NAME", 12), ("TAGS", 0), (heading, 7), ("NAME", 6))  # fmt: skip
    show_truncated_table(["NAME", address_field.upper(), heading, "TAGS"], lines, truncations)
    _show_footnotes([*_end_footnotes(rows), *_expired_footnotes(result)])
    _show_absent(result)


def _show_absent(result: MemberList) -> None:
    if rows := result["absent"]:
        click.echo()
        show_rows_unwrapped(rows, _ABSENT_COLUMNS)


def _expiry(row: MemberRow | DeviceRow) -> int | None:
    """A device may also have a final expiry, from `--expires`."""
    final = cast("DeviceRow", row)["expires"] if "first_peer" in row else NEVER
    earlier = min(row["ends"] or NEVER, final)
    return earlier if earlier < NEVER else None


def _end_footnotes(rows: Sequence[MemberRow | DeviceRow]) -> Iterator[str]:
    by_end: defaultdict[tuple[str, str], list[MemberRow | DeviceRow]] = defaultdict(list)
    for row in rows:
        if ends := _expiry(row):
            verb = "expired" if ends <= time.time() else "ends"
            by_end[local_time(ends), verb].append(row)
    return (f"access {verb} on {end}: {names_of(by_end[end, verb])}" for end, verb in sorted(by_end))


def _expired_footnotes(result: MemberList) -> Iterator[str]:
    for row in result["expired"]:
        yield f"access expired on {local_time(row['ends'])}: {name_and_id(row['name'], row['node'])}"


def _show_footnotes(footnotes: Sequence[str]) -> None:
    if footnotes:
        print_message("\n" + "\n".join(map(sanitise, footnotes)))


def presence_text(row: MemberRow | DeviceRow, in_full: bool = True) -> str:
    """Whether a member or device is online or, for an online member that does not work, the reason."""
    presence = row["presence"]
    condition = row["condition"]
    last_seen = row["last_seen"]
    ends = row["ends"]
    if presence == "offline" and last_seen:
        age = rough_duration(time.time() - last_seen)
        return f"offline, last seen {age} ago" if in_full else f"offline, {age} ago"
    if presence == "disabled" and ends and ends <= time.time():
        return "expired"
    if presence == "online" and condition == "unreachable":
        return "unreachable"
    is_member = "node" in row  # The state of a device is that of its peer.
    if is_member and condition in ("daemon-down", "quarantined"):
        return cell_text(row, "state")
    return presence


def _short_path(row: MemberRow) -> str:
    if row["self"]:
        return "this machine"
    return " ".join(_path_words(row)) if "path" in row else relay_names(row)


def _tags(row: MemberRow | DeviceRow | AbsentMachine) -> str:
    """The owner comes first, as the rules name it."""
    owner = [f"user:{row['owner']}"] if "owner" in row else []
    return ",".join([*owner, *ordinary_tags(row["tags"])])


def _state(row: MemberRow | DeviceRow) -> str:
    """In a pipe, this is the JSON field `state`, which scripts rely on."""
    return presence_text(row) if sys.stdout.isatty() else cell_text(row, "state")


def show_members(result: MemberList) -> None:
    rows = sorted(result["members"], key=lambda row: cell_text(row, "name"))
    if rows:
        columns = dict(_MEMBER_COLUMNS)
        for title, field in _OPTIONAL_COLUMNS.items():
            if not any(row.get(field) for row in rows):
                del columns[title]
        show_rows_unwrapped(rows, columns)
    elif not (result["statics"] or result["expired"] or result["absent"]):
        click.echo("no members", err=True)
    _show_footnotes([*_footnotes(rows), *_end_footnotes(result["statics"]), *_expired_footnotes(result)])
    if devices := result["statics"]:
        click.echo()
        show_rows_unwrapped(devices, _DEVICE_COLUMNS if sys.stdout.isatty() else _PIPED_DEVICE_COLUMNS)
    _show_absent(result)


def _footnotes(rows: Sequence[MemberRow]) -> Iterator[str]:
    """Footnotes for values that are too rare for a column."""
    clients = [row for row in rows if row["role"] == "client" and row["role_reason"]]
    for reason in sorted({cell_text(row, "role_reason") for row in clients}):
        names = names_of(row for row in clients if cell_text(row, "role_reason") == reason)
        yield f"client because {reason}: {names}"
    for row in rows:
        if row.get("former_address"):  # After a key rotation, the old address works for a while.
            until = local_time(row.get("former_until"))
            yield f"{cell_text(row, 'name')} is also at its former address until {until}: {row['former_address']}"


def _preshared_key_age(row: MemberRow) -> str:
    if row.get("preshared_key") in (None, "none"):
        return ""
    return ago(row["preshared_key_age"]) if "preshared_key_age" in row else "yes"


def _path_words(row: PathFields) -> list[str]:
    path = row.get("path")
    # Without a handshake, it is not known yet whether the tunnel works. The responses of `why` lack this field.
    lacks_handshake = "handshake_age" in row and row.get("handshake_age") is None
    if path is None or path == "self" or (path == "direct" and lacks_handshake):
        return []
    return [path, row["relay"]] if row.get("relay") else [path]


def path_with_rtt(row: PathFields) -> str:
    words = _path_words(row)
    round_trip = row.get("round_trip_ms")
    if words and isinstance(round_trip, int | float):
        words.append(f"{round_trip:.3g} ms")
    return " ".join(words)


def loss_text(row: PathFields) -> str:
    loss = row.get("loss")
    if not _path_words(row) or not isinstance(loss, int | float):
        return ""
    return f"{loss:.0%}" if loss >= _MIN_LOSS_SHOWN else ""


def path_text(row: PathFields) -> str:
    return f"{path_with_rtt(row)} {loss_text(row)} lost" if loss_text(row) else path_with_rtt(row)


_MEMBER_COLUMNS: Mapping[str, Cell[MemberRow]] = {
    "NAME": "name",
    "ALIAS": "alias",
    "NODE": lambda row: short_id(row, "node"),
    "ADDRESS": "address",
    "ROLE": "role",
    "STATE": _state,
    # The marks "self" and "leader" have no heading.
    "": lambda row: ",".join(mark for mark in ("self", "leader") if row.get(mark) is True),
    # Without a path, show the peers through which a client is reached.
    "PATH": lambda row: path_text(row) if "path" in row else relay_names(row),
    "ENDPOINTS": "endpoints",
    "HANDSHAKE": lambda row: ago(row["handshake_age"]),
    "RECEIVED": lambda row: size_text(row["received"]),
    "SENT": lambda row: size_text(row["sent"]),
    "ADMITTED BY": lambda row: cell_text(row["admitted_by"] or {}, "name"),
    "PRESHARED KEY": _preshared_key_age,
    "IPV4": "ipv4",
    "VERSION": "version",
    "DEAD SINCE": lambda row: local_time(row["dead_since"]),
    "TAGS": _tags,
    "ACCESS ENDS": lambda row: local_time(row["ends"]),
}
_OPTIONAL_COLUMNS = {
    "ALIAS": "alias", "IPV4": "ipv4", "VERSION": "version", "DEAD SINCE": "dead_since", "ACCESS ENDS": "ends",
}  # fmt: skip
"""The columns that are omitted if no member has a value in the given field."""
_DEVICE_COLUMNS: Mapping[str, Cell[DeviceRow]] = {
    "DEVICE": "name",
    "ADDRESS": "address",
    "STATE": _state,
    "VIA": "via",
    "HANDSHAKE": lambda row: ago(row["handshake_age"]),
    "RECEIVED": lambda row: size_text(row["received"]),
    "SENT": lambda row: size_text(row["sent"]),
    "TAGS": _tags,
}
_PIPED_DEVICE_COLUMNS: Mapping[str, Cell[DeviceRow]] = {**_DEVICE_COLUMNS, "PRESENCE": "presence"}
"""In a pipe, STATE does not tell that a device has disconnected. The added column is last, so that no other moves."""
_ABSENT_COLUMNS: Mapping[str, Cell[AbsentMachine]] = {
    "ABSENT": lambda row: f"{row['name']}.{row['peer']}" if "peer" in row else row["name"],
    "ID": lambda row: row["id"] if "peer" in row else short_id(row, "id"),
    "STATE": "state",
    "TAGS": _tags,
    "ACCESS ENDS": lambda row: local_time(row["ends"]),
}
