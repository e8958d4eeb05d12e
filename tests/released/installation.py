"""Installs smegmesh on whole machines, and describes the files that this leaves outside the state folder.

The laptop has installed the tar file, and adds the server `web` over ssh. The server's daemon runs under systemd with
its own user, and has accepted an outside domain.
"""

from typing import Any

from tests.machines.bed import Bed
from tests.machines.logins import answer_to, boot_server, members
from tests.machines.machine import Machine

PREFIX = "/opt/smegmesh"
UNITS = "/usr/local/lib/systemd/system"
ACCEPTED_NAMES = "/etc/smegmesh/accepted-names"
OUTSIDE_NAME = "wiki.example.org"
SSH_USER, SSH_PORT = "admin", 2222
"""ssh would use neither of these by itself, so only the saved login leads to the server."""
SSH_KEY = "/home/alice/key.pub"
"""Selects the key in alice's agent. Since release 6, `add` takes `-i` and saves it."""
_LIST_FILES = f"""
list() {{ find "$@" -printf '%p\\t%y\\t%u\\t%m\\t%l\\n'; }}
list {PREFIX} /etc/smegmesh /var/lib/smegmesh /run/smegmesh -maxdepth 0
list {PREFIX}/bin {PREFIX}/libexec {PREFIX}/install {PREFIX}/manifest /etc/smegmesh /run/smegmesh/control.sock
list /usr/local /etc/systemd/system -path '*smeg*'
"""
_TEXTS = (f"{PREFIX}/install", f"{PREFIX}/manifest", f"{UNITS}/smeg-node.service", ACCEPTED_NAMES)


def add_server(bed: Bed, laptop: Machine, *options: str) -> Machine:
    """Boot the server, add it from the laptop with these options, and wait until it finds `OUTSIDE_NAME`."""
    web = boot_server(bed, laptop, "web")
    web.run(f"echo 'Port {SSH_PORT}' >/etc/ssh/sshd_config.d/port.conf; systemctl restart ssh")
    answer_to(laptop, f"sudo smeg-cli add ssh://{SSH_USER}@{web.address}:{SSH_PORT} {' '.join(options)}")
    laptop.run(f"smeg-cli name add {OUTSIDE_NAME} laptop")
    web.run("smeg-cli name accept example.org")
    web.eventually(f"grep {OUTSIDE_NAME} /etc/hosts")
    return web


def layout(machine: Machine) -> dict[str, dict[str, str]]:
    """The kind, owner, mode and link target of each file on which people, units or another version may rely."""
    rows = (line.split("\t") for line in machine.run(_LIST_FILES).splitlines())
    return {path: dict(zip(("kind", "owner", "mode", "target"), facts, strict=True)) for path, *facts in rows}


def describe(laptop: Machine, web: Machine) -> dict[str, Any]:
    """The files of the server, and the login that the laptop has saved for the server."""
    member = members(laptop)["web"]
    (login,) = laptop.run(f"cd /home/alice; find .ssh -name {member['node']}").split()
    return {
        "layout": layout(web),
        "texts": {path: web.run(f"cat {path}") for path in _TEXTS},
        "check": web.run(f"{PREFIX}/install check"),
        "node": member["node"],
        "address": member["address"],
        "host_key": web.run("cut -d ' ' -f 1,2 /etc/ssh/ssh_host_ed25519_key.pub").strip(),
        "login": {"path": login, "text": laptop.run(f"cat /home/alice/{login}")},
    }
