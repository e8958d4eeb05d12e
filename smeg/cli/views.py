"""Prints results for people. Missing values are shown as `-`, because the daemon may be of another release.

This file never asks the daemon, and does not decide the exit status.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from math import isfinite

import click

from smeg.cli.tables import (
    ID_SHOWN,
    Cell,
    Row,
    cell_text,
    clean,
    local_time,
    names_of,
    object_of,
    print_labelled,
    rows_of,
    show_fields,
    show_rows,
)


def made_mesh(result: Row) -> None:
    mesh = object_of(result, "mesh")
    show_fields([*((name, cell_text(mesh, name)) for name in ("name", "id")), *_fields(result, "address", "interface")])


def meshes(result: Row) -> None:
    columns: dict[str, Cell] = {
        "NAME": "name",
        "ID": _id("id"),
        "INTERFACE": "interface",
        "MEMBERS": "members",
        "ALIVE": "alive",
        "LEADER": lambda row: str(row.get("leader_name") or _id("leader")(row)),
        "STATE": "state",
    }
    show_rows(rows_of(result, "meshes"), columns, ("LEADER", "ID"))


def members(result: Row) -> None:
    rows = sorted(rows_of(result, "members"), key=lambda row: cell_text(row, "name"))
    if rows:
        empty = {title for title in ("ALIAS", "IPV4") if not any(row.get(title.lower()) for row in rows)}
        columns = {title: cell for title, cell in _MEMBER_COLUMNS.items() if title not in empty}
        show_rows(rows, columns, _OPTIONAL)
    else:
        click.echo("no members", err=True)
    if remarks := [clean(remark) for remark in _remarks(rows)]:
        click.echo("\n" + "\n".join(remarks))
    if statics := rows_of(result, "statics"):
        click.echo()
        show_rows(statics, _STATIC_CLIENT_COLUMNS, _OPTIONAL)


def _remarks(rows: Sequence[Row]) -> Iterator[str]:
    """Remarks on members, for values that are too rare for a column."""
    clients = [row for row in rows if row.get("role") == "client" and row.get("role_reason")]
    for reason in sorted({cell_text(row, "role_reason") for row in clients}):
        names = names_of(row for row in clients if cell_text(row, "role_reason") == reason)
        yield f"client because {reason}: {names}"
    for row in rows:
        if row.get("former_address"):
            until = local_time(row.get("former_until"))
            yield f"{cell_text(row, 'name')} is also at its former address until {until}: {row['former_address']}"


def _admitted_by(row: Row) -> str:
    """The name of the member that admitted this one."""
    admitter = row.get("admitted_by")
    return cell_text(admitter, "name") if isinstance(admitter, Mapping) else ""


def _key_age(row: Row) -> str:
    """The age of the preshared key of the tunnel with a member; empty if it has none."""
    if row.get("preshared_key") in (None, "none"):
        return ""
    return ago(row["preshared_key_age"]) if "preshared_key_age" in row else "yes"


def _path(row: Row) -> str:
    """The path to a member, with its round-trip time and packet loss."""
    path = row.get("path")
    if path is None:
        # Older daemons only report the peers through which a client is reached.
        return _via(row)
    if path == "self" or (path == "direct" and "handshake_age" in row and row["handshake_age"] is None):
        # Without a handshake, it is not known yet whether the tunnel works.
        return ""
    round_trip, loss = row.get("round_trip_ms"), row.get("loss")
    parts = [str(path), str(row.get("relay") or "")]
    parts += [f"{round_trip:.3g} ms"] if isinstance(round_trip, int | float) else []
    parts += [f"{loss:.0%} lost"] if isinstance(loss, int | float) and loss >= 0.01 else []
    return " ".join(word for word in parts if word)


def plan(result: Row) -> None:
    fields = ("interface", "public_key", "listen_port", "mtu")
    described = [(name.replace("_", " "), str(result.get(name, ""))) for name in fields]
    show_fields([*described, *_fields(result, "addresses", "routes")])
    click.echo()
    columns: dict[str, Cell] = {
        "NAME": "name",
        "PUBLIC KEY": "public_key",
        "ENDPOINT": "endpoint",
        "ALLOWED IPS": "allowed_ips",
        "KEEPALIVE": lambda row: str(row.get("keepalive") or "off"),
    }
    show_rows(rows_of(result, "peers"), columns)
    if rows_of(result, "changes"):
        click.echo("\nnot yet applied:")
        changes(result)


def changes(result: Row) -> None:
    if rows := rows_of(result, "changes"):
        show_rows(rows, {"OPERATION": "operation", "ON": "subject", "GAINS": "gains", "LOSES": "loses"})
    else:
        click.echo("nothing would change", err=True)


def routes(result: Row) -> None:
    columns: dict[str, Cell] = {
        "MESH": "mesh",
        "PREFIX": "prefix",
        "VIA": "via",
        "PATH": _joined("path"),
        "BRIDGES": _joined("bridges"),
        "STATE": "state",
        "PARTS": "parts",
        "RULE": "rule",
    }
    show_rows(rows_of(result, "routes"), columns, ("PARTS", "BRIDGES", "PATH", "MESH"))


def offers(result: Row) -> None:
    if rows := rows_of(result, "offers"):
        show_rows(rows, {"INTO": "mesh", "PREFIX": "prefix", "THROUGH": _joined("path"), "BEHIND": "behind"})
    else:
        click.echo("this node advertises nothing", err=True)


def why(result: Row) -> None:
    name = f" ({cell_text(result, 'name')})" if result.get("name") else ""
    click.echo(f"to {clean(cell_text(result, 'destination') + name)}")
    steps = rows_of(result, "steps")
    if not steps and result.get("reached") is True:
        click.echo("this is the node itself")
    for number, step in enumerate(steps, 1):
        mesh = f"  in {cell_text(step, 'mesh')}" if step.get("mesh") else ""
        click.echo(f"{number}  {clean(cell_text(step, 'from') + ' > ' + cell_text(step, 'to') + mesh)}")
        click.echo(f"   {clean(cell_text(step, 'rule'))}")
    if result.get("reached") is not True:
        click.echo(f"not reached: {clean(cell_text(result, 'problem'))}")
    if result.get("path"):
        click.echo()
        _show_path_details(result)


def _show_path_details(result: Row) -> None:
    """Print the path to a member, and the endpoints that were tried."""
    age, size = result.get("path_age", result.get("silent")), result.get("packet_size")
    fields = {
        "path": _path(result),
        "reason": str(result.get("reason") or ""),
        "since": "" if age is None else ago(age),
        "largest packet": f"{size} bytes" if size else "",
        "preshared key": _preshared(result),
    }
    show_fields([(name, value) for name, value in fields.items() if value])
    if rows := rows_of(result, "endpoints"):
        click.echo()
        show_rows(rows, {"ENDPOINT": "endpoint", "TRIED BY": "by", "RESULT": "result", "WHEN": _age("age")})


def _preshared(row: Row) -> str:
    """The state of the preshared key of the tunnel with a member."""
    state, age = row.get("preshared_key"), row.get("preshared_key_age")
    if state in (None, "none"):
        reason = row.get("preshared_key_reason")
        return f"none: {reason}" if reason else str(state or "")
    agreed = "from before smeg-node started" if age is None else f"agreed on {ago(age)}"
    return agreed if state == "used" else f"{agreed}, used from the next handshake on"


def status(result: Row) -> None:
    healthy = "healthy" if result.get("healthy") is True else "not healthy"
    gossip, dns = object_of(result, "gossip"), object_of(result, "names")
    show_fields(
        [
            ("state", healthy),
            *_fields(result, "name", "node", "version"),
            ("uptime", _duration(result.get("uptime"))),
            *([("gossip", _gossip(gossip))] if gossip else []),
            *([("names", _dns(dns))] if dns else []),
            *(("role", _role(row)) for row in rows_of(result, "meshes") if row.get("role_reason")),
        ]
    )
    for key, label, colour in (("problems", "problem", "red"), ("notes", "note", "yellow")):
        for problem in rows_of(result, key):
            print_labelled(label, cell_text(problem, "message"), colour)
            if problem.get("hint"):
                print_labelled("hint".rjust(len(label)), cell_text(problem, "hint"), "cyan")
    if rows := rows_of(result, "meshes"):
        click.echo()
        columns: dict[str, Cell] = {
            "NAME": "name",
            "ID": _id("id"),
            "INTERFACE": "interface",
            "ADDRESS": "address",
            "MEMBERS": "members",
            "ALIVE": "alive",
            "STATE": "state",
        }
        via: dict[str, Cell] = {"VIA": _via} if any(row.get("via") for row in rows) else {}
        show_rows(rows, {**columns, **via}, ("ID", "INTERFACE"))
    failing = [row for row in rows_of(result, "actors") if row.get("state") != "running" or row.get("last_error")]
    if failing:
        click.echo()
        show_rows(failing, {"NAME": "name", "STATE": "state", "RESTARTS": "restarts", "LAST ERROR": "last_error"})


def _role(mesh: Row) -> str:
    """The role of this node in a mesh, and the reason for it."""
    return f"{cell_text(mesh, 'role')} in {cell_text(mesh, 'name')}: {cell_text(mesh, 'role_reason')}"


def _gossip(gossip: Row) -> str:
    """The port and the number of connections. Dropped messages are only in the metrics, because most of them do not
    indicate a problem."""
    count = cell_text(gossip, "connections")
    return f"port {cell_text(gossip, 'port')}, {count} connection{'s' * (count != '1')}"


def _dns(names: Row) -> str:
    at = cell_text(names, "served") if names.get("served") else "no address"
    parts = f"at {at}, {cell_text(names, 'queries')} queries"
    return f"{parts}, {names['dropped']} dropped" if names.get("dropped") else parts


def _fields(result: Row, *names: str) -> list[tuple[str, str]]:
    return [(name, cell_text(result, name)) for name in names]


def _via(row: Row) -> str:
    return " ".join(cell_text(each, "name") for each in rows_of(row, "via"))


def _joined(name: str) -> Callable[[Row], str]:
    return lambda row: " > ".join(map(str, row.get(name) or ())) or "-"


def _id(name: str) -> Callable[[Row], str]:
    return lambda row: cell_text(row, name)[:ID_SHOWN]


def _age(name: str) -> Callable[[Row], str]:
    return lambda row: ago(row.get(name))


def _size(name: str) -> Callable[[Row], str]:
    return lambda row: size(row.get(name))


def ago(value: object) -> str:
    return "-" if value is None else f"{_duration(value)} ago"


def _duration(value: object) -> str:
    """A duration in seconds as text, in its two largest units."""
    if not isinstance(value, int | float) or not isfinite(value):
        return "-"
    left, parts = int(value), []
    for unit, length in (("d", 86400), ("h", 3600), ("m", 60), ("s", 1)):
        count, left = divmod(left, length)
        if count:
            parts.append(f"{count}{unit}")
    return " ".join(parts[:2]) or "0s"


def size(value: object) -> str:
    if not isinstance(value, int | float) or not isfinite(value):
        return "-"
    number, unit = float(value), "B"
    for unit in ("B", "KiB", "MiB", "GiB", "TiB"):
        if number < 1024 or unit == "TiB":
            break
        number /= 1024
    return f"{number:.0f} {unit}" if unit == "B" else f"{number:.1f} {unit}"


_MEMBER_COLUMNS: Mapping[str, Cell] = {
    "NAME": "name",
    "ALIAS": "alias",
    "NODE": _id("node"),
    "ADDRESS": "address",
    "ROLE": "role",
    "STATE": "state",
    "": lambda row: ",".join(mark for mark in ("self", "leader") if row.get(mark) is True),
    "PATH": _path,
    "ENDPOINTS": "endpoints",
    "HANDSHAKE": _age("handshake_age"),
    "RECEIVED": _size("received"),
    "SENT": _size("sent"),
    "ADMITTED BY": _admitted_by,
    "PRESHARED KEY": _key_age,
    "IPV4": "ipv4",
}
_STATIC_CLIENT_COLUMNS: Mapping[str, Cell] = {
    "DEVICE": "name",
    "ADDRESS": "address",
    "STATE": "state",
    "VIA": "via",
    "HANDSHAKE": _age("handshake_age"),
    "RECEIVED": _size("received"),
    "SENT": _size("sent"),
}
_OPTIONAL = ("PRESHARED KEY", "ADMITTED BY", "SENT", "RECEIVED", "NODE", "ENDPOINTS", "HANDSHAKE", "ROLE", "IPV4",
             "ALIAS", "")  # fmt: skip
"""The columns that a narrow terminal can do without, the least important first."""
