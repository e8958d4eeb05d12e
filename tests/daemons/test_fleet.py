"""Twenty machines from one image become a mesh by themselves, and the mesh tidies up after those that are killed."""

import shutil
import time
from functools import partial
from typing import Any

import pytest

from scenarios.real.hosts import Host
from scenarios.real.processes import Process
from smeg.errors import LocalError
from tests.daemons.natted import Nat
from tests.helpers.nodes import GENEROUS, Node, all_at_once, ask_daemon, form_mesh, make_world, wait_for, wait_for_value

CONFIGURATION = """
stateDir: /run/home/state
tokenFile: /run/home/token
hideAfter: 5
restartGrace: 1
"""
# Prints the addresses that have answered.
PING_ALL = 'for address; do ping -c1 -w10 "$address" >/dev/null 2>&1 && echo "$address" & done; wait'


def members(host: Host) -> dict[str, dict[str, Any]]:
    """By name. Empty until the host is a member."""
    try:
        return {row["name"]: row for row in ask_daemon(host, "members", mesh="fleet")["members"]}
    except LocalError:
        return {}


def wait_until_all_ping(hosts: list[Host]) -> None:
    wait_for("all are members", lambda: all(host.name in members(host) for host in hosts), 60)
    addresses = {members(host)[host.name]["address"] for host in hosts}
    assert len(addresses) == len(hosts)

    def ping_from(host: Host) -> None:
        silent = set(addresses)

        def still_silent() -> set[str]:
            silent.difference_update(host.run(["sh", "-c", PING_ALL, "sh", *silent], timeout=GENEROUS).stdout.split())
            return silent

        wait_for_value(f"all answer {host.name}", still_silent, set(), 60)

    all_at_once((partial(ping_from, host) for host in hosts), most=len(hosts))


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.timeout(900)
def test_twenty_machines_from_one_image_join_at_once_without_the_admin_and_ten_are_tidied_up() -> None:
    with make_world() as world:
        backend = world.wireguard()
        admin, server = (Node(world.host(name), backend) for name in ("admin", "server"))
        all_at_once([admin.start, server.start])
        form_mesh([admin, server], "fleet")
        wait_for("the admin knows the server", lambda: admin.states("fleet").get("server") == "alive", 10)
        token = admin.call("invite", mesh="fleet", uses=21, ephemeral=True, tags=["worker"])["token"]
        wait_for("the server knows the token's tags", lambda: admin.call("converge", mesh="fleet")["converged"], 10)
        admin.stop()

        # The daemon ran while the image was built, so the image has keys.
        builder = Node(world.host("builder"), backend)
        builder.start()
        builder.stop()
        image = builder.host.folder
        (image / "node.yaml").write_text(CONFIGURATION)
        (image / "token").write_text(token)

        *fleet, latecomer = hosts = [world.host(f"worker-{number}") for number in range(21)]
        for host in hosts:
            shutil.copytree(image, host.folder, dirs_exist_ok=True)
        outside, inside = fleet[:10], fleet[10:]
        nat = Nat(world, 1, inside[0])
        for host in inside[1:]:
            nat.add_host(host)

        def boot(host: Host) -> Process:
            """Starts the daemon when the file `go` exists."""
            return host.start(["sh", "-c", "until [ -e go ]; do sleep 0.1; done; exec smeg-node --config node.yaml"])

        daemons = {host.name: boot(host) for host in hosts}
        began = time.monotonic()
        for host in fleet:
            (host.folder / "go").touch()
        wait_until_all_ping(fleet)
        print(f"all 20 pinged each other after {time.monotonic() - began:.1f} s")

        # The others are peers, unless the machine is so busy that they answer their testers too late.
        roles = dict.fromkeys((host.name for host in inside), "client")
        wait_for_value("they know their roles", lambda: {h.name: members(h)[h.name]["role"] for h in inside}, roles, 60)
        print(f"they knew their roles after {time.monotonic() - began:.1f} s")

        killed, others = [*outside[:5], *inside[:5]], [*outside[5:], *inside[5:]]
        # Half of them lose their power, and the others only their daemons.
        for host in killed[::2]:
            host.run(["ip", "link", "set", "eth0", "down"])
        for host in killed:
            daemons[host.name].kill9()

        def states(host: Host) -> dict[str, str]:
            return {name: row["state"] for name, row in members(host).items()}

        left = {"admin": "pruned", "server": "alive", **{host.name: "alive" for host in others}}
        for host in others:
            wait_for_value(f"{host.name} shows the ten others", partial(states, host), left, 60)
        assert members(others[0])["admin"]["dead_since"] <= time.time()
        assert members(others[0])[others[-1].name]["tags"] == ["worker"]

        (latecomer.folder / "go").touch()
        wait_until_all_ping([*others, latecomer])
        wait_for_value("nor does it show the dead", partial(states, latecomer), {**left, latecomer.name: "alive"}, 60)
