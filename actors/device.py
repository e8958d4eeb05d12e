"""The actor of one WireGuard interface: it keeps the interface as the mesh needs it, and reports WireGuard's state.

When something has changed and the inbox is empty, the actor compares the interface with what it should be, and applies
only the differences. After a failure it tries again by itself. The interface stays when this actor is restarted, and is
removed on `Release`.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace

from actors.address import ActorKind
from actors.base import Actor
from actors.device_hooks import DeviceHooks
from actors.runtime import Runtime
from smeg import messages as m
from smeg.core import Message
from smeg.device.descriptors import Descriptors
from smeg.device.desired_state import View
from smeg.device.former_interface import FormerInterface
from smeg.device.former_keys import second_interface
from smeg.device.host_forwarding import HostForwarding
from smeg.device.interface import Interface, OpenBackend
from smeg.device.interface_planner import InterfacePlanner
from smeg.device.plan_throttle import RETRY_AFTER, PlanThrottle
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError, Problem
from smeg.model.device import Backend, InterfaceSpec
from smeg.model.hooks import Hook
from smeg.model.members import Members
from smeg.model.new_keys import KeptKey
from smeg.moved import departed
from smeg.schedule import Schedule
from smeg.tunnels.monitor import TunnelMonitor
from smeg.tunnels.underlay import Underlay

CHECK_INTERVAL = 30.0
"""Seconds between two checks of the real interface, because another program may have changed it."""

__getattr__ = departed(__name__)


@dataclass(frozen=True, slots=True)
class DeviceSettings:
    ports: tuple[int, ...]
    """The UDP ports to try in turn. With 0, the kernel chooses."""
    configured: m.DeviceConfigured
    """The settings that may change later."""
    handshake_interval: float
    """Seconds between two polls of WireGuard. 0 for a backend without handshakes."""
    former: KeptKey | None = None
    """The key that this node had before, and its interface."""
    worked: tuple[Endpoint, ...] = ()
    """The endpoints at which earlier daemons reached others, after other endpoints had failed."""


class DeviceActor(Actor):
    role = ActorKind.DEVICE

    def __init__(
        self,
        runtime: Runtime,
        mesh: str,
        own: NodeKey,
        spec: InterfaceSpec,
        settings: DeviceSettings,
        open_backend: OpenBackend,
        underlay: Underlay,
    ) -> None:
        super().__init__(runtime, mesh)
        self._ports = settings.ports
        self._former_name = settings.former.interface if settings.former is not None else ""
        self._underlay = underlay
        config = self._config = settings.configured
        view = View(mesh, own, Members(), frozenset(), (), spec.listen_port, config.mtu, config.keepalive)
        self._planner = InterfacePlanner(replace(view, behind=config.behind), underlay, runtime.wall, settings.worked)
        self._interface = Interface(spec, open_backend)
        self._former = FormerInterface(mesh, settings.former, spec, open_backend, runtime.wall)
        descriptors = Descriptors(self.address.watch)
        self._host = HostForwarding(self._interface, descriptors.part(), runtime.now)
        self._tunnels = TunnelMonitor(
            settings.handshake_interval,
            self._interface,
            self._planner,
            underlay,
            descriptors,
            runtime.entropy,
            runtime.wall,
            runtime.now,
        )
        self._throttle = PlanThrottle()
        self._hooks = DeviceHooks(config.hooks, spec.name)
        self._released = False
        self._stopping = False
        self._reopen_at: float | None = None
        self._check_at: float | None = None
        self._version = 0
        self._has_reported = False
        self._relays_for_peers = False
        self._warnings: tuple[Problem, ...] | None = None

    def begin(self, now: float) -> Iterable[Message]:
        self._underlay.listen(lambda: self.address.tell(m.Resolved()))
        if self._directory is not None and not self._directory.slots:
            # With an empty directory, this actor reaches nobody. It only has to remove an interface that another one
            # has left.
            return self._open(now)
        return self._bring_up(now)

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        if self._released:
            return []
        self._throttle.dirty |= self._planner.update(message)
        self._throttle.handle(message)
        self._tunnels.handle(message, now)
        match message:
            case m.MembersChanged() | m.LivenessChanged() | m.HostsReached() | m.MembersFoundAt():
                return self._planner.inherited_paths()
            case m.PathsChanged():
                self._relays_for_peers = message.relays
            case m.DeviceConfigured():
                self._config = message
                self._hooks.configure(message.hooks)
            case m.Resolved():
                self._throttle.dirty |= self._planner.choose_again(self._interface.planned, now)
            case m.Readable():
                if self._tunnels.port.receive(now) or not self._host.notice_changes(now):
                    self._tunnels.poll_soon(now)
        return []

    def act(self, schedule: Schedule) -> list[Message]:
        now, out = schedule.now, list[Message]()
        if (hook := self._hooks.poll(schedule)) is not None:
            out += self._after_hook(hook, now)
        if self._released:
            return out
        if schedule.is_due(self._reopen_at):
            self._reopen_at = None
            out += self._bring_up(now)
        if schedule.is_due(self._check_at):
            self._check_at = now + CHECK_INTERVAL
            out += self._check(now)
        if self._host.is_due(schedule):
            out += self._update_host() if self._interface.is_in_place() else self._check(now)
        self._former.act(schedule)
        if self._interface.backend is None:
            return out
        if self._interface.needs_plan:
            self._interface.needs_plan = False
            self._throttle.plan_now()
        if self._throttle.is_due(len(self._planner.view.members), schedule):
            return out + self._apply(self._interface.backend, now)
        for message in self._tunnels.act(schedule):
            self._throttle.dirty |= self._planner.update(message)
            out.append(message)
        return out

    # Creating and removing the interface.

    def _bring_up(self, now: float) -> list[Message]:
        """Run the hook that precedes the interface, and then create the interface."""
        if self._hooks.is_running or self._hooks.begin(Hook.PRE_UP, now):
            return []
        return self._open(now)

    def _open(self, now: float) -> list[Message]:
        try:
            backend, state = self._interface.open(self._ports)
        except LocalError as error:
            self._reopen_at = now + RETRY_AFTER
            return [m.DeviceFailed(self.mesh, error.problem)]
        self._throttle.opened(adopted=bool(state.peers))
        self._planner.take_over(state, (self._interface.read_stats() or {}) if state.peers else {})
        self._check_at = now + CHECK_INTERVAL
        self._host.listen()
        self._tunnels.opened(now)
        port, relays = state.listen_port, self._tunnels.port.can_pass_on
        taken = self._ports[0] if port != self._ports[0] else 0
        return [
            m.DeviceReady(self.mesh, self._interface.name, backend.kind, port, taken, relays, self._former_name),
            *self._planner.inherited_paths(),
        ]

    def _after_hook(self, hook: Hook, now: float) -> list[Message]:
        """A hook has ended. Do the step that follows it."""
        problem = self._hooks.failure(hook)
        if problem is not None:
            self.runtime.log("warning", "hook failed", mesh=self.mesh, problem=str(problem))
        if self._released:
            if hook is Hook.PRE_DOWN:
                self._take_down(now)
            if self._stopping and not self._hooks.is_running:
                self.address.tell(m.Stop())
            return []
        opened = self._open(now) if hook is Hook.PRE_UP and self._interface.backend is None else []
        return opened + self._report_warnings()

    def release(self) -> None:
        if self._released:
            return
        self._released = True
        self._host.close()
        now = self.runtime.now()
        if self._interface.backend is None and self._hooks.is_running:
            # The first hook is still running, but an earlier daemon may have left the interface.
            self._hooks.close()
            self._open(now)
        if self._interface.backend is None or not self._hooks.begin(Hook.PRE_DOWN, now):
            self._take_down(now)
        # `settle` has to poll the hooks, even if the next message is `Stop`.
        self._deadline = now

    def _take_down(self, now: float) -> None:
        """Remove the interface, and start the hook that follows."""
        self._former.close()
        self._tunnels.port.forget()
        if self._interface.close():
            self._hooks.begin(Hook.POST_DOWN, now)

    def end(self) -> None:
        """The actor ends only after the hooks for the removal of the interface."""
        self._stopping = True
        if not self._released or not self._hooks.is_running:
            super().end()

    def close(self) -> None:
        self._host.close()
        self._hooks.close()
        self._tunnels.close()
        self._underlay.close()

    # Keeping the interface as it should be.

    def _apply(self, backend: Backend, now: float) -> list[Message]:
        """Change the interface to what it should be."""
        relays_before, state = self._planner.relayed, self._planner.state(now)
        if state is None:
            return []
        key_is_published = state.public_key == self._interface.public_key
        if not key_is_published:
            # Get the interface ready, because the members will send packets as soon as they know the key.
            state = second_interface(state, self.mesh, self._interface.public_key, state.listen_port, leads=False)
        self._tunnels.handshakes.change_relays(relays_before)
        try:
            operations, added = self._interface.change(backend, state)
        except LocalError as error:
            self._throttle.failed(now)
            if self._interface.backend is None:
                self._reopen_at = now + RETRY_AFTER
                self._host.listen()
                self._hooks.reset()
            return [m.DeviceFailed(self.mesh, error.problem)]
        if key_is_published:
            view = self._planner.view
            self._former.follow(self._planner.reported_state(), view.members, view.own in view.rekeyed, now)
        self._tunnels.changed(added, now)
        out = self._update_host()
        # If an earlier daemon has left the interface as it should be, there are no operations, but it is reported once.
        if operations or not self._has_reported:
            self._has_reported = True
            self._version += 1
            if state.addresses:
                self._hooks.begin(Hook.POST_UP, now, map(str, sorted(state.addresses)))
            out.append(
                m.DeviceApplied(
                    self.mesh, self._version, self._planner.reported_state(), dict(self._interface.operations)
                )
            )
        return [*out, *self._planner.preshared(state)]

    def _check(self, now: float) -> list[Message]:
        """Check whether the interface and the host are still as planned."""
        self._throttle.dirty |= self._planner.drop_expired()
        self._former.check(now)
        backend = self._interface.backend
        if backend is None:
            return []
        self._throttle.dirty |= self._planner.choose_again(self._interface.planned, now)
        self._throttle.dirty |= not self._interface.is_unchanged(backend)
        return self._update_host()

    def _update_host(self) -> list[Message]:
        """Forward packets for others if they need it, and report what blocks traffic."""
        config = self._config
        need = self._planner.view.forwarding(self._relays_for_peers, config.bridges, config.leads_beyond)
        setting = self._host.ensure_forwarding(need, config.forwarding, config.opens_filters)
        if setting is not None:
            self.runtime.log("info", "forwarding turned on", mesh=self.mesh, what=setting.value)
        return self._report_warnings()

    def _report_warnings(self) -> list[Message]:
        warnings = (*self._planner.problems(), *self._host.problems, *self._hooks.problems)
        if warnings == self._warnings:
            return []
        self._warnings = warnings
        self._version += 1
        return [m.DeviceWarned(self.mesh, self._version, warnings)]
