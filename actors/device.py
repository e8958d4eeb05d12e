"""The actor of one WireGuard interface: it keeps the interface as the mesh needs it, and reports what WireGuard saw.

When something has changed and the inbox is empty, the actor compares the interface with what it should be, and applies
only the differences. After a failure it tries again by itself. The interface stays when this actor is restarted, and is
removed on `Release`.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace

from actors.address import Role
from actors.base import Actor
from actors.descriptors import Descriptors
from actors.device_former import FormerInterface
from actors.device_hooks import DeviceHooks
from actors.device_host import DeviceHost
from actors.device_measuring import Measuring
from actors.device_pace import Pace
from actors.device_relay import Relay
from actors.device_target import Target, Underlay
from actors.device_tunnels import Tunnels
from actors.interface import Interface, OpenBackend
from actors.runtime import Runtime
from smeg import messages as m
from smeg.core import Message
from smeg.device.desired_state import View
from smeg.device.former_keys import beside
from smeg.device.nudges import MOVED_NUDGE, NEW_SECOND_NUDGE, SECOND_NUDGE, Nudges
from smeg.device.path_probes import PathProbes
from smeg.device.udp_tests import UdpTests
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey, x25519_public
from smeg.errors import LocalError, Problem
from smeg.model.device import Backend, InterfaceSpec
from smeg.model.hooks import Hook
from smeg.model.members import Members
from smeg.model.new_keys import KeptKey
from smeg.model.slack import Slack
from smeg.moved import departed

LOOK_AGAIN = 30.0
"""Seconds between two looks at the real interface, because another program may have changed it."""

__getattr__ = departed(__name__)


@dataclass(frozen=True, slots=True)
class DeviceSettings:
    ports: tuple[int, ...]
    """The UDP ports to try in turn. With 0, the kernel chooses."""
    configured: m.DeviceConfigured
    """The settings that may change later."""
    handshake_interval: float
    """seconds between two looks at the handshakes of WireGuard. 0 for a backend without handshakes."""
    former: KeptKey | None = None
    """The key that this node had before, and its interface."""
    worked: tuple[Endpoint, ...] = ()
    """The endpoints at which earlier daemons reached others, after other endpoints had failed."""


class DeviceActor(Actor):
    role = Role.DEVICE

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
        self._name = spec.name
        self._settings = settings
        self._underlay = underlay
        said = self._configured = settings.configured
        view = View(mesh, own, Members(), frozenset(), (), spec.listen_port, said.mtu, said.keepalive)
        self._target = Target(replace(view, behind=said.behind), underlay, runtime.wall, settings.worked)
        self._interface = Interface(spec, open_backend)
        self._former = FormerInterface(mesh, settings.former, spec, open_backend, runtime.wall)
        descriptors = Descriptors(self.address.watch)
        self._host = DeviceHost(self._interface, spec.name, descriptors.part(), runtime.now)
        self._pace = Pace()
        self._slack = Slack[bytes]()
        self._nudges = Nudges(self._slack)
        self._measuring = Measuring(mesh, spec.name, self._interface, self._target, underlay)
        self._key = x25519_public(spec.private_key)
        self._relay = Relay(
            self._key,
            PathProbes(spec.private_key, runtime.entropy),
            descriptors.part(),
            self._interface.handshakes,
            runtime.now,
        )
        self._udp = UdpTests(spec.private_key, runtime.entropy, runtime.wall, self._slack)
        self._tunnels = Tunnels(
            mesh,
            spec.name,
            self._key,
            settings.handshake_interval,
            self._interface,
            self._target,
            underlay,
            descriptors.part(),
            self._udp,
            self._slack,
            self._relay,
            self._measuring.used,
        )
        self._hooks = DeviceHooks(said.hooks, spec.name)
        self._reconnecting: set[bytes] = set()
        self._released = False
        self._told_to_end = False
        self._look_at: float | None = None
        self._version = 0
        self._told = False
        """Whether the state of the interface has been reported at least once."""
        self._relays = False
        """Whether other members send packets to each other through this node."""
        self._warned: tuple[Problem, ...] | None = None

    def begin(self, now: float) -> Iterable[Message]:
        self._underlay.listen(lambda: self.address.tell(m.Resolved()))
        if self._directory is not None and not self._directory.places:
            # With an empty directory, this actor reaches nobody. It only has to remove an interface that another one
            # has left.
            return self._open(now)
        return self._come(now)

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        if self._released:
            return self._go_on(now) if isinstance(message, m.Tick) else []
        self._pace.dirty |= self._target.hear(message)
        match message:
            case m.PathsChanged() | m.TcpTunnels():
                self._measuring.moved()
                self._pace.hurry(now)
                self._tunnels.rerouted(now)
                if isinstance(message, m.PathsChanged):
                    self._relays = message.relays
                else:
                    # A member may have started to send its packets over the gossip connection.
                    self._tunnels.woken(now)
            case m.MembersChanged() | m.LivenessChanged() | m.LinksMade() | m.MembersFoundAt():
                return self._target.left()
            case m.LinesMeasured():
                self._slack.learn(message.tunnels, message.least)
            case m.RoutesChanged():
                self._pace.hear(message)
                # This node is already publishing what it reaches by these routes, so others will soon send packets by
                # them.
                self._pace.hurry(now)
            case m.DeviceConfigured():
                self._configured = message
                self._hooks.configure(message.hooks)
            case m.KnocksExpected() | m.PresharedWanted():
                self._pace.hurry(now)
            case m.ShakeHands() if self._interface.can_dial(message.wireguard):
                self._reconnect([message.wireguard], now)
            case m.StaticsServed():
                self._pace.hear(message)
            case m.Resolved():
                self._pace.dirty |= self._target.choose_again(self._interface.planned, now)
            case m.LinkRestored() if self._target.is_client():
                # A NAT that has lost one mapping has probably lost the others. Peers learn the new mappings from a
                # packet.
                self._nudges.again(self._tunnels.in_use(), now)
                # A host that was restarted has lost its session. An echo request without an answer shows that.
                self._measuring.ask(message.member, now)
                self._tunnels.woken(now)
            case m.Readable():
                if self._relay.hear(now) or not self._host.hear(now):
                    self._tunnels.woken(now)
            case m.PairMoved():
                self._relay.end(*self._target.wireguard_keys((message.one, message.other)).values())
            case m.HostAsked():
                self._measuring.ask(message.member, now)
            case m.HandshakesAsked():
                self._tunnels.woken(now)
            case m.Tick():
                return [*self._go_on(now), *self._tick(now)]
        return []

    def settle(self, now: float) -> Iterable[Message]:
        backend = self._interface.backend
        if backend is None or self._released or not self._pace.is_due(len(self._target.view.members), now):
            return []
        return self._apply(backend, now)

    def next_deadline(self) -> float | None:
        if self._released:
            return self._hooks.next_deadline()
        deadlines = [self._pace.retry_at, self._look_at, self._host.look_at, self._tunnels.next_look()]
        deadlines += [self._nudges.next_look(), self._hooks.next_deadline(), self._former.next_deadline()]
        if self._interface.backend is not None:
            deadlines += [self._pace.next_plan(), self._measuring.next_look()]
        return min((at for at in deadlines if at is not None), default=None)

    def release(self) -> None:
        if self._released:
            return
        self._released = True
        self._host.close()
        now = self.runtime.now()
        if self._interface.backend is None and self._hooks.next_deadline() is not None:
            # The first hook is still running, but an earlier daemon may have left the interface.
            self._hooks.close()
            self._open(now)
        if self._interface.backend is None or not self._hooks.begin(Hook.PRE_DOWN, now):
            self._take_down(now)

    def _take_down(self, now: float) -> None:
        """Remove the interface, and start the hook that follows."""
        self._former.close()
        self._relay.forget()
        if self._interface.close():
            self._hooks.begin(Hook.POST_DOWN, now)

    def end(self) -> None:
        """The actor ends only after the hooks for the removal of the interface."""
        self._told_to_end = True
        if not self._released or self._hooks.next_deadline() is None:
            super().end()

    def close(self) -> None:
        self._host.close()
        self._hooks.close()
        self._relay.close()
        self._tunnels.close()
        self._underlay.close()

    def _come(self, now: float) -> Iterable[Message]:
        """Run the hook that precedes the interface, and then create the interface."""
        if self._hooks.next_deadline() is not None or self._hooks.begin(Hook.PRE_UP, now):
            return []
        return self._open(now)

    def _log_failure(self, hook: Hook) -> None:
        problem = self._hooks.failure(hook)
        if problem is not None:
            self.runtime.log("warning", "hook failed", mesh=self.mesh, problem=str(problem))

    def _go_on(self, now: float) -> Iterable[Message]:
        """Check whether the running hook has ended, and do what follows."""
        ended = self._hooks.look(now)
        if ended is None:
            return []
        self._log_failure(ended)
        if self._released:
            if ended is Hook.PRE_DOWN:
                self._take_down(now)
            if self._told_to_end and self._hooks.next_deadline() is None:
                self.address.tell(m.Stop())
            return []
        opened = self._open(now) if ended is Hook.PRE_UP and self._interface.backend is None else []
        return [*opened, *self._tell_warnings()]

    def _open(self, now: float) -> Iterable[Message]:
        try:
            backend, state = self._interface.open(self._settings.ports)
        except LocalError as error:
            self._pace.failed(now)
            return [m.DeviceFailed(self.mesh, error.problem)]
        self._target.view = replace(self._target.view, listen_port=state.listen_port)
        self._pace.opened(adopted=bool(state.peers))
        self._target.take_over(state, (self._interface.handshakes() or {}) if state.peers else {})
        self._look_at = now + LOOK_AGAIN
        self._host.listen()
        self._relay.opened(self._underlay.beside(state.listen_port))
        self._tunnels.opened(now)
        self._measuring.opened()
        first = self._settings.ports[0]
        taken = first if state.listen_port != first else 0
        ready = m.DeviceReady(
            self.mesh, self._name, backend.kind, state.listen_port, taken, relays=self._relay.can_pass_on
        )
        return [ready, *self._target.left()]

    def _apply(self, backend: Backend, now: float) -> Iterable[Message]:
        """Change the interface to what it should be."""
        relays_before, target = self._target.relayed, self._target.state(now)
        if target is None:
            return []
        known = target.public_key == self._key
        if not known:
            # The members do not know this key yet. Get the interface ready, because they will send packets as soon as
            # they do.
            target = beside(target, self.mesh, self._key, target.listen_port, leads=False)
        used = self._tunnels.leave_relays(relays_before)
        try:
            operations, new = self._interface.change(backend, target)
        except LocalError as error:
            self._pace.dirty = True
            self._pace.failed(now)
            if self._interface.backend is None:
                self._host.listen()
                self._hooks.again()
            return [m.DeviceFailed(self.mesh, error.problem)]
        self._pace.retry_at = None
        if known:
            view = self._target.view
            self._former.follow(self._target.told(), view.members, view.own in view.rekeyed, now)
        self._nudges.again((*self._reconnecting, *self._tunnels.planned(target.peers, now)), now)
        self._reconnecting.clear()
        if self._settings.handshake_interval:
            # Other tunnels that use relays shake hands when they are needed.
            relayed = set(self._target.wireguard_keys(self._target.relayed).values())
            new = [key for key in new if key not in relayed or key in used]
            self._nudges.new(new, target, now, NEW_SECOND_NUDGE if self._udp.is_new(now) else SECOND_NUDGE)
            self._nudges.new(set(used) & set(new), target, now, MOVED_NUDGE)
            # A peer with a keepalive starts a handshake as soon as it is added.
            self._tunnels.nudged([key for key in new if target.peers[key].keepalive], now)
        out: list[Message] = [*self._warn()]
        # If an earlier daemon has left the interface as it should be, there are no operations, but it is reported once.
        if operations or not self._told:
            self._told = True
            self._version += 1
            if target.addresses:
                self._hooks.begin(Hook.POST_UP, now, map(str, sorted(target.addresses)))
            out.append(m.DeviceApplied(self.mesh, self._version, self._target.told(), dict(self._interface.operations)))
        return [*out, *self._target.preshared(target)]

    def _reconnect(self, keys: list[bytes], now: float) -> None:
        """Remove these peers, add them again, and start a handshake."""
        self._interface.drop(keys)
        self._reconnecting.update(keys)
        self._pace.dirty = True
        self._pace.hurry(now)

    def _warn(self) -> Iterable[Message]:
        """Forward packets for others if they need it, and report what blocks traffic."""
        said = self._configured
        need = self._target.view.forwarding(self._relays, said.bridges, said.leads_beyond)
        setting = self._host.pass_on(need, said.forwarding, said.opens_filters)
        if setting is not None:
            self.runtime.log("info", "forwarding turned on", mesh=self.mesh, what=setting.value)
        return self._tell_warnings()

    def _tell_warnings(self) -> Iterable[Message]:
        found = (*self._target.problems(), *self._host.problems, *self._hooks.problems)
        if found == self._warned:
            return []
        self._warned = found
        self._version += 1
        return [m.DeviceWarned(self.mesh, self._version, found)]

    def _tick(self, now: float) -> Iterable[Message]:
        out: list[Message] = []
        self._former.tick(now)
        if self._pace.retry_at is not None and now >= self._pace.retry_at:
            self._pace.retry_at = None
            if self._interface.backend is None:
                out += self._come(now)
                self._pace.dirty = True
        if self._look_at is not None and now >= self._look_at:
            self._look_at = now + LOOK_AGAIN
            out += self._look(now)
        if self._host.is_due(now):
            out += self._warn() if self._interface.is_in_place() else self._look(now)
        nudges_at = self._nudges.next_look()
        if nudges_at is not None and now >= nudges_at:
            batch, late = self._nudges.due(now)
            self._pace.dirty |= not self._interface.nudge(batch, late, stay=self._target.is_client())
            self._tunnels.nudged((*batch, *late), now)
        looks_at = self._tunnels.next_look()
        if looks_at is not None and now >= looks_at:
            told, anew = self._tunnels.look(now)
            out += told
            for seen in (message for message in told if isinstance(message, m.TunnelsSeen)):
                self._pace.dirty |= self._target.hear(seen)
            if anew:
                self._reconnect(anew, now)
        measures_at = self._measuring.next_look()
        if measures_at is not None and now >= measures_at:
            out += self._measuring.look(now)
        return out

    def _look(self, now: float) -> Iterable[Message]:
        """Check whether the interface and the host are still as planned."""
        self._pace.dirty |= self._target.drop_expired()
        self._former.look(now)
        backend = self._interface.backend
        if backend is None:
            return []
        self._pace.dirty |= self._target.choose_again(self._interface.planned, now)
        self._pace.dirty |= not self._interface.is_unchanged(backend)
        return self._warn()
