"""Carries out the verbs of a script in the real world."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Protocol

from scenarios.playing.stage import PlannedAct, blocked, check_nats, original_of
from scenarios.playing.traffic import Traffic
from scenarios.real.consoles import Answer
from scenarios.real.real_host import RealHost
from scenarios.real.underlay import Underlay
from scenarios.real.views import Views
from scenarios.script import actions as a
from scenarios.script.actions import RULES
from scenarios.script.invitations import Invitations
from smeg.errors import Problem


class StageParts(Protocol):
    """The parts of the stage that the verbs need."""

    hosts: dict[str, RealHost]
    views: dict[str, Views]
    traffic: Traffic

    @property
    def underlay(self) -> Underlay: ...

    def mesh(self, name: str) -> str: ...

    def founder(self, mesh: str) -> RealHost: ...

    def notice(self, host: str, what: str) -> None: ...


class RealActions:
    def __init__(self, stage: StageParts) -> None:
        self._stage = stage
        self._invitations = Invitations[dict[str, str]]()
        """An invitation consists of one token for each role."""
        self._clocks: dict[str, float] = {}
        """By host: the seconds by which its wall clock is ahead."""

    def do(self, act: PlannedAct) -> None:
        """Carry out an action. Raises `LocalError` if it is refused at once. A later refusal is reported to the
        observer."""
        links, action = self._stage.underlay.links, act.action
        if isinstance(action, a.NatRebind):
            check_nats(act, {name: host.group for name, host in self._stage.hosts.items()})
        match action:
            case a.Partition():
                links.sides = tuple(frozenset(self._link(name) for name in side) for side in act.sides)
            case a.Heal():
                links.sides = ()
                links.blocked.clear()
                links.without_udp.clear()
                for link in links.by_name.values():
                    link.mute = link.deaf = False
            case a.Block(only_udp=only_udp):
                pairs = {(self._link(one), self._link(other)) for one, other in map(sorted, blocked(act))}
                (links.without_udp if only_udp else links.blocked).update(pairs)
            case a.Duplicate(share):
                links.duplicate = 0.0 if act.undo else share
            case a.Reorder(share):
                links.reordered = 0.0 if act.undo else share
            case a.Isolate(_, receiving):
                for name in act.hosts:
                    link = links.by_name[self._link(name)]
                    link.mute, link.deaf = not receiving or link.mute, receiving or link.deaf
            case a.Loss(share):
                for name in act.hosts:
                    links.by_name[self._link(name)].losses["fault"] = 0.0 if act.undo else share
            case a.Delay(by):
                for name in act.hosts:
                    links.by_name[self._link(name)].delays["fault"] = 0.0 if act.undo else by
            case a.Invite():
                called = self._stage.mesh(action.mesh)
                self._invitations.asked_for(called)
                self._invite(action.mesh, action.uses, action.expires, partial(self._invitations.answered, called))
                return
            case a.Join():
                self._join(act, action)
                return
            case a.Evict(_, mesh) | a.MakeAdmin(_, mesh):
                founder, command = self._stage.founder(mesh), "evict" if isinstance(action, a.Evict) else "admin-add"
                for name in act.hosts:
                    self._ask(founder, command, mesh=self._stage.mesh(mesh), node=name)
                return
            case a.Rules(allow, mesh):
                admin = self._stage.hosts[act.hosts[0]] if act.hosts else self._stage.founder(mesh)
                self._ask(admin, "rules-apply", mesh=self._stage.mesh(mesh), text=RULES[allow], replace=True)
                return
            case a.Traffic():
                self._stage.traffic.do(act, action)
                return
            case a.CopyState():
                original = self._stage.hosts[original_of(act)]
                for name in act.hosts:
                    self._stage.hosts[name].become(original)
                return
            case _:
                for name in act.hosts:
                    self._do_to(self._stage.hosts[name], action, act.undo)
                return
        self._stage.underlay.apply()

    def _link(self, name: str) -> str:
        return self._stage.hosts[name].edge.link

    def _do_to(self, host: RealHost, action: a.Action, undo: bool) -> None:
        match action:
            case a.Start():
                self._stage.views[host.name].forget()
                host.begin()
            case a.Stop():
                host.end()
            case a.Kill():
                host.kill_daemon()
            case a.PowerOff():
                host.lose_power()
            case a.Pause() if not undo:
                host.pause()
            case a.Pause() | a.Resume():
                host.resume()
            case a.Flap():
                self._stage.underlay.cut(host.edge.link, "up" if undo else "down")
            case a.Roam() | a.NatRebind():
                host.move()
            case a.Clock():
                ahead = self._clocks[host.name] = self._clocks.get(host.name, 0.0) + action.jump
                host.set_clock(ahead, action.drift)
            case a.DiskFull() if undo:
                host.free_disk()
            case a.DiskFull():
                host.fill_disk()
            case a.CorruptState():
                host.corrupt()
            case a.Leave(_, mesh):
                self._ask(host, "leave-mesh", mesh=self._stage.mesh(mesh))
            case a.Advertise():
                host.reach(reached=True)
            case a.Withdraw():
                host.reach(reached=False)
            case _:
                raise AssertionError(f"{action} is done to hosts")

    # Meshes.

    def _ask(
        self, host: RealHost, command: str, then: Callable[[Answer], None] = lambda _: None, **arguments: object
    ) -> None:
        """Send a request to a daemon. A refusal is reported to the observer."""

        def answered(answer: Answer) -> None:
            if isinstance(answer, Problem):
                self._stage.notice(host.name, f"{command}: {answer.code}")
            then(answer)

        host.hands.ask(answered, command, **arguments)

    def _invite(self, mesh: str, uses: int, expires: float, then: Callable[[dict[str, str] | None], None]) -> None:
        """Make a token for each role, because a token is valid for one role only. `then` is called with None if one was
        refused."""
        founder, called = self._stage.founder(mesh), self._stage.mesh(mesh)
        roles = sorted({host.group.role for host in self._stage.hosts.values()})
        answers: dict[str, Answer] = {}

        def made(role: str, answer: Answer) -> None:
            answers[role] = answer
            if len(answers) == len(roles):
                tokens = {one: str(reply["token"]) for one, reply in answers.items() if not isinstance(reply, Problem)}
                then(tokens if len(tokens) == len(roles) else None)

        for role in roles:
            self._ask(founder, "invite", partial(made, role), mesh=called, uses=uses, role=role, expires=round(expires))

    def _join(self, act: PlannedAct, action: a.Join) -> None:
        def join(tokens: dict[str, str]) -> None:
            for name in act.hosts:
                host = self._stage.hosts[name]
                self._ask(host, "join-mesh", token=tokens[host.group.role])

        if not self._invitations.use(self._stage.mesh(action.mesh), join):
            self._invite(action.mesh, len(act.hosts), a.AN_HOUR, lambda tokens: join(tokens) if tokens else None)
