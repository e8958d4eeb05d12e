"""Measures TCP through one relay and through two, as a share of a direct path.

Two peers relay for clients that cannot send UDP to each other. All are real daemons on a private network of this
machine. Packets cross its links one by one, as on a wire, and the clients' interfaces join them again. The relays'
interfaces do so only in the second half of the measurement.
"""

import re
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from statistics import median
from typing import Any

from scenarios.real.hosts import Host, Process, World
from smeg.edges.wireguard.programs import DEFAULT_NAME, choose_program, query_version
from smeg.edges.wireguard.relay_rules import SUSPENSION_MILLISECONDS
from tests.helpers.nodes import daemon_answers
from tests.measuring.pairs import PATIENCE, ask, received
from tests.measuring.processes import processor_seconds, speed

MESH = "relays"
MAX_CLIENTS = 16
TRANSFER_SECONDS = 3
PINGS = 300
DIRECT, ONE_RELAY, TWO_RELAYS = "direct", "through one relay", "through two relays"
TWO_RECEIVERS, WITH_THE_RELAY = "to two receivers at once, together", "to a receiver and to the relay, together"
BUSY, LOST = "the relay's daemon during a transfer", "pings to a second receiver that are lost during a transfer"
UNITS = {BUSY: "{:.0f} % of a core", LOST: "{:.1f} %"}
ONLY_PEERS = """
table ip only-peers {{
  chain in {{ type filter hook input priority 0; iifname "eth0" ip saddr != {{ {} }} meta l4proto udp drop; }}
}}
"""


def split_batches(world: World, host: Host) -> None:
    """Let packets cross the host's link one by one. By default, a veth link hands over a whole batch."""
    features = ["tso", "off", "tx-udp-segmentation", "off", "tx-gso-list", "off"]
    world.run(["ethtool", "-K", host.link, *features]).check_returncode()
    host.run(["ethtool", "-K", "eth0", *features])


def join_packets(host: Host) -> None:
    """Let the host's interface join the packets that arrive, if its WireGuard asks for that."""
    host.run(["ethtool", "-K", "eth0", "gro", "on"])
    # A real interface, too, collects packets for a moment before it interrupts the processor.
    host.run(["sh", "-c", "echo 50000 >/sys/class/net/eth0/gro_flush_timeout"])


