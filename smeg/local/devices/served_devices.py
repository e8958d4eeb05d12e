"""The devices to which this node offers a tunnel: its own, and those for which it is the spare.

The node takes its turn when a device connects that the other peer serves, and publishes when each device was connected
(`smeg/model/devices/sightings.py`). The annex is also its memory across a restart. It changes when a device comes or
goes, and otherwise once an hour.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from smeg import messages as m
from smeg.core import Message
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.local.context import Behaviour, MeshContext
from smeg.local.devices.backup_peers import MAX_BACKUP_DEVICES, devices_backed_by
from smeg.local.devices.device_expiry import expired_here
from smeg.model.devices import sightings as device_sightings
from smeg.model.devices.sightings import MAX_TURN, NOT_SEEN, Sighting, sighting
from smeg.model.devices.static_clients import MAX_STATIC, StaticClient, valid_listing
from smeg.problems.members import DEVICE_CONTESTED, TOO_MANY_STATIC
from smeg.rate_limits import TokenBuckets
from smeg.schedule import Schedule

GONE_AFTER_SECONDS = 600
"""A device without a handshake for so long is no longer connected. One that is switched on has one every 2 minutes."""
REFRESH_SECONDS = 3600
"""The published time of a connected device is at most about this old."""
TURN_INTERVAL_SECONDS = 10.0
TURNS_AT_ONCE = 10
"""A node takes so many turns for one device without delay, and then one in each interval."""


class ServedDevices(Behaviour):
    def __init__(self, context: MeshContext) -> None:
        self._context = context
        self._directory = context.directory
        self._own: tuple[StaticClient, ...] = ()
        self._served = m.DevicesServed(context.mesh, ())
        self._seen = m.DevicesSeen(context.mesh, {}, {})
        self._sightings: Mapping[bytes, Sighting] = {}
        """The contents of the annex, which may not be published yet."""
        self._turns = TokenBuckets(1 / TURN_INTERVAL_SECONDS, TURNS_AT_ONCE, None, MAX_STATIC + MAX_BACKUP_DEVICES)
        self._is_outdated = False
        self._review_at: float | None = None
        self._problems: list[Problem] = []

    def update(self, message: Message, now: float) -> None:
        if isinstance(message, m.FactsChanged):
            self._is_outdated = True
        elif isinstance(message, m.DevicesSeen):
            self._seen, self._review_at = message, now

    def serve(self, own: tuple[StaticClient, ...]) -> m.DevicesServed:
        """`own` are the static clients of this node that are on disk."""
        context, directory = self._context, self._directory
        self._own, self._is_outdated = own, False
        devices = context.facts.devices.values()
        own_keys = {client.wireguard for client in own}
        left_out = own_keys | expired_here(context, (client for _, client in devices))
        others = (each for each in devices if each[1].wireguard not in left_out)
        named = devices_backed_by(directory.own, directory.members, others)
        context.backup_devices = tuple(named[:MAX_BACKUP_DEVICES])
        keys = own_keys | {client.wireguard for client in context.backup_devices}
        standby = {
            client.wireguard: sighting(directory.facts.annexes, peer, client.wireguard).turn
            for peer, client in devices
            if client.wireguard in keys and peer != directory.own and self._is_shared(client)
        }
        enabled = (client for client in own if client.details is None or not client.details.disabled)
        self._served = m.DevicesServed(context.mesh, (*enabled, *context.backup_devices), standby)
        self._problems = [*self._contested(), *_too_many(len(named))]
        self._review_at = 0.0 if keys or self._sightings else None
        return self._served

    def _is_shared(self, client: StaticClient) -> bool:
        return client.details is not None and self._directory.own in (client.first_peer, client.details.spare)

    def act(self, schedule: Schedule) -> list[Message]:
        before = self._served
        if self._is_outdated:
            self.serve(self._own)
        if schedule.is_due(self._review_at):
            self._review(schedule.now)
        return [] if self._served == before else [self._served]

    def _review(self, now: float) -> None:
        wall, keys = self._context.wall(), [client.wireguard for client in (*self._own, *self._context.backup_devices)]
        self._review_at = None
        before = {key: self._last_sighting(key) for key in keys}
        current = {key: self._current_sighting(key, last, wall, now) for key, last in before.items()}
        self._sightings = current if any(_is_news(before[key], current[key]) for key in keys) else before
        self._context.publisher.annexes.set(device_sightings.LABEL, device_sightings.body(self._sightings))

    def _last_sighting(self, key: bytes) -> Sighting:
        """After a restart, or the loss of the database, only the annex knows it."""
        published = sighting(self._directory.facts.annexes, self._directory.own, key)
        last = self._sightings.get(key, NOT_SEEN)
        return published if last == NOT_SEEN or published.turn > last.turn else last

    def _current_sighting(self, key: bytes, last: Sighting, wall: int, now: float) -> Sighting:
        turn, others_turn = last.turn, self._served.standby.get(key)
        if others_turn is not None and self._seen.calling.get(key) == others_turn and turn <= others_turn:
            if self._turns.take(key, now):
                turn = min(others_turn + 1, MAX_TURN)
            else:
                self._review_by(now + TURN_INTERVAL_SECONDS)
        at = self._seen.handshakes.get(key, last.at)
        remaining = at + GONE_AFTER_SECONDS - wall if 0 < at <= wall else 0
        if remaining > 0:
            self._review_by(now + remaining)
        return Sighting(turn, at, remaining > 0)

    def _review_by(self, at: float) -> None:
        self._review_at = at if self._review_at is None else min(self._review_at, at)

    def problems(self) -> list[Problem]:
        return self._problems

    def _contested(self) -> Iterator[Problem]:
        """A problem for each device of this node that another peer has taken or blocked by listing its key."""
        context, directory = self._context, self._directory
        listed = context.facts.listings if self._own else {}
        for client in self._own:
            claims = listed.get(client.wireguard, [])
            rivals: list[NodeKey] = [peer for peer, _ in claims if peer != directory.own]
            if rivals and ((found := valid_listing(context.mesh, claims)) is None or found[0] != directory.own):
                name = directory.members[rivals[0]].record.name
                message = f"members do not reach the device {client.name}, because {name} lists its key, too"
                yield DEVICE_CONTESTED.problem(message, name=name)


def _is_news(before: Sighting, now: Sighting) -> bool:
    return (before.turn, before.connected) != (now.turn, now.connected) or abs(now.at - before.at) >= REFRESH_SECONDS


def _too_many(named: int) -> Iterator[Problem]:
    if named > MAX_BACKUP_DEVICES:
        message = f"{named} devices have this node as their spare, and it takes only {MAX_BACKUP_DEVICES}"
        yield TOO_MANY_STATIC.problem(message)
