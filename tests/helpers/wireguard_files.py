"""Gives `wg-quick` its files in /etc/wireguard, because Ubuntu's AppArmor profiles let it and `wg` open no others.

`wg` itself can also read a pipe, as `/dev/stdin`.
"""

from pathlib import Path

from scenarios.real.hosts import Host

_OWN_FOLDER = """
mkdir -p -m 700 wireguard
[ /etc/wireguard -ef wireguard ] || mount --bind wireguard /etc/wireguard
"""


def wg_quick_file(host: Host, interface: str) -> Path:
    """The file that `wg-quick up INTERFACE` reads on this host. The machine's own /etc/wireguard stays untouched."""
    host.run(["sh", "-ec", _OWN_FOLDER])
    return host.folder / "wireguard" / f"{interface}.conf"
