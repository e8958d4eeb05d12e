"""Shows a mesh on a machine that forbids namespaces: one of three daemons on loopback is killed, and starts again.

These hosts share the real machine's folders, so they never run `up`, which would change it.
"""

import socket
import time
from collections.abc import Sequence
from contextlib import ExitStack
from functools import partial
from itertools import permutations

from scenarios.demo.transcript import (
    AnyHost,
    Failed,
    heading,
    members,
    offer_shell,
    print_log,
    say,
    sees,
    show,
    show_and_run,
    show_at_terminal,
    succeeds,
    wait,
)
from scenarios.real.hosts import Host, Process
from scenarios.real.loopback import LoopbackProcess, LoopbackWorld
from smeg.errors import Problem

NAMES = ("alice", "bob", "carol")
MESH = "demo"
LOOPBACK_CONFIG = """\
gossipAddress: 127.0.0.1
gossipPort: 0
publicEndpoint: 127.0.0.1
heartBeatInterval: 1
backend: dry-run
"""


def demonstrate_in_userspace(obstacle: Problem) -> None:
    say(f"This demo uses userspace networking, because {obstacle.message}.")
    with LoopbackWorld() as world:
        heading("Three real daemons on loopback, with WireGuard tunnels in userspace")
        hosts = [world.host(name) for name in NAMES]
        with ExitStack() as reserved:
            for host in hosts:
                placeholder = reserved.enter_context(socket.create_server(("127.0.0.1", 0)))
                _, port = placeholder.getsockname()
                config = LOOPBACK_CONFIG.replace("dry-run", "netstack")
                (host.folder / "node.yaml").write_text(f"{config}role: peer\nsocksPort: {port}\n")
        run_steps(hosts, in_userspace=True)
    say("The daemons are gone, and nothing is left behind.")


def demonstrate_without_tunnels(obstacle: Problem) -> None:
    remedy = f"To get the real demo, {obstacle.hint}"
    say(f"No packet is sent through a tunnel in this demo, because {obstacle.message}. {remedy}")
    with LoopbackWorld() as world:
        heading("Three real daemons on loopback, without tunnels")
        hosts = [world.host(name) for name in NAMES]
        for host in hosts:
            (host.folder / "node.yaml").write_text(LOOPBACK_CONFIG)
        run_steps(hosts)
    say(f"The daemons are gone, and nothing is left behind.\nNo packet was sent through a tunnel. {remedy}")


def run_steps(hosts: Sequence[AnyHost], in_userspace: bool = False) -> None:
    """Run all steps of the demo on three configured hosts. Pings are sent only if the hosts have tunnels."""
    started = time.monotonic()
    alice, bob, carol = hosts
    has_tunnels = isinstance(alice, Host) or in_userspace
    try:
        daemons = {host.name: start_node(host) for host in hosts}

        heading("A mesh, and an invitation to it")
        create_mesh(hosts)
        addresses = members(alice, "address")
        if has_tunnels:
            heading("Every pair talks over the mesh")
            ping_all(hosts, addresses)

        heading("A daemon is killed: its host refuses connections, and the others know at once")
        show(bob, f"kill -9 {daemons[bob.name].inside_pid}")
        daemons[bob.name].kill9()
        for host in (alice, carol):
            wait(host, f"{host.name} knows that bob's daemon is down", partial(sees, host, bob, "daemon-down"))
        print(show_at_terminal(alice, ["smeg-cli", "members", MESH]), end="")
        if has_tunnels and not in_userspace:
            print("  its tunnels run on: bob has time to come back")
            ping_all([alice, bob], addresses)

        heading("It starts again, as the same member")
        start_node(bob)
        for host in (alice, carol):
            wait(host, f"{host.name} sees bob back", partial(sees, host, bob, "alive"))
        addresses_after = members(alice, "address")
        if addresses_after != addresses:
            raise Failed(bob, f"came back with the address {addresses_after[bob.name]}, and had {addresses[bob.name]}")
        print(f"  bob still has {addresses_after[bob.name]}")
        if has_tunnels:
            ping_all(hosts, addresses)
        say(f"\nThat took {time.monotonic() - started:.0f} seconds.")
    except Failed as failure:
        # Print the log now, because it is deleted with the world.
        print_log(failure.host)
        raise
    offer_shell(alice)


def start_node(host: AnyHost) -> Process | LoopbackProcess:
    """Start a host's daemon, and wait until it responds to `status`."""
    argv = ["smeg-node", "--config", "node.yaml"]
    show(host, f"{' '.join(argv)} &")
    daemon = host.start(argv)

    def answers() -> bool:
        if not daemon.running:
            raise Failed(host, "smeg-node has ended")
        return succeeds(host, ["smeg-cli", "status"])

    wait(host, "it answers", answers)
    return daemon


def create_mesh(hosts: Sequence[AnyHost]) -> None:
    first, *others = hosts
    show_and_run(first, ["smeg-cli", "new-mesh", MESH])
    invite = ["smeg-cli", "invite", MESH, "--uses", str(len(others)), "--expires", "1h", "--role", "peer"]
    token = show_and_run(first, invite, redirect=" >token")
    for host in others:
        show_and_run(host, ["smeg-cli", "join-mesh", "-"], stdin=token, redirect=" <token")
    for host in hosts:
        wait(host, f"{host.name} knows all", partial(knows_all, host))
    print(show_at_terminal(first, ["smeg-cli", "members", MESH]), end="")


def ping_all(hosts: Sequence[AnyHost], addresses: dict[str, str]) -> None:
    for one, other in permutations(hosts, 2):
        argv = ["ping", "-c1", "-W1"] if isinstance(one, Host) else ["smeg-cli", "ping", "-c1"]
        argv.append(addresses[other.name])
        show(one, " ".join(argv))
        wait(one, f"{other.name} answers", partial(succeeds, one, argv))


def knows_all(host: AnyHost) -> bool:
    return members(host, "state") == dict.fromkeys(NAMES, "alive")
