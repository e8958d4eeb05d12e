"""Measures the memory and the wake-ups of all processes of an idle client, beside those of the newest release.

The client runs as the installed service does: as a user of its own, with a root helper that writes a hosts file. Each
version has a mesh without an ACL and one with it, which adds the table holder. All four run at the same time.
"""

import os
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

from actors.root_helper.privilege_separation import OWN_USER_VARIABLE
from scenarios.real.hosts import World
from smeg.edges.system.daemon_user import USER_NAME
from smeg.errors import LocalError
from tests.helpers.closed_folders import show_to_all
from tests.helpers.left_out import need
from tests.helpers.nodes import Node
from tests.measuring.checkouts import compared
from tests.measuring.costs import SETTLE_SECONDS
from tests.measuring.processes import joint_mib, processes_of, wake_ups
from tests.measuring.watching import wait_until
from tests.released.kept import NEWEST
from tests.released.programs import SOURCES, compile_sources, install, launcher

MESH = "home"
RULES = "allow: [{from: all, ports: 22}]"
_NAMES = {"smeg-node": "the daemon", "smeg-root": "the root helper", "wireguard-go": "wireguard-go"}
_MIB, _RATE = "{:.1f} MiB", "{:.1f} a second"
_ADD_USER = f"""(grep -v '^{USER_NAME}:' /etc/passwd; echo {USER_NAME}:x:64999:64999::/:/bin/false) >/run/passwd
chmod 644 /run/passwd; mount --bind /run/passwd /etc/passwd; install -m 644 /dev/null /run/hosts"""

Processes = dict[str, int]
"""The PID of each part of the service."""


def measure(peers: int, seconds: int) -> Iterator[tuple[str, str]]:
    """`seconds` is how long the wake-ups are counted. Raises `LocalError`."""
    if os.geteuid() != 0:
        raise LocalError("no-permission", "only root can start a root helper", "run this as root")
    with ExitStack() as stack, ThreadPoolExecutor() as threads:
        versions = (), _install_release(Path(stack.enter_context(TemporaryDirectory())))
        forming = {
            name: [threads.submit(_form, stack.enter_context(World()), peers, each, rules) for each in versions]
            for name, rules in (("without rules", ""), ("with rules", RULES))
        }
        clients = {name: [each.result() for each in pair] for name, pair in forming.items()}
        time.sleep(SETTLE_SECONDS)
        services = {name: [_processes(client) for client in pair] for name, pair in clients.items()}
        at_first = {pid: wake_ups(pid) for pair in services.values() for each in pair for pid in each.values()}
        time.sleep(seconds)
        rates = {pid: (wake_ups(pid) - count) / seconds for pid, count in at_first.items()}
        for name, pair in services.items():
            today, before = (_figures(each, rates) for each in pair)
            for (figure, form), value in today.items():
                yield f"{name}: {figure}", compared(value, before.get((figure, form), 0), form, "release")


def _install_release(folder: Path) -> list[str]:
    """Returns its launcher. It gets its own wireguard-go, because each version patches that program."""
    need("go")
    folder.chmod(0o755)
    environment = install(NEWEST, folder)
    compile_sources(folder / "source")
    script, program = folder / "source/smeg/edges/netstack/go/patched-go.sh", folder / "bin/wireguard-go"
    subprocess.run(["sh", script, "build", "-o", program, "golang.zx2c4.com/wireguard"], check=True)
    return launcher(environment)


def _figures(service: Processes, rates: Mapping[int, float]) -> dict[tuple[str, str], float]:
    """Each value by its name and format."""
    figures = {("memory of the service", _MIB): joint_mib(service.values())}
    counted: list[int] = []
    for part, pid in service.items():
        figures[f"of which {part} adds", _MIB] = joint_mib([*counted, pid]) - joint_mib(counted)
        counted.append(pid)
    figures["wake-ups of the service", _RATE] = sum(rates[pid] for pid in service.values())
    return figures | {(f"wake-ups of {part}", _RATE): rates[pid] for part, pid in service.items()}


def _form(world: World, peers: int, version: Sequence[str], rules: str) -> Node:
    """Returns the client of a new mesh."""
    backend = world.wireguard()
    founder, *others = (Node(world.host(f"peer{number}"), backend, heartBeatInterval=None) for number in range(peers))
    client = Node(
        world.host("client"),
        backend,
        heartBeatInterval=None,
        role="client",
        publicEndpoint=None,
        stateDir="/run/state",
        hostsFile="/run/hosts",
    )
    for folder in (sys.base_prefix, SOURCES):
        show_to_all(client.host, folder)
    client.host.run(["sh", "-ec", _ADD_USER])

    for peer in (founder, *others):
        peer.start(*version)
    client.start("env", f"{OWN_USER_VARIABLE}=yes", *version)
    address = founder.ask("new-mesh", MESH)["address"]  # Unlike the request, the command turns IPv4 on.
    for node in (*others, client):
        node.call("join-mesh", token=founder.call("invite", mesh=MESH)["token"])
    wait_until(lambda: client.pings(address), "the client reaches the founder")
    if rules:
        founder.call("rules-apply", mesh=MESH, text=rules)
    return client


def _processes(client: Node) -> Processes:
    found = {}
    for pid in processes_of(client.host):
        name = Path(f"/proc/{pid}/comm").read_text().strip()
        if name in _NAMES:
            found[_NAMES[name]] = pid
        elif b"/table_holder.py\0" in Path(f"/proc/{pid}/cmdline").read_bytes():
            found["the table holder"] = pid
    if "the root helper" not in found:
        raise LocalError("no-permission", f"the client has no root helper:\n{client.log()}")
    return {"the daemon": found["the daemon"]} | found  # It comes first, so shared pages count as its own.