class RelayedMesh:
    """`sender` and the two `near` clients have the same `relay`. The `far` client has the other one."""

    def __init__(self, world: World, joining: bool) -> None:
        """`joining`: whether the relays join packets."""
        self._world = world
        self.daemons: dict[Host, Process] = {}
        self.peers = [world.host(name) for name in ("first", "second")]
        for peer in self.peers:
            if joining:
                join_packets(peer)
            self._join(peer, "peer")
        served: dict[Host, list[Host]] = {peer: [] for peer in self.peers}
        for number in range(MAX_CLIENTS):
            client = world.host(f"client{number}")
            client.run(["nft", ONLY_PEERS.format(", ".join(str(peer.address(4)) for peer in self.peers))])
            join_packets(client)
            self._join(client, "client")
            served[self._relay_of(client)].append(client)
            other, self.relay = sorted(self.peers, key=lambda peer: len(served[peer]))
            if served[other] and len(served[self.relay]) >= 3:
                break
        else:
            raise TimeoutError(f"one peer is the relay of all {MAX_CLIENTS} clients")
        self.sender, *self.near = served[self.relay][:3]
        self.far = served[other][0]
        for host in (self.relay, *self.near, self.far):
            self.sender.run(["ping", "-c1", "-i0.2", f"-w{PATIENCE:.0f}", self.address(host)], timeout=2 * PATIENCE)

    def _join(self, host: Host, role: str) -> None:
        split_batches(self._world, host)
        host.run(["ip", "-6", "address", "flush", "dev", "eth0", "scope", "global"])
        settings = f"stateDir: /run/home/state\nbackend: {self._world.wireguard()}\nrole: {role}\n"
        (host.folder / "node.yaml").write_text(settings)
        self.daemons[host] = host.start(["smeg-node", "--config", "node.yaml"])
        _wait(f"the daemon of {host.name}", lambda: daemon_answers(host))
        if host is self.peers[0]:
            ask(host, "new-mesh", name=MESH)
        else:
            ask(host, "join-mesh", token=ask(self.peers[0], "invite", mesh=MESH, role=role)["token"])

    def _row(self, host: Host) -> Mapping[str, Any]:
        rows: list[Mapping[str, Any]] = ask(host, "members", mesh=MESH)["members"]
        return next(row for row in rows if row["self"])

    def _relay_of(self, client: Host) -> Host:
        _wait(f"both relays of {client.name}", lambda: self._row(client).get("warm"))
        return next(peer for peer in self.peers if peer.name == self._row(client)["via"][0]["name"])

    def address(self, host: Host) -> str:
        return str(self._row(host)["address"])

    def speed_to(self, *receivers: Host) -> float:
        """The Mbit/s of one TCP connection to each receiver at the same time, together."""
        # The relay forgets meanwhile with whom the sender was busy.
        time.sleep(SUSPENSION_MILLISECONDS / 1000)
        with ThreadPoolExecutor() as pool:
            return sum(pool.map(lambda host: speed(self.sender, host, self.address(host), TRANSFER_SECONDS), receivers))

    def round(self) -> Iterator[tuple[str, float]]:
        # All three paths end at a client, so the receiver is the same whether or not the relays join packets.
        yield DIRECT, speed(self.relay, self.near[0], self.address(self.near[0]), TRANSFER_SECONDS)
        relayed, used = received(self.relay, "eth0"), processor_seconds(self.daemons[self.relay].pid)
        rate = self.speed_to(self.near[0])
        if received(self.relay, "eth0") - relayed < rate * 1e6 / 8 * TRANSFER_SECONDS / 2:
            raise TimeoutError("the transfer did not pass the relay")
        yield BUSY, 100 * (processor_seconds(self.daemons[self.relay].pid) - used) / TRANSFER_SECONDS
        yield ONE_RELAY, rate
        yield TWO_RELAYS, self.speed_to(self.far)
        yield TWO_RECEIVERS, self.speed_to(*self.near)
        yield WITH_THE_RELAY, self.speed_to(self.near[0], self.relay)
        argv = ["ping", "-q", f"-c{PINGS}", f"-i{TRANSFER_SECONDS / PINGS}", "-W1", self.address(self.near[1])]
        with ThreadPoolExecutor() as pool:
            pinging = pool.submit(self.sender.run, argv, check=False)
            self.speed_to(self.near[0])
        yield LOST, 100 - 100 * int(re.findall(r"(\d+) received", pinging.result().stdout)[0]) / PINGS


def _wait(what: str, is_there: Callable[[], object]) -> None:
    until = time.monotonic() + PATIENCE
    while not is_there():
        if time.monotonic() > until:
            raise TimeoutError(f"waited in vain for {what}")
        time.sleep(0.05)


def _medians(mesh: RelayedMesh, rounds: int) -> dict[str, float]:
    samples = [dict(mesh.round()) for _ in range(rounds)]
    return {name: median(each[name] for each in samples) for name in samples[0]}


def measure(rounds: int) -> Iterator[tuple[str, str]]:
    """Medians of so many transfers."""
    with World() as world:
        program = ".".join(map(str, query_version(choose_program(DEFAULT_NAME)) or ()))
        yield "WireGuard", "in the kernel" if world.wireguard() == "kernel" else f"{DEFAULT_NAME} {program}"
    for joining in (False, True):
        with World() as world:
            figures = _medians(RelayedMesh(world, joining), rounds)
        for name, value in figures.items():
            share = f"{value / figures[DIRECT]:.0%} of direct; " if name in (ONE_RELAY, TWO_RELAYS) else ""
            figure = UNITS.get(name, "{:,.0f} Mbit/s").format(value)
            yield f"{'joined: ' if joining else ''}{name}", share + figure
