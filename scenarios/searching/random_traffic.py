"""Generates the random scripts that send traffic: a few hosts in regions, behind blocked ports and on lossy links.

A fault never removes the last way between two hosts that exchange traffic for longer than a few seconds. So a script
with one fault limits the outage. Faults may add up, so the other scripts only expect that `members` tells the truth,
and that the traffic recovers.

Events and checks are written in the YAML of scenario scripts: see `scenarios/script/actions.py` and `expectations.py`.
"""

from dataclasses import dataclass
from random import Random
from typing import Any

from scenarios.script.model import Group, Script
from scenarios.script.values import RegionName, Seconds, Share
from smeg.paths.endpoint_search import LONG_TIMEOUT

LONGEST_OUTAGE = 12.0
"""Seconds after one fault within which traffic has to flow again, on fast links."""
ROUND_TRIPS_PER_OUTAGE = 10
"""That limit grows by so many RTTs, because the daemons' timeouts do."""
_RECOVERY_TIME = 50.0
"""Seconds after the last fault, on fast links."""
_WINDOW = 5.0
"""The seconds of traffic that show a recovery."""
_REGIONS = ("europe", "america", "asia")
_DISTANCES = (0.005, 0.02, 0.04, 0.08, 0.16)
"""In seconds. Between two of the farthest regions, the RTT is 0.7 s."""
_ADDED_DELAY = 0.2
"""Seconds that a slow peer adds in each direction."""
_CLIENT_NETWORKS: tuple[dict[str, Any], ...] = (
    {"nat": True},
    {"nat": True, "ports": "random"},
    {"firewall": True},
    {"nat": True, "udp": False},
)
_CLIENT_NETWORK_WEIGHTS = (3, 5, 1, 1)
_FAULT_COUNTS = (1, 1, 1, 2, 3)
_GAPS = (2, 5, 15)
"""The possible seconds between the beginnings of two faults."""
_PEER_FAILURE_WEIGHT = 4
"""A peer failure is drawn so many times as often as each other fault."""
_BRIDGED_MESH_PROBABILITY = 0.1
_LOSSY_LINK_PROBABILITY = 0.08
_LINK_LOSS_RATES = (0.01, 0.03)
_IGNORES_PINGS_PROBABILITY = 0.05
_LOSSY_LINK_TOLERANCE_PERCENT = 25
"""The packet loss that still counts as a recovery if a host has a lossy link."""


@dataclass(frozen=True, slots=True)
class _Fault:
    begins: str
    """The YAML of the event, with placeholders in capitals. END and OTHER are the two hosts that exchange traffic, and
    PEER is a peer other than these. CLIENT is END if that is a client, else any client. SECONDS is `lasts`."""
    lasts: float
    ends: str = ""
    """The event that ends it, unless it ends by itself. NAME is the name of the first event."""


_PEER_FAILURES = (
    _Fault("power-off: PEER", 20, "start: of NAME"),
    _Fault("kill: PEER", 20, "start: of NAME"),
    _Fault("stop: PEER", 20, "start: of NAME"),
    _Fault("pause: {hosts: PEER, lasts: SECONDS}", 20),
    _Fault("flap: {hosts: PEER, lasts: SECONDS}", 20),
)
"""A script has at most one of these, so that most peers are always up."""
_LOSSY_PEER = _Fault("loss: {share: 30 %, hosts: PEER, lasts: SECONDS}", 30)
_OTHER_FAULTS = (
    _LOSSY_PEER,
    _Fault("loss: {share: 10 %, hosts: END, lasts: SECONDS}", 20),
    _Fault(f"delay: {{by: {_ADDED_DELAY:g} s, hosts: PEER, lasts: SECONDS}}", 20),
    _Fault("drop-offloaded: {hosts: PEER, lasts: SECONDS}", 25),
    _Fault("block: {hosts: END, to: OTHER}", 25, "heal: "),
    _Fault("block: {hosts: END, to: PEER}", 25, "heal: "),
    _Fault("block: {hosts: END, to: PEER, only-udp: yes}", 25, "heal: "),
    _Fault("block: {hosts: END, to: everyone, only-udp: yes}", 25, "heal: "),
    _Fault("flap: {hosts: CLIENT, lasts: SECONDS, down: SECONDS}", 4),
    _Fault("restart: {hosts: END, away: SECONDS}", 1),
    _Fault("roam: CLIENT", 10),
)


