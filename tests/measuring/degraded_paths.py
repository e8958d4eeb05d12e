"""Degrades a path between real daemons while a working alternative exists, and measures when traffic is back.

Each row of `ROWS` builds its own network, and returns a *trial*: a function that injects the fault and describes the
result. All networks are built first, and then all trials run side by side, so no trial competes with starting daemons.
"""

import json
import os
import signal
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import ExitStack
from math import inf
from pathlib import Path

from scenarios.real.hosts import Host, World
from scenarios.real.nat import GATEWAY, RULES, Nat
from scenarios.real.underlay import Underlay
from smeg.errors import LocalError
from tests.helpers.nodes import Node, form_mesh
from tests.measuring.recovery import WATCH, Stream
from tests.measuring.watching import seconds_until, wait_until

Trial = Callable[[], str]
MESH = "home"
OFFICE, PRINTER = "192.168.9.0/24", "192.168.9.20"
FAR, SLOW = 0.05, 0.2
"""Seconds that the link of a far peer, and that of a slow one, add in each direction."""
DROPOUT, FIRST_FAULT = 4.0, 8.0
"""Seconds without Wi-Fi, and of the fault before a cut. The second is long enough for both ends to test the tunnel."""
RETURN_WATCH = 140.0
"""Seconds for which a laptop's return to its near relay is awaited."""
_WIREGUARD_DATA = "meta l4proto udp @th,64,32 0x04000000"


