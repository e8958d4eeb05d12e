"""Lets other users than root run the programs of a checkout on a test host."""

from pathlib import Path

from scenarios.real.hosts import Host


def show_to_all(host: Host, folder: str | Path) -> None:
    """On this host, hide the rest of a closed parent, such as root's home around its Python."""
    if closed := [parent for parent in Path(folder).parents if not parent.stat().st_mode & 1]:
        script = 'at=$(mktemp -dp /run); mount --bind "$1" $at; mount -t tmpfs none "$2"; mkdir -p "$1"'
        host.run(["sh", "-ec", script + '; mount --bind $at "$1"', "sh", str(folder), str(closed[-1])])
