"""Fills the state folder of a real daemon by using every feature that saves something."""

import os
import signal

from scenarios.real.hosts import World
from smeg.documents.keys import wireguard_text
from tests.edges.damage_matrix import add_files_of_other_programs
from tests.helpers.child_calls import call_on
from tests.helpers.nodes import Node, all_at_once, wait_for


def node_with_full_state(world: World) -> Node:
    """It is as after a power failure. It is the admin of `home`, a member of `work`, and was evicted from `old`."""
    patient = {"heartBeatInterval": 600, "suspectAfter": 12}
    gate = Node(world.host("gate"), world.wireguard(), name=None, hostsFile="/run/home/hosts", **patient)
    hub = Node(world.host("hub"), "dry-run", **patient)
    gate.host.run(["sh", "-ec", "touch hosts; ip link add lan type bridge; ip address add 192.168.7.1/24 dev lan"])
    gate.host.run(["ip", "link", "set", "lan", "up"])
    all_at_once(node.start for node in (gate, hub))
    gate.call("new-mesh", name="home")
    for mesh in ("work", "old"):
        hub.call("new-mesh", name=mesh)
        gate.call("join-mesh", token=hub.call("invite", mesh=mesh)["token"])
    hub.call("evict", mesh="old", node="gate")
    wait_for("it is evicted", lambda: len(gate.call("list-meshes")["meshes"]) == 2, 10)
    # The key stays planned, because its admin still counts as alive, but never signs it.
    os.kill(hub.daemon.pid, signal.SIGSTOP)
    gate.call("rotate-key", mesh="work", overlap=3600)
    hub.kill9()

    gate.ask_in_process("rules", "apply", "home", "-", input="allow: [{from: all, to: all, ports: [22]}]")
    gate.call("rename", name="door")
    gate.call("bridge", on=True)
    gate.ask_in_process("name", "accept", "home", "office.lan")
    gate.call("share", network="192.168.7.0/24", site="oslo", translated=True)
    gate.call("exit", use=True, node="a" * 52, or_direct=False)
    gate.call("root-exported", mesh="home")
    gate.call("backup-written", meshes=[row["id"] for row in gate.call("list-meshes")["meshes"]])
    gate.call("add-device", mesh="home", name="lost", wireguard=wireguard_text(b"l" * 32))
    gate.call("delete-static", mesh="home", name="lost")
    gate.call("rotate-key", mesh="home", overlap=3600)
    state = gate.host.folder / "state"
    for name in ("former.key", "short-names.json"):
        wait_for(f"there is {name}", lambda name=name: any(state.rglob(name)), 10)
    gate.stop(signal.SIGUSR1)
    for interface in gate.interfaces():
        gate.host.run(["ip", "link", "delete", interface], check=False)
    call_on(gate.host, add_files_of_other_programs)
    return gate