class Site:
    """One world with daemons."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.routers: dict[str, Host] = {}
        """The NAT router of each client."""
        self._backend = world.wireguard()

    def peer(self, name: str, backend: str | None = None) -> Node:
        return Node(self.world.host(name), backend or self._backend, heartBeatInterval=None)

    def client(self, name: str, keeps_ports: bool) -> Node:
        host = self.world.host(name)
        self.routers[name] = Nat(self.world, host, f"at-{name}", host.number, keeps_ports).router
        return Node(host, self._backend, role="client", publicEndpoint=None, heartBeatInterval=None)

    def plug(self, host: Host, lan: str, address: str) -> None:
        """Give a host a second interface, `eth1`, in a LAN that is created on first use."""
        port = f"second{host.number}"
        if self.world.run(["ip", "link", "show", lan]).returncode:
            self.world.run(["ip", "link", "add", lan, "up", "type", "bridge"]).check_returncode()
        host.run(["ip", "link", "add", "eth1", "up", "type", "veth", "peer", "name", port, "netns", "1"])
        self.world.run(["ip", "link", "set", port, "master", lan, "up"]).check_returncode()
        host.run(["ip", "address", "add", address, "dev", "eth1"])

    def start(self, *nodes: Node) -> None:
        for node in nodes:
            node.launch()
            wait_until(node.answers, f"{node.name} answers")

    def start_mesh(self, *nodes: Node) -> None:
        self.start(*nodes)
        form_mesh(list(nodes), MESH)

    def cli(self, node: Node, *argv: str) -> str:
        done = node.host.run(["smeg-cli", "--json", *argv], timeout=WATCH, check=False)
        if done.returncode:
            raise LocalError("command-failed", f"`smeg-cli {argv[0]}` on {node.name}: {done.stdout or done.stderr}")
        return done.stdout


def _stream(sender: Node, receiver: Node) -> Stream:
    return Stream(sender.host, receiver.host, receiver.address(MESH))


def _drop(host: Host, family: str, hook: str, match: str = "") -> float:
    """Drop packets on a host. Returns when that began."""
    chain = f"chain lose {{ type filter hook {hook} priority 0; {match} drop; }}"
    host.run(["nft", f"table {family} fault {{ {chain}; }}"])
    return time.monotonic()


def _drop_for(seconds: float, hosts: Sequence[Host], hook: str, match: str = "") -> float:
    began = min(_drop(host, "inet", hook, match) for host in hosts)
    time.sleep(seconds)
    for host in hosts:
        host.run(["nft", "delete table inet fault"])
    return began


class Laptops:
    """Two peers, and two laptops whose NATs allow no direct path. With `has_far_peer`, both use the near one."""

    def __init__(self, site: Site, has_far_peer: bool = False) -> None:
        self.near, self.far = peers = site.peer("near"), site.peer("far")
        self.ann, bob = (site.client(name, keeps_ports=False) for name in ("ann", "bob"))
        self.underlay = Underlay(site.world, [peer.host for peer in peers], netem=False, can_delay=has_far_peer)
        if has_far_peer:
            self.delay(self.far, FAR)
        site.start_mesh(*peers, self.ann, bob)
        if has_far_peer:
            wait_until(lambda: self.relay_of(self.ann) is self.relay_of(bob) is self.near, "both use the near peer")
        self.stream = _stream(self.ann, bob)

    def relay_of(self, laptop: Node) -> Node | None:
        names = [hop["name"] for hop in laptop.members(MESH)[laptop.name]["via"][:1]]
        return next((peer for peer in (self.near, self.far) if peer.name in names), None)

    def relay_in_use(self) -> Host:
        relay = self.relay_of(self.ann)
        assert relay is not None, "traffic flows"
        return relay.host

    def delay(self, peer: Node, seconds: float) -> None:
        self.underlay.links.by_name[peer.host.link].delays["bench"] = seconds
        self.underlay.apply()


def lossy_relay(site: Site) -> Trial:
    laptops = Laptops(site)

    def trial() -> str:
        laptops.underlay.links.by_name[laptops.relay_in_use().link].losses["bench"] = 0.3
        laptops.underlay.apply()
        return laptops.stream.recovery(time.monotonic())

    return trial


def relay_drops_forwarded_packets(site: Site) -> Trial:
    laptops = Laptops(site)

    def trial() -> str:
        relay = laptops.relay_in_use()
        wait_until(lambda: "fwd" in relay.run(["nft", "list", "ruleset"]).stdout, "the kernel relays")
        # WireGuard's own packets, and those that the daemon relays, have a mark.
        return laptops.stream.recovery(_drop(relay, "netdev", 'egress device "eth0"', "udp sport 51820 meta mark 0"))

    return trial


def slow_relay(site: Site) -> Trial:
    laptops = Laptops(site, has_far_peer=True)

    def trial() -> str:
        laptops.delay(laptops.near, SLOW)
        # A round trip crosses the relay's link four times.
        return laptops.stream.recovery(time.monotonic(), longest_rtt=4 * FAR + 0.1)

    return trial


def subnet_router_loses_its_lan(site: Site) -> Trial:
    laptop, *routers = (site.peer(name) for name in ("laptop", "one", "two"))
    printer = site.world.host("printer")
    site.plug(printer, "office", f"{PRINTER}/24")
    for number, router in enumerate(routers, 1):
        site.plug(router.host, "office", f"192.168.9.{number}/24")
    site.start(laptop, *routers)
    laptop.call("new-mesh", name=MESH)
    for router in routers:
        router.call("join-mesh", token=json.loads(site.cli(laptop, "invite", "--prefix", OFFICE))["token"])
        site.cli(router, "share", OFFICE, "--site", "office", "--yes")
    stream = Stream(laptop.host, printer, PRINTER)

    def received(router: Node) -> int:
        return int(router.host.run(["cat", "/sys/class/net/eth1/statistics/rx_packets"]).stdout)

    def trial() -> str:
        before = {router: received(router) for router in routers}
        time.sleep(2.0)
        in_use = max(routers, key=lambda router: received(router) - before[router])
        return stream.recovery(_drop(in_use.host, "netdev", 'ingress device "eth1"'))

    return trial


def peers_lose_each_other(site: Site, after_short_fault: bool = False) -> Trial:
    one, two, _ = peers = [site.peer(name) for name in ("one", "two", "third")]
    site.start_mesh(*peers)
    stream = _stream(one, two)
    if after_short_fault:
        _stream(two, one)

    def trial() -> str:
        if after_short_fault:
            # Handshakes pass, so this always looks like a fault that ends just as the tunnel is tested.
            _drop_for(FIRST_FAULT, [one.host, two.host], "input", _WIREGUARD_DATA)
            stream.wait_until_steady()
        underlay = Underlay(site.world, [one.host, two.host], netem=False, can_delay=False)
        underlay.links.without_udp.add((one.host.link, two.host.link))
        underlay.apply()
        return stream.recovery(time.monotonic())

    return trial


def _children_of_all_threads(pid: int) -> list[int]:
    return [int(child) for file in Path(f"/proc/{pid}/task").glob("*/children") for child in file.read_text().split()]


def wireguard_hangs(site: Site) -> Trial:
    desk, server = site.peer("desk"), site.peer("server", "userspace")
    site.start_mesh(desk, server, site.peer("third"))
    stream = _stream(desk, server)

    def trial() -> str:
        assert server.daemon is not None
        started = _children_of_all_threads(server.daemon.pid)
        (wireguard,) = (pid for pid in started if "wireguard" in Path(f"/proc/{pid}/comm").read_text())
        os.kill(wireguard, signal.SIGSTOP)
        return stream.recovery(time.monotonic())

    return trial


def wifi_drops_out(site: Site) -> Trial:
    laptops = Laptops(site, has_far_peer=True)

    def trial() -> str:
        began = _drop_for(DROPOUT, [site.routers["ann"]], "forward")
        traffic = laptops.stream.recovery(began)
        if laptops.relay_of(laptops.ann) is not laptops.near:
            remaining = began + RETURN_WATCH - time.monotonic()
            if seconds_until(lambda: laptops.relay_of(laptops.ann) is laptops.near, remaining) == inf:
                return f"{traffic}; still on the far relay after {RETURN_WATCH:g} s"
            return f"{traffic}; on the near relay again after {time.monotonic() - began:.0f} s"
        return f"{traffic}; on the near relay"

    return trial


def second_uplink(site: Site) -> Trial:
    hub = site.peer("hub")
    gate, laptop = (site.client(name, keeps_ports=True) for name in ("gate", "laptop"))
    cable, mobile = site.routers["gate"], site.world.host("mobile")
    site.plug(mobile, "cellular", "192.168.8.1/24")
    site.plug(gate.host, "cellular", "192.168.8.2/24")
    mobile.run(["sysctl", "-qw", "net.ipv4.ip_forward=1"])
    mobile.run(["nft", RULES.replace("@", "")])
    gate.host.run(["ip", "route", "add", "default", "via", "192.168.8.1", "metric", "200"])
    site.start_mesh(hub, gate, laptop)
    stream = _stream(laptop, gate)

    def is_direct_through(router: Host) -> bool:
        return f"{router.address(4)}:" in laptop.host.run(["wg", "show", f"smeg-{MESH}", "endpoints"]).stdout

    wait_until(lambda: is_direct_through(cable), "the path is direct")

    def trial() -> str:
        began = _drop(cable, "inet", "forward")
        # A watchdog demotes the route of the silent uplink.
        gate.host.run(["ip", "route", "delete", "default", "via", GATEWAY])
        gate.host.run(["ip", "route", "add", "default", "via", GATEWAY, "metric", "300"])
        with ThreadPoolExecutor(1) as pool:
            traffic = pool.submit(stream.recovery, began)
            seconds = seconds_until(lambda: is_direct_through(mobile), WATCH)
        path = f"direct after {seconds:.0f} s" if seconds < inf else f"no direct path within {WATCH:g} s"
        return f"{traffic.result()}; {path}"

    return trial


ROWS: dict[str, Callable[[Site], Trial]] = {
    "the relay's link loses 30 %": lossy_relay,
    "the relay's kernel drops forwarded packets": relay_drops_forwarded_packets,
    "the relay slows to 400 ms": slow_relay,
    "a subnet router loses its LAN": subnet_router_loses_its_lan,
    "a link is cut soon after another fault": lambda site: peers_lose_each_other(site, after_short_fault=True),
    "two peers lose each other": peers_lose_each_other,
    "`wireguard-go` hangs": wireguard_hangs,
    "a laptop's Wi-Fi drops out for 4 s": wifi_drops_out,
    "a router moves to its second uplink": second_uplink,
}


def measure(rounds: int) -> Iterator[tuple[str, str]]:
    """Each round has new keys. Raises `LocalError` at the end if a row could not be measured."""
    unmeasured = []
    for _ in range(rounds):
        for name, result in _run_round().items():
            try:
                yield name, result.result()
            except (TimeoutError, LocalError) as error:
                unmeasured.append(f"{name}: {error}")
    if unmeasured:
        raise LocalError("not-measured", "; ".join(unmeasured))


def _run_round() -> dict[str, Future[str]]:
    with ExitStack() as worlds, ThreadPoolExecutor(len(ROWS)) as pool:
        trials = {name: pool.submit(build, Site(worlds.enter_context(World()))) for name, build in ROWS.items()}
        wait(trials.values())
        return {name: pool.submit(_run_trial, trial) for name, trial in trials.items()}


def _run_trial(built: Future[Trial]) -> str:
    return built.result()()
