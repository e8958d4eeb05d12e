"""Measures how long a laptop behind NAT waits when it joins, changes its uplink, or gets its link back.

Each round has a new mesh: a public server, and a desktop and two laptops behind a NAT each. Each laptop moves only
once, so that no backoff from an earlier move delays it.
"""

import json
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from itertools import pairwise
from math import inf

from scenarios.real.hosts import Host, World
from scenarios.real.nat import RULES, Nat
from tests.helpers.nodes import Node, all_at_once, form_mesh
from tests.measuring.degraded_paths import MESH, Site
from tests.measuring.pairs import answered_pings
from tests.measuring.samples import Samples
from tests.measuring.watching import seconds_until, wait_until

JOIN, TO_LTE, ROUTE_MOVES, RETURN = ROWS = (
    "a newcomer behind NAT joins and pings all",
    "a laptop moves from Wi-Fi to LTE",
    "only its default route moves",
    "a link comes back",
)
MOVES = {TO_LTE: ("link set eth0 down", "address flush dev eth0"), ROUTE_MOVES: ("route delete default dev eth0",)}
"""The commands of `ip` for the move of each laptop."""
INTERVAL = 0.02
"""Seconds between two pings."""
STEADY, LONGEST_GAP = 1.5, 0.25
"""A move is over when pings have been answered for the first number of seconds, with no longer gap than the second."""
OUTAGE = 5.0
"""The least seconds for which a link is down."""
LIMIT = 30.0
"""Seconds for which an answer is awaited."""


def _ip(host: Host, *commands: str) -> None:
    host.run(["ip", "-batch", "-"], input="\n".join(commands) + "\n")


def _public_address(host: Host) -> str:
    """The testbed's own addresses are private, and a newcomer tells from public ones that it is behind NAT."""
    return f"198.18.0.{host.number}"


def _make_public(host: Host) -> None:
    _ip(host, "address flush dev eth0", f"address add {_public_address(host)}/24 dev eth0")


def _wait_for_answer(holds: Callable[[], object]) -> None:
    if seconds_until(holds, LIMIT) == inf:
        raise TimeoutError(f"pings are not answered within {LIMIT:g} s")


@contextmanager
def _pinging(sender: Node, address: str) -> Iterator[Callable[[], list[float]]]:
    """Gives a function that returns the times of all answers so far, in seconds since 1970."""
    log = sender.host.folder / f"ping-{address}.log"
    log.write_text("")
    ping = sender.host.start(["ping", "-n", "-D", f"-i{INTERVAL}", address], log=log)
    try:
        yield lambda: [answer.at for answer in answered_pings(log)]
    finally:
        ping.kill9()


def _ping_until_answered(sender: Node, address: str) -> None:
    until = time.monotonic() + LIMIT
    # `ping` ends at once while there is no route.
    while sender.host.run(["ping", "-n", "-c1", f"-i{INTERVAL}", "-w1", address], check=False).returncode:
        if time.monotonic() > until:
            raise TimeoutError(f"{address} does not answer within {LIMIT:g} s")
        time.sleep(INTERVAL)


def _is_steady(answers: Sequence[float], since: float) -> bool:
    now = time.time()
    if now < since + STEADY:
        return False
    recent = [at for at in answers if at > now - STEADY]
    return all(later - at < LONGEST_GAP for at, later in pairwise([now - STEADY, *recent, now]))


