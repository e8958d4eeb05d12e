"""Checks that every way of installing has to pass."""

from smeg.edges.system.installation import FROM_SOURCE, SOURCES
from tests.machines.machine import Machine
from tests.machines.user import ANYBODY
from tests.machines.watching import files_left, traces_in_the_running_system

DAEMON = "systemctl show --property=MainPID --value smeg-node"
CHANGE_A_SOURCE = "echo >>/root/smegmesh/smeg/commands/argument_limits.py"
_KEPT = ("/etc/smegmesh/", "/var/lib/smegmesh/", "/var/lib/smeg-api/")
_MODULES_WITHOUT_VALID_PYC = b"""
import importlib.machinery, pathlib, sys

class Loader(importlib.machinery.SourceFileLoader):
    def source_to_code(self, data, path):
        print(path)
        return super().source_to_code(data, path)

files = list(pathlib.Path(sys.prefix, "lib").rglob("*.py"))
assert len(files) > 1000
for file in files:
    Loader("module", str(file)).get_code("module")
"""


def traces(machine: Machine) -> str:
    return machine.run("find /opt /var/tmp -mindepth 1 -maxdepth 1 ! -name 'systemd-*'; md5sum /var/lib/dpkg/status")


def check_files(machine: Machine, folder: str) -> None:
    """Everybody can use the installation, only root can change it, and Python has to compile none of its modules."""
    machine.run(f"{ANYBODY} smeg-cli --version; {ANYBODY} smeg-cli manual dns")
    machine.run(f"{ANYBODY} tar -tzf {folder}/{SOURCES} {FROM_SOURCE}")
    machine.run(f"{ANYBODY} {folder}/bin/python -c 'import fastapi, uvicorn, smeg.api.app'")
    share = "/usr/share" if folder.startswith("/usr/lib/") else "/usr/local/share"
    machine.run(f"{ANYBODY} cat {share}/man/man1/smeg-cli.1* {share}/bash-completion/completions/smeg-cli >/dev/null")
    assert machine.run(f"find {folder}/ ! -user root -o ! -group root -o ! -type l -perm /6022") == ""
    assert machine.run(f"{ANYBODY} {folder}/bin/python -", stdin=_MODULES_WITHOUT_VALID_PYC) == ""


def check_only_configuration_and_keys_are_left(machine: Machine, before: set[str]) -> None:
    """`before` is what `Machine.changed_files` returned before the installation. nftables may have come since then."""
    traces = traces_in_the_running_system(machine)
    assert not traces, traces
    machine.run("ls /var/lib/smegmesh/state.db /etc/smegmesh/node.yaml")
    listed = machine.run("cat /var/lib/dpkg/info/*.list").splitlines()
    of_debian = {top + path for path in listed if "smeg" not in path for top in ("", "/usr")}
    of_apt = ("/var/lib/apt/", "/var/log/apt/", "/etc/ld.so.cache")
    left = [path for path in files_left(machine, before | of_debian) if not path.startswith(_KEPT + of_apt)]
    assert not left, left
