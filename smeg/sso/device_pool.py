"""Places the devices from sign-ins on the peers that the daemon ranks, and reports when these run out of room."""

from __future__ import annotations

from collections.abc import Iterator

from smeg.commands.declaration import Ask
from smeg.commands.devices import DEVICE_HOST, PEER_POOL, PoolPeer
from smeg.commands.exits import EXITS
from smeg.errors import LocalError, Problem
from smeg.model.settings.setting_kinds import abridged_list
from smeg.sso.policy import Policy
from smeg.steps.device_peers import choose_peer

LOW_ROOM = 0.1
"""Room runs low when at most this share of the capacity is free."""
KEPT_DAYS = 30
"""While room is low, a refused person's devices are removed so long after their expiry."""


class DevicePool:
    """A snapshot of the peers and their load. All methods raise `SmegError`."""

    def __init__(self, ask: Ask, mesh: str, policy: Policy) -> None:
        self._ask, self._mesh, self._needs_exit = ask, mesh, policy.exit
        pool = ask(PEER_POOL({"mesh": mesh, "preferred": list(policy.peers)}))
        self._peers, self._unusable = pool["peers"], pool["unusable"]
        if policy.exit:
            exits = {row["node"] for row in ask(EXITS({}))["exits"]}
            self._peers = [peer for peer in self._peers if peer["node"] in exits]
        self._preferred = [peer for peer in self._peers if peer["preferred"]]

    def primaries(self) -> list[str]:
        """The ids of the peers to try, in this order."""
        return [peer["node"] for peer in self._peers if peer["online"]]

    def spares_for(self, primary: str) -> list[str]:
        """The ids of the spares to try. An offline one is better than none, which comes last, as an empty id."""
        spares = [peer for peer in self._preferred if peer["node"] != primary and peer["spare_room"] > 0]
        spares.sort(key=lambda peer: (not peer["online"], -peer["spare_room"]))
        return [*(peer["node"] for peer in spares), ""]

    def low_room(self) -> Problem | None:
        peers = self._preferred or self._peers
        if not any(_is_low([peer]) for peer in peers) or not _is_low(list(filter(self._accepts_devices, peers))):
            return None
        full = abridged_list([f"{p['name']} has {p['devices']} of {p['capacity']}" for p in peers if _is_low([p])])
        hint = f"add or upgrade a peer; meanwhile, refused people's devices are removed {KEPT_DAYS} days after expiry"
        return Problem("little-room", f"room for devices is running low: {full}", hint)

    def _accepts_devices(self, peer: PoolPeer) -> bool:
        """An offline peer counts, so that an outage removes no device."""
        try:
            choose_peer(self._ask, {"mesh": self._mesh, "peer": peer["node"]}).ask(DEVICE_HOST({"mesh": self._mesh}))
        except LocalError as error:
            if error.problem.code not in ("remote-devices-off", "peer-offline", "peer-unanswered"):
                raise
            return error.problem.code != "remote-devices-off"
        return True

    def problems(self) -> Iterator[Problem]:
        for name in self._unusable:
            message = (
                f"{name!r} in the policy's `peers` is not exactly one permanent, reachable peer with 1.7.0 or later"
            )
            yield Problem("bad-peer", message, "correct the name, or give the id from `smeg-cli members --wide`")
        if self._needs_exit and not self._peers:
            message = "the policy has `exit: true`, but no suitable peer is an exit node"
            yield Problem("no-peer", message, "run `smeg-cli exit offer` on the peers for devices")
        if low_room := self.low_room():
            yield low_room

    def warnings(self) -> Iterator[str]:
        if len(self._preferred) < 2:
            kind = "exit node" if self._needs_exit else "public peer"
            yield f"new devices get no spare: make a second {kind} an admin, or list two in the policy's `peers`"
        if others := [f"{peer['name']} (has {peer['devices']})" for peer in self._peers if not peer["preferred"]]:
            yield f"as a last resort, devices go to other peers, which can read their traffic: {abridged_list(others)}"


def _is_low(peers: list[PoolPeer]) -> bool:
    room = sum(max(0, peer["capacity"] - peer["devices"]) for peer in peers)
    return room <= LOW_ROOM * sum(peer["capacity"] for peer in peers)