class Town:
    """The mesh of one round. The laptops run, but have not joined yet."""

    def __init__(self, site: Site) -> None:
        self._site = site
        server, internet = site.world.host("server"), site.world.host("internet")
        _make_public(server)
        _make_public(internet)
        # This host does not forward, so packets for private addresses get lost, as on the internet.
        _ip(server, f"route add default via {_public_address(internet)}")
        backend = site.world.wireguard()
        self._server = Node(server, backend, publicEndpoint=_public_address(server), heartBeatInterval=None)
        self._desktop = self._behind_nat("desktop", backend)
        self.laptops = [self._behind_nat(name, backend) for name in ("ann", "bob")]
        for laptop in self.laptops:
            self._add_lte(laptop.host)
        self._members = [self._server, self._desktop]
        all_at_once(partial(site.start, node) for node in (*self._members, *self.laptops))
        form_mesh(self._members, MESH)

    def _behind_nat(self, name: str, backend: str) -> Node:
        host = self._site.world.host(name)
        router = Nat(self._site.world, host, f"at-{name}", host.number).router
        _make_public(router)
        # Otherwise all hosts behind NATs would have the same private address.
        lan = f"192.168.{100 + host.number}"
        _ip(router, f"address add {lan}.1/24 dev eth1")
        _ip(host, "address flush dev eth0", f"address add {lan}.2/24 dev eth0", f"route replace default via {lan}.1")
        self._site.routers[name] = router
        return Node(host, backend, role=None, publicEndpoint=None, heartBeatInterval=None)

    def _add_lte(self, laptop: Host) -> None:
        carrier = self._site.world.host(f"lte-{laptop.name}")
        _make_public(carrier)
        self._site.plug(carrier, carrier.name, f"10.64.{laptop.number}.1/24")
        self._site.plug(laptop, carrier.name, f"10.64.{laptop.number}.2/24")
        carrier.run(["sysctl", "-qw", "net.ipv4.ip_forward=1"])
        carrier.run(["nft", RULES.replace("@", "")])
        _ip(laptop, _lte_route(laptop))

    def join(self, laptop: Node) -> float:
        """The seconds from the start of `smeg-cli join-mesh` until every member has answered a ping."""
        for member in self._members[1:]:
            wait_until(partial(self._is_client, member), f"{member.name} is a client")
        addresses = [member.address(MESH) for member in self._members]
        token = json.loads(self._site.cli(self._server, "invite"))["token"]
        began = time.monotonic()
        self._site.cli(laptop, "join-mesh", token)
        all_at_once(partial(_ping_until_answered, laptop, address) for address in addresses)
        self._members.append(laptop)
        return time.monotonic() - began

    def _is_client(self, member: Node) -> bool:
        return bool(self._server.members(MESH).get(member.name, {}).get("role") == "client")

    def _has_punched_path(self, laptop: Node) -> bool:
        router = _public_address(self._site.routers[laptop.name])
        endpoints = self._desktop.host.run(["wg", "show", f"smeg-{MESH}", "endpoints"]).stdout
        return f"{router}:" in endpoints and laptop.members(MESH)["desktop"].get("path") == "direct"

    def move(self, laptop: Node, *commands: str) -> float:
        """The longest pause between answers from the desktop, when the laptop runs these commands of `ip`."""
        with _pinging(laptop, self._desktop.address(MESH)) as answers:
            wait_until(lambda: self._has_punched_path(laptop), "the path is direct")
            _wait_for_answer(lambda: _is_steady(answers(), since=0.0))
            last_before = len(answers()) - 1
            _ip(laptop.host, *commands)
            moved_at = time.time()
            _wait_for_answer(lambda: _is_steady(answers(), moved_at))
            return max(later - at for at, later in pairwise(answers()[last_before:]))

    @contextmanager
    def offline(self, laptop: Node) -> Iterator[Callable[[], float]]:
        """Take a laptop's links down while the desktop pings it. Gives a function that brings LTE back, and returns
        the seconds until the next answer."""

        def come_back() -> float:
            began = time.time()
            _ip(laptop.host, "link set eth1 up", _lte_route(laptop.host))
            _wait_for_answer(lambda: max(answers(), default=0.0) > began)
            return min(at for at in answers() if at > began) - began

        with _pinging(self._desktop, laptop.address(MESH)) as answers:
            _ip(laptop.host, "link set eth0 down", "link set eth1 down")
            yield come_back


def _lte_route(laptop: Host) -> str:
    return f"route add default via 10.64.{laptop.number}.1 metric 700"


def measure(rounds: int) -> Iterator[tuple[str, str]]:
    """Raises `LocalError` at the end if a row could not be measured."""
    samples = Samples()
    for _ in range(rounds):
        with World() as world:
            _run_round(Town(Site(world)), samples)
    for row in ROWS:
        yield from samples.medians(row, "{:.2f} s")
        yield from samples.maxima(row, "{:.2f} s")
    samples.check_complete()


def _run_round(town: Town, samples: Samples) -> None:
    for laptop, (row, commands) in zip(town.laptops, MOVES.items(), strict=True):
        samples.take(JOIN, partial(town.join, laptop))
        samples.take(row, partial(town.move, laptop, *commands))
    # The outages overlap to save time. The links come back one after another.
    with ExitStack() as outages:
        returns = [outages.enter_context(town.offline(laptop)) for laptop in town.laptops]
        time.sleep(OUTAGE)
        for come_back in returns:
            samples.take(RETURN, come_back)
