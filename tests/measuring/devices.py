"""Measures a peer with many real WireGuard clients under an ACL, and their failover to its spare."""

import re
import time
from collections.abc import Iterable, Iterator
from statistics import median
from typing import Any

from scenarios.real.hosts import World
from tests.helpers.nodes import Node, all_at_once, form_mesh, make_world, wait_for
from tests.measuring.processes import processor_seconds, resident_mib

MESH = "home"
IDLE_SECONDS = 30


class Clients:
    """One host with a WireGuard interface for each device."""

    def __init__(self, world: World, added: list[Any]) -> None:
        self._host, self._added = world.host("clients"), added
        create = "ip link add {} type wireguard" if world.wireguard() == "kernel" else "wireguard-go {} >/dev/null 2>&1"
        script = ["for each in all default; do echo 0 >/proc/sys/net/ipv4/conf/$each/rp_filter; done"]
        for n, files in enumerate(added):
            script += [create.format(f"wg{n}"), f"ip link set wg{n} mtu 1280 up"]
            for family, field in (("-4", "ipv4"), ("-6", "address")):
                script.append(f"ip {family} address add {files[field]} dev wg{n}")
                script.append(f"ip {family} rule add from {files[field]} table {1000 + n}")
                script.append(f"ip {family} route add default dev wg{n} table {1000 + n}")
        self._run(script)

    def switch_to(self, field: str) -> None:
        for n, files in enumerate(self._added):
            (self._host.folder / f"wg{n}.conf").write_text(re.sub(r"(?m)^(Address|DNS|MTU) .*\n", "", files[field]))
        self._run(f"cat wg{n}.conf | wg setconf wg{n} /dev/stdin" for n in range(len(self._added)))

    def wait_until_all_reach(self, row: Any) -> float:
        """Returns the seconds until each device has had an answer from a member, over IPv4 and IPv6."""
        waiting = {files[field]: row[field] for files in self._added for field in ("ipv4", "address")}

        def is_done() -> bool:
            pings = [f"ping -c1 -W1 -I {source} {to} >/dev/null && echo {source} &" for source, to in waiting.items()]
            for source in self._run([*pings, "wait"]).split():
                del waiting[source]
            return not waiting

        return wait_for("all devices get answers", is_done, 120)

    def _run(self, lines: Iterable[str]) -> str:
        return self._host.run(["sh", "-e"], input="\n".join(lines), timeout=300).stdout


def measure(count: int) -> Iterator[tuple[str, str]]:
    with make_world() as world:
        names = ("peer", "spare", "server")
        peer, _, server = nodes = [Node(world.host(name), world.wireguard(), heartBeatInterval=None) for name in names]
        all_at_once(node.start for node in nodes)
        form_mesh(nodes, MESH)
        assert peer.daemon is not None
        pid = peer.daemon.pid
        peer.ask("rules", "apply", "-", "--yes", input="allow: [{from: tag:staff, to: server}]")
        memory_before, added, seconds = resident_mib(pid), [], []
        for number in range(count):
            # Only the timed commands start a process.
            ask, start = peer.ask_in_process if 5 <= number < count - 5 else peer.ask, time.monotonic()
            added.append(ask("device", "add", f"first-lastname{number}-macbook", "--spare", "spare", "--tag", "staff"))
            seconds.append(time.monotonic() - start)
        first, last = median(seconds[:5]), median(seconds[-5:])
        yield (
            "`device add`, median of the first and last five",
            f"{first:.2f} s, {last:.2f} s; ratio {last / first:.2f}",
        )

        clients, target = Clients(world, added), peer.members(MESH)["server"]
        clients.switch_to("configuration")
        yield "all reach a member over IPv4 and IPv6", f"after {clients.wait_until_all_reach(target):.1f} s"
        wait_for("all are listed", lambda: all(row["connected"] for row in _devices(server)), 60)
        cpu = processor_seconds(pid)
        time.sleep(IDLE_SECONDS)
        yield "idle CPU of the peer's daemon", f"{(processor_seconds(pid) - cpu) / IDLE_SECONDS:.1%}"
        yield "its memory", f"{resident_mib(pid):.0f} MiB; without devices: {memory_before:.0f} MiB"
        yield "problems before the failure", str({node.name: node.problems() for node in nodes})

        peer.kill9()
        peer.host.run(["ip", "link", "set", "eth0", "down"])
        clients.switch_to("spare_configuration")
        yield "all reach it through the spare", f"{clients.wait_until_all_reach(target):.1f} s after the last switch"


def _devices(node: Node) -> Any:
    return node.call("list-devices", mesh=MESH)["devices"]
