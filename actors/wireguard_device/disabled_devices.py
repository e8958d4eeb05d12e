"""Decides which disabled or expired devices have a tunnel. It is only for their queries for public names.

Such a device must be *confined* first: a table that survives a flush drops all its other packets
(`actors/host/confinement.py`). This actor asks for that after each applied plan, which fixes the order of all steps:

1. A device that is disabled loses its allowed IPs. It keeps its session, so that it need not notice a dead tunnel.
2. Once it is confined, it gets its IPv6 address back, from which it sends its queries. It never gets its IPv4 address.
3. The confinement ends only after a plan in which the device is enabled, or has no tunnel.
"""

from collections.abc import Collection, Iterable

from smeg import messages as m


class DisabledDevices:
    """All devices are named by their WireGuard keys."""

    def __init__(self, mesh: str) -> None:
        self._mesh = mesh
        self._request: m.ConfinementWanted | None = None
        self._confined: frozenset[bytes] = frozenset()
        self._can_confine: bool | None = None
        """None until the Host actor has answered. With userspace networking there is no such actor."""
        self._adopted: frozenset[bytes] = frozenset()

    def adopt(self, keys: Iterable[bytes]) -> None:
        """Note the tunnels that the previous daemon has left."""
        self._adopted = frozenset(keys)

    def request(self, disabled: Collection[bytes], now: float) -> m.ConfinementWanted:
        """The confinement to ask for, after a plan with these disabled devices was applied."""
        keys = frozenset(disabled)
        if self._request is None or self._request.keys != keys:
            self._request = m.ConfinementWanted(self._mesh, keys, asked_at=now)
            self._confined &= keys
        return self._request

    def note_answer(self, answer: m.ConfinementChecked) -> None:
        if answer.has_failed:
            self._confined = frozenset()
        elif answer.request == self._request:  # An earlier confinement may have been lifted since.
            self._confined = answer.request.keys
        self._can_confine = not answer.has_failed

    def confined(self, disabled: Iterable[bytes]) -> tuple[bytes, ...]:
        """The devices that may send queries."""
        return tuple(key for key in disabled if key in self._confined)

    def waiting(self, disabled: Iterable[bytes]) -> tuple[bytes, ...]:
        """The devices that keep a session without allowed IPs, until they are confined."""
        unconfined = (key for key in disabled if key not in self._confined)
        if self._can_confine is None:
            return tuple(key for key in unconfined if key in self._adopted)
        return tuple(unconfined) if self._can_confine else ()