class TrafficScript:
    """The parts of one such script. The timeline and the expectations are lines of YAML."""

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        regions = _REGIONS[: rng.randint(1, len(_REGIONS))]
        self._distances = {region: rng.choice(_DISTANCES) for region in regions}
        peer_count = rng.randint(3, 4)
        self._peers = [self._group(f"peer-{letter}") for letter in "abcd"[:peer_count]]
        self._clients = [self._client(name) for name in ("laptop", "phone")]

        client_and_peer = [self._clients[0], self._peers[0]]
        self._ends = rng.choice((self._clients, self._clients, client_and_peer, self._peers[:2]))
        """The two hosts that exchange traffic."""

        self._pairs = [rng.sample(self._ends, 2)]
        """The sender and the receiver of each flow."""

        office = None
        if rng.random() < _BRIDGED_MESH_PROBABILITY:
            office = self._group("office")
            self._pairs.append([self._ends[0], office])
        self.topology = self._topology(office)
        self._faults = self._draw_faults()

    def _topology(self, office: Group | None) -> Script:
        """A script with only the hosts and meshes. `office` is in a second mesh, which the last two peers bridge."""
        groups = [*self._peers, *self._clients]
        meshes: dict[str, tuple[str, ...]] = {"m": tuple(group.name for group in groups)}
        bridges: dict[str, tuple[str, ...]] = {}
        if office is not None:
            groups.append(office)
            meshes["other"] = (office.name,)
            bridges = {peer.name: tuple(meshes) for peer in self._peers[-2:]}
        return Script(
            name="drawn",
            about="drawn at random",
            nodes=len(groups),
            hosts=tuple(groups),
            meshes=meshes,
            bridges=bridges,
        )

    def _draw_faults(self) -> list[_Fault]:
        (peer_failure,) = self._rng.sample(_PEER_FAILURES, 1)
        candidates = [peer_failure] * _PEER_FAILURE_WEIGHT + list(_OTHER_FAULTS)
        drawn = self._rng.sample(candidates, self._rng.choice(_FAULT_COUNTS))
        return list(dict.fromkeys(drawn))  # The peer failure happens once, even if it was drawn again.

    def _group(self, name: str, **keys: Any) -> Group:
        region = self._rng.choice(list(self._distances))
        is_lossy = self._rng.random() < _LOSSY_LINK_PROBABILITY
        loss_rate = self._rng.choice(_LINK_LOSS_RATES) if is_lossy else 0.0
        return Group(
            name,
            1,
            region=RegionName(region),
            distance=Seconds(self._distances[region]),
            loss=Share(loss_rate),
            pings=self._rng.random() > _IGNORES_PINGS_PROBABILITY,
            **keys,
        )

    def _client(self, name: str) -> Group:
        (network,) = self._rng.choices(_CLIENT_NETWORKS, _CLIENT_NETWORK_WEIGHTS)
        return self._group(name, role="client", **network)

    def events(self, recovery_event: str) -> list[tuple[float, str, str]]:
        """The time, the text and the name of each event, in order."""
        events = [
            (1.0, f"traffic: {{hosts: {sender.name}, to: {receiver.name}}}", f"traffic-{number}")
            for number, (sender, receiver) in enumerate(self._pairs, 1)
        ]

        at = round(self._rng.uniform(8, 14), 1)
        quiet_at = at
        for number, fault in enumerate(self._faults, 1):
            name = f"fault-{number}"
            words = {**self._choose_hosts(), "SECONDS": f"{fault.lasts:g} s", "NAME": name}
            events.append((at, _fill_in(fault.begins, words), name))
            if fault.ends:
                events.append((at + fault.lasts, _fill_in(fault.ends, words), f"{name}-ends"))
            quiet_at = max(quiet_at, at + fault.lasts)
            at += self._rng.choice(_GAPS)

        # The recovery is timed from this last event, which starts every host that is still down.
        recovery = (quiet_at + 1, f"start: [{self._peers[0].name}, down]", recovery_event)
        return [*sorted(events), recovery]

    def _choose_hosts(self) -> dict[str, str]:
        """The hosts for the placeholders of one fault."""
        end, other = self._rng.sample(self._ends, 2)
        client = self._rng.choice(self._clients) if end in self._peers else end
        if self._ends == self._clients:
            peer = f"peer of {end.name}-1"
        else:
            peer = self._rng.choice([group.name for group in self._peers if group not in self._ends])
        return {"PEER": peer, "END": end.name, "OTHER": other.name, "CLIENT": client.name}

    def expectation_lines(self, recovery_event: str) -> list[str]:
        """The checks that must hold all the time (`always`), and those that must hold by a deadline (`eventually`)."""
        margin = ROUND_TRIPS_PER_OUTAGE * self._longest_round_trip()
        # A tunnel to a member that ignores pings may only be suspected after the long timeout.
        ignores_pings = not all(group.pings for group in self.topology.hosts)
        limit = LONGEST_OUTAGE + margin + (LONG_TIMEOUT if ignores_pings else 0.0)
        always = [f"shown-path-works: {limit:.1f} s"]
        if len(self._faults) == 1:
            always.append(f"outage: {limit:.1f} s")

        has_lossy_link = any(group.loss for group in self.topology.hosts)
        tolerated_loss = _LOSSY_LINK_TOLERANCE_PERCENT if has_lossy_link else 0
        recovered = [
            f"packet-loss: {{at-most: {tolerated_loss} %, during: {_WINDOW:g} s}}",
            "reachable: everyone",
            *(f"converged: {{mesh: {mesh}}}" for mesh in self.topology.meshes),
        ]
        timeout = f"after: {recovery_event}, within: {_RECOVERY_TIME + margin:.1f} s"
        eventually = [f"{check}, {timeout}" for check in recovered]

        can_compare_relays = not ignores_pings and not has_lossy_link and all(each.udp for each in self._clients)
        if self._faults == [_LOSSY_PEER] and can_compare_relays:
            # The traffic has to avoid the lossy peer while the fault still lasts.
            check = f"packet-loss: {{at-most: 10 %, during: {_WINDOW:g} s}}"
            eventually.append(f"{check}, after: fault-1, within: {limit + _WINDOW:.1f} s")
        return [
            "  always:",
            *(f"  - {{{check}}}" for check in always),
            "  eventually:",
            *(f"  - {{{check}}}" for check in eventually),
        ]

    def _longest_round_trip(self) -> float:
        """The seconds that regions and faults add to the RTT between two hosts, at most."""
        distances = {group.region: group.distance for group in self.topology.hosts}
        farthest = sorted(distances.values())[-2:] if len(distances) > 1 else []
        is_slowed = any(fault.begins.startswith("delay") for fault in self._faults)
        return 2 * (sum(farthest) + (_ADDED_DELAY if is_slowed else 0.0))


def _fill_in(text: str, words: dict[str, str]) -> str:
    for word, value in words.items():
        text = text.replace(word, value)
    return text
