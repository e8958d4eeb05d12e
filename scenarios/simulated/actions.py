"""Carries out the verbs of a script in the simulated world."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Protocol

from scenarios.playing.stage import PlannedAct, blocked, check_nats, original_of
from scenarios.playing.traffic import Traffic
from scenarios.script import actions as a
from scenarios.script.actions import RULES
from scenarios.script.invitations import Invitations
from scenarios.script.model import Group
from scenarios.simulated.internet import Internet
from scenarios.simulated.network import Link
from scenarios.simulated.packets import Packets
from scenarios.simulated.simulated_host import Answered, SimulatedHost
from scenarios.simulated.simulation import World
from scenarios.simulated.tracing import Tracer
from scenarios.simulated.tunnels import Tunnels
from scenarios.simulated.wireguard import WireGuard
from smeg import messages as m
from smeg.errors import LocalError
from smeg.membership.line_times import SLOW


class StageParts(Protocol):
    """The parts of the stage that the verbs need."""

    groups: dict[str, Group]
    players: dict[str, SimulatedHost]
    packets: Packets
    tracer: Tracer
    tunnels: Tunnels | WireGuard
    internet: Internet | None
    ids: dict[str, str]
    founders: dict[str, SimulatedHost]

    @property
    def world(self) -> World: ...

    @property
    def now(self) -> float: ...

    def noticed(self, player: SimulatedHost, what: str) -> None: ...

    def add_to_trace(self, *words: str) -> None: ...


class SimulatedActions:
    def __init__(self, stage: StageParts) -> None:
        self._stage = stage
        self._world = stage.world
        self._invitations = Invitations[str]()
        runtime = self._world.runtime
        self.traffic = Traffic(
            self._exchange, lambda wait, then: runtime.at(runtime.time + wait, then), lambda: stage.now
        )

    def do(self, act: PlannedAct) -> None:
        """Carry out an action. Raises `LocalError` if it is refused at once. A later refusal is reported to the
        observer."""
        self._stage.add_to_trace(type(act.action).__name__, str(act.undo), *act.hosts)
        network, action = self._world.network, act.action
        if isinstance(action, a.NatRebind):
            check_nats(act, self._stage.groups)
        match action:
            case a.Partition():
                # The sides contain all hosts. They are set by name, because two hosts may have the same key.
                for number, side in enumerate(act.sides, 1):
                    for name in side:
                        self._stage.players[name].station.side = number
            case a.Heal():
                network.heal()
                if self._stage.internet is not None:
                    self._stage.internet.blocked.clear()
                for player in self._stage.players.values():
                    self.set_link(player, mute=False, deaf=False)
            case a.Block(only_udp=only_udp):
                internet = self._stage.internet
                assert internet is not None, "a script that blocks something has networks"
                if only_udp:
                    internet.blocked |= blocked(act)
                else:
                    for one, other in map(sorted, blocked(act)):
                        network.blocked |= {(one, other), (other, one)}
            case a.Duplicate(share):
                network.duplicate = 0.0 if act.undo else share
            case a.Reorder(share):
                network.reordered = 0.0 if act.undo else share
            case a.Invite():
                called = self._mesh(action.mesh)
                self._invite(action.mesh, action.uses, action.expires, partial(self._invitations.answered, called))
                self._invitations.asked_for(called)
            case a.Join():
                self._join(act, action)
            case a.Evict():
                self._evict(act, action)
            case a.MakeAdmin(_, mesh):
                founder = self._founder(mesh)
                for name in act.hosts:
                    founder.request(self._answer(founder), "admin-add", mesh=self._mesh(mesh), node=name)
            case a.Rules(allow, mesh):
                admin = self._stage.players[act.hosts[0]] if act.hosts else self._founder(mesh)
                asked = {"text": RULES[allow], "names": {}, "replace": True}
                admin.request(self._answer(admin), "rules-apply", mesh=self._mesh(mesh), **asked)
            case a.CopyState():
                original = self._stage.players[original_of(act)]
                for name in act.hosts:
                    self._stage.players[name].become(original)
            case a.Traffic():
                self.traffic.do(act, action)
            case _:
                for name in act.hosts:
                    self._do_to(self._stage.players[name], action, act.undo)

    def _do_to(self, player: SimulatedHost, action: a.Action, undo: bool) -> None:
        match action:
            case a.Start():
                player.begin()
            case a.Stop():
                player.end()
            case a.Kill():
                player.kill_daemon()
            case a.PowerOff():
                player.lose_power()
                self._stage.packets.remove(player.name)
                self._stage.tunnels.forget(player.name)
            case a.Pause() if not undo:
                player.runtime.stop()
            case a.Pause() | a.Resume():
                player.runtime.resume()
            case a.Isolate(receiving=True):
                self.set_link(player, deaf=True)
            case a.Isolate():
                self.set_link(player, mute=True)
            case a.Loss(share):
                self.set_link(player, added_loss=0.0 if undo else share)
            case a.Delay(by):
                self.set_link(player, added_delay=0.0 if undo else by)
            case a.Flap():
                self.set_link(player, cut=not undo)
            case a.Roam() | a.NatRebind():
                self._move(player, action)
            case a.Clock():
                player.runtime.wall_error += action.jump
                player.runtime.drift(action.drift)
            case a.DiskFull():
                player.disk.full = not undo
            case a.CorruptState():
                player.disk.corrupt()
                player.has_documents = False
            case a.Leave(_, mesh):
                player.has_documents = False
                player.request(self._answer(player), "leave-mesh", mesh=self._mesh(mesh))
            case a.Advertise():
                player.probe(True)
            case a.Withdraw():
                player.probe(False)
            case _:
                raise AssertionError(f"{action} is done to hosts")

    def _move(self, player: SimulatedHost, action: a.Roam | a.NatRebind) -> None:
        if isinstance(action, a.Roam) and player.arguments["role"] == "peer":
            player.move()
        else:
            self._world.network.forget(player.station)
        self._stage.tunnels.moved(player.name)

    def set_link(self, player: SimulatedHost, **troubles: float) -> None:
        """Set these properties of a link. The others stay as they are."""
        link = player.station.link or Link()
        for name, value in troubles.items():
            setattr(link, name, value)
        player.station.link = link if link != Link() else None
        self._world.network.slow |= 2 * link.delay >= SLOW

    # Meshes.

    def _mesh(self, name: str) -> str:
        return self._stage.ids[name or next(iter(self._stage.ids))]

    def _founder(self, mesh: str) -> SimulatedHost:
        return self._stage.founders[mesh or next(iter(self._stage.founders))]

    def _answer(self, player: SimulatedHost) -> Answered:
        def answered(reply: m.Reply) -> None:
            if reply.problem is not None:
                self._stage.noticed(player, reply.problem.code)

        return answered

    def _invite(self, mesh: str, uses: int, expires: float, then: Callable[[str | None], None]) -> None:
        """`then` is called with the token, or with None if the invitation was refused."""
        founder, arguments = self._founder(mesh), {"uses": uses, "expires": round(expires)}

        def answered(reply: m.Reply) -> None:
            self._answer(founder)(reply)
            then(str(reply.result["token"]) if reply.result is not None else None)

        founder.request(answered, "invite", mesh=self._mesh(mesh), **arguments)

    def _join(self, act: PlannedAct, action: a.Join) -> None:
        join = partial(self._join_by, act.hosts)
        if not self._invitations.use(self._mesh(action.mesh), join):
            self._invite(action.mesh, len(act.hosts), a.AN_HOUR, lambda token: join(token) if token else None)

    def _join_by(self, hosts: tuple[str, ...], token: str) -> None:
        for name in hosts:
            player = self._stage.players[name]
            try:
                player.request(self._answer(player), "join-mesh", token=token)
            except LocalError as error:
                self._stage.noticed(player, error.problem.code)

    def _evict(self, act: PlannedAct, action: a.Evict) -> None:
        founder, called = self._founder(action.mesh), self._mesh(action.mesh)
        for name in act.hosts:
            self._stage.players[name].has_documents = False
            founder.request(self._answer(founder), "evict", mesh=called, node=name)

    def _exchange(self, sender: str, to: str, answered: Callable[[], None]) -> None:
        if self._stage.tracer.exchange(sender, to):
            answered()
