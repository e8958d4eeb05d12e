"""Makes the host forward the packets that members rely on, and makes its packet filters let them through.

`smeg/model/forwarding.py` decides which setting may be turned on. Other programs may change settings and filters at any
time, so both are checked again whenever the kernel reports a change.
"""

from __future__ import annotations

from collections.abc import Callable
from math import inf

from smeg import messages as m
from smeg.core import Message
from smeg.device.descriptors import Watch
from smeg.device.desired_state import View
from smeg.device.interface import Interface
from smeg.errors import Problem
from smeg.model.forwarding import NOTHING, Need, Setting, ensure
from smeg.schedule import Schedule

CHECK_DELAY = 0.5
"""Seconds from a change that the kernel reports until it is checked, because more changes may follow."""
PAUSE_FACTOR = 20.0
"""The pause after a check of the packet filters, as a multiple of the time that it took. Other programs may change
something all the time."""


class HostForwarding:
    """`clock` gives monotonic seconds. `turned_on` is called with each setting that was turned on."""

    def __init__(
        self,
        interface: Interface,
        config: m.DeviceConfigured,
        watch: Watch,
        clock: Callable[[], float],
        turned_on: Callable[[Setting], None],
    ) -> None:
        self._interface = interface
        self._config = config
        self._watch = watch
        self._clock = clock
        self._turned_on = turned_on
        self._relays_for_peers = False
        self._check_at = inf
        self._paused_until = 0.0
        self.problems: tuple[Problem, ...] = ()
        """The problems that keep this host from forwarding packets for others."""

    def handle(self, message: Message) -> None:
        match message:
            case m.PathsChanged():
                self._relays_for_peers = message.relays
            case m.DeviceConfigured():
                self._config = message

    def listen(self) -> None:
        """Listen for changes while there is an interface. Call this whenever the interface was created or removed."""
        self._watch(self._interface.descriptors)

    def notice_changes(self, now: float) -> bool:
        """Whether another program has changed something. If so, a check is due soon."""
        changed = self._interface.has_host_changed()
        if changed and self._check_at == inf:
            self._check_at = max(now + CHECK_DELAY, self._paused_until)
        return changed

    def is_check_due(self, schedule: Schedule) -> bool:
        if not schedule.is_due(self._check_at):
            return False
        self._check_at = inf
        return True

    def update(self, view: View) -> None:
        """Forward packets for others as far as the configuration allows it, and update `problems`."""
        interface, need = self._interface, self._need(view)
        if interface.backend is None:
            return
        setting, problems = ensure(interface.backend, self._config.forwarding, need, interface.name)
        if setting is not None:
            self._turned_on(setting)
        began = self._clock()
        self.problems = (*problems, *interface.let_pass(need, self._config.opens_filters))
        ended = self._clock()
        self._paused_until = ended + PAUSE_FACTOR * (ended - began)

    def _need(self, view: View) -> Need:
        """The packets that this node has to forward for others."""
        if view.is_client:
            return NOTHING
        is_relay = self._relays_for_peers or bool(view.members.rings.clients)
        # A relay needs forwarding only for the packets that it decrypts.
        decrypts = is_relay and bool(view.members.decrypting_relays)
        between_members = self._config.bridges or decrypts or bool(view.static_clients)
        return Need(between_members, self._config.leads_beyond, view.behind)
