"""Names the command that installs a missing tool on this host, from the table that `make` uses. It installs nothing."""

from pathlib import Path

from smeg.edges.system.commands import run

_TABLE = Path(__file__).parents[1] / "packaging" / "package-names.sh"
_LOOK_UP = '. "$0"; name=$(local_name "$1"); [ -z "$name" ] || install_command "$name"'


def install_hint(debian_package: str) -> str:
    command = run(["sh", "-c", _LOOK_UP, str(_TABLE), debian_package]).output.strip()
    return f"run `{command}`" if command else f"get the package that Debian calls {debian_package}"
