"""A `busctl` that answers as systemd-resolved does. Debian's stable releases have no version with delegates."""

import json
from collections.abc import Mapping, Sequence
from ipaddress import ip_address
from pathlib import Path

ROOT = "/org/freedesktop/resolve1"
NO_SERVER = [0, 0, [], 0, ""]
_PROGRAM = """#!/bin/sh
cd "$(dirname "$0")"
case $1$2 in
  --version) cat version ;;
  *call) cat delegates >&$(cat stream); [ $(cat stream) = 1 ] ;;
  *) cat "${4##*/}" ;;
esac
"""


def listed(address: str, port: int = 0, link: int = 0) -> list:
    parsed = ip_address(address)
    return [link, 2 if parsed.version == 4 else 10, list(parsed.packed), port, ""]


def write_busctl(
    folder: Path,
    version: int,
    servers: Sequence[list] = (),
    fallback: Sequence[list] = (),
    delegates: Mapping[str, tuple[list, list[str], bool]] = {},
    tls: str = "no",
) -> None:
    """A delegate has a server, domains, and whether it is a default route."""

    def properties(name: str, *values: object) -> None:
        (folder / name).write_text("".join(f"{json.dumps({'data': value})}\n" for value in values))

    properties("resolve1", servers, fallback, NO_SERVER, [], tls)
    for name, (server, domains, is_default_route) in delegates.items():
        properties(name, [server], NO_SERVER, [[domain, True] for domain in domains], is_default_route)
    if version >= 258:
        properties("delegates", [[[name, f"{ROOT}/dns_delegate/{name}"] for name in delegates]])
    else:
        (folder / "delegates").write_text("Call failed: Unknown method ListDelegates or interface Manager.\n")
    (folder / "stream").write_text("1" if version >= 258 else "2")
    (folder / "version").write_text(f"systemd {version} ({version}.1-1)\n+PAM\n")
    (folder / "busctl").write_text(_PROGRAM)
    (folder / "busctl").chmod(0o755)
