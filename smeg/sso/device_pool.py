"""Places the devices from sign-ins on the peers that the daemon ranks, and reports when these run out of room.

A device gets a tunnel to a *primary* peer and, if possible, a second one to a *spare*. A peer's *room* is the number of
further devices that it can take. The *usual* peers are the preferred ones, or all if none is preferred.
"""

from collections.abc import Iterator
from functools import cached_property

from smeg.client.devices import check_options
from smeg.commands.declaration import Ask
from smeg.commands.devices import PEER_POOL, DeviceOptions, PoolPeer
from smeg.commands.exits import EXITS, ExitList
from smeg.errors import LocalError, Problem
from smeg.sso.policy import Policy
from smeg.util.notation import first_few

_OFFLINE = ("peer-offline", "peer-unanswered")
LOW_ROOM = 0.1
"""Room runs low when at most this share of the capacity is free."""
KEPT_DAYS = 30
"""While room is low, a refused person's devices are removed this many days after their expiry."""


class DevicePool:
    """A snapshot of the peers and their load. All methods raise `SmegError`."""

    def __init__(self, ask: Ask, mesh: str, policy: Policy) -> None:
        self._ask = ask
        self.options = DeviceOptions(
            mesh=mesh, name="", exit=policy.exit, networks=[*policy.networks], dns=[*policy.dns]
        )

        pool = ask(PEER_POOL({"mesh": mesh, "preferred": list(policy.peers)}))
        self._peers = pool["peers"]
        self._unusable = pool["unusable"]
        # None if the devices need no exit node.
        self._exits = _exit_nodes(ask(EXITS({})), self._peers) if policy.exit else None
        self._preferred = [peer for peer in self._peers if peer["preferred"]]
        self._usual = self._preferred or self._peers

    def primaries(self) -> list[str]:
        """The ids of the peers to try, in this order."""
        return [peer["node"] for peer in self._peers if peer["online"] and not self._lacks_exit(peer)]

    def spares_for(self, primary: str) -> list[str]:
        """The ids of the spares to try. An offline one is better than none, which comes last, as an empty id."""
        spares = [peer for peer in self._preferred if peer["node"] != primary and peer["spare_room"] > 0]
        spares = [peer for peer in spares if not self._lacks_exit(peer)]
        spares.sort(key=lambda peer: (not peer["online"], -peer["spare_room"]))
        return [*(peer["node"] for peer in spares), ""]

    def low_room(self) -> Problem | None:
        """A problem if one of the usual peers is nearly full, and so are those that accept devices, taken together."""
        nearly_full = [peer for peer in self._usual if _is_low([peer])]
        if not nearly_full:
            return None
        accepting = [peer for peer in self._usual if self._accepts_devices(peer)]
        if not _is_low(accepting):
            return None

        full = first_few(f"{peer['name']} has {peer['devices']} of {peer['capacity']}" for peer in nearly_full)
        hint = f"add a peer; meanwhile, refused people's devices are removed {KEPT_DAYS} days after expiry"
        return Problem("little-room", f"room for devices is running low: {full}", hint)

    def _lacks_exit(self, peer: PoolPeer) -> bool:
        return self._exits is not None and peer["node"] not in self._exits

    def _accepts_devices(self, peer: PoolPeer) -> bool:
        """An offline peer counts, so that an outage removes no device."""
        return peer["node"] not in self._obstacles or self._obstacles[peer["node"]].code in _OFFLINE

    @cached_property
    def _obstacles(self) -> dict[str, Problem]:
        """By id, why the usual peers would refuse a new device now, except for a lack of room."""
        found = {}
        for peer in self._usual:
            try:
                check_options(self._ask, {**self.options, "peer": peer["node"]})
                if self._lacks_exit(peer):
                    raise LocalError("device-needs-exit", "it is no exit node", "run `smeg-cli exit offer` there")
            except LocalError as error:
                message = f"{peer['name']} takes no new devices: {error.problem.message}"
                found[peer["node"]] = Problem(error.problem.code, message, error.problem.hint)
        return found

    def problems(self) -> Iterator[Problem]:
        """What needs an admin. A peer's obstacle counts only if all usual peers have one; else it is a warning."""
        for name in self._unusable:
            message = f"{name!r} in the policy's `peers` is not exactly one permanent, reachable peer"
            yield Problem("bad-peer", message, "correct the name, or give the id from `smeg-cli members --wide`")
        if len(self._obstacles) == len(self._usual):
            yield from self._obstacles.values()
        if low_room := self.low_room():
            yield low_room

    def warnings(self) -> Iterator[str]:
        if len(self._obstacles) < len(self._usual):
            yield from (each.message for each in self._obstacles.values())
        if len(self._preferred) < 2:
            yield "new devices may get no spare: that needs two public admins, or two `peers` in the policy"
        others = [f"{peer['name']} (has {peer['devices']})" for peer in self._peers if not peer["preferred"]]
        if others:
            yield f"as a last resort, devices go to other peers, which can read their traffic: {first_few(others)}"


def _exit_nodes(listed: ExitList, peers: list[PoolPeer]) -> set[str]:
    """The ids of all exit nodes. The daemon lists only the others, and says in `offers` whether it is one itself."""
    own = (peer["node"] for peer in peers if peer["self"] and listed["offers"])
    return {*own, *(row["node"] for row in listed["exits"])}


def _is_low(peers: list[PoolPeer]) -> bool:
    room = sum(max(0, peer["capacity"] - peer["devices"]) for peer in peers)
    return room <= LOW_ROOM * sum(peer["capacity"] for peer in peers)
