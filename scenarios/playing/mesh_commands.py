"""Carries out the verbs that are commands to a daemon, such as `join` and `evict`. This is the same in both worlds."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Protocol

from scenarios.playing.stage import PlannedAct
from scenarios.script import actions as a
from scenarios.script.model import Script
from smeg.errors import LocalError

COMMAND_VERBS = (a.Invite, a.Join, a.Leave, a.Evict, a.MakeAdmin, a.Rules)
RULES = {True: "allow: [{from: all}]", False: "allow: []"}
"""The texts of the rules that a script gives to a mesh, by whether they allow everything."""
Tokens = Mapping[str, str]
"""An invitation: a token for each role, because a token is valid for one role only."""
OnResult = Callable[[Mapping[str, Any] | None], None]
"""Gets the result of a command, or None if it was refused."""


class Daemons(Protocol):
    def request(self, host: str, command: str, on_result: OnResult | None = None, **arguments: Any) -> None:
        """Send a command without waiting. Raises `LocalError` if it is refused at once. A later refusal is reported to
        the observer."""

    def noticed(self, host: str, what: str) -> None:
        """Report a refusal to the observer."""


class Invitations:
    """The newest invitation to each mesh, and the callbacks that wait for one that is still being made."""

    def __init__(self) -> None:
        self._newest: dict[str, Tokens] = {}
        self._pending: Counter[str] = Counter()
        self._waiting: dict[str, list[Callable[[Tokens], None]]] = {}

    def requested(self, mesh: str) -> None:
        self._pending[mesh] += 1

    def answered(self, mesh: str, tokens: Tokens | None) -> None:
        """`tokens` is None if the invitation was refused."""
        self._pending[mesh] -= 1
        if tokens is not None:
            self._newest[mesh] = tokens
        if not self._pending[mesh]:
            for use in self._waiting.pop(mesh, []):
                self.use(mesh, use)

    def use(self, mesh: str, use: Callable[[Tokens], None]) -> bool:
        """Call `use` with the newest invitation: at once, or as soon as none is pending any more. Returns False if
        there is none and none is pending."""
        if self._pending[mesh]:
            self._waiting.setdefault(mesh, []).append(use)
        elif mesh in self._newest:
            use(self._newest[mesh])
        return bool(self._pending[mesh]) or mesh in self._newest


class MeshCommands:
    def __init__(self, script: Script, nodes: int, daemons: Daemons, roles: Mapping[str, str]) -> None:
        """`roles`: by host, the role of the token with which it joins."""
        self._script = script
        self._founders = script.founders(nodes)
        self._daemons = daemons
        self._roles = roles
        self._invitations = Invitations()

    def do(self, act: PlannedAct) -> None:
        """Raises `LocalError` if a command is refused at once."""
        request, mesh = self._daemons.request, self._script.mesh(getattr(act.action, "mesh", ""))
        founder = self._founders[mesh]
        match act.action:
            case a.Invite(uses, _, expires):
                self._invite(mesh, uses, expires, partial(self._invitations.answered, mesh))
                self._invitations.requested(mesh)
            case a.Join():
                join = partial(self._join, act.hosts)
                if not self._invitations.use(mesh, join):
                    self._invite(mesh, len(act.hosts), a.AN_HOUR, lambda tokens: join(tokens) if tokens else None)
            case a.Leave():
                for host in act.hosts:
                    request(host, "leave-mesh", mesh=mesh)
            case a.Evict() | a.MakeAdmin():
                for host in act.hosts:
                    request(founder, "evict" if isinstance(act.action, a.Evict) else "admin-add", mesh=mesh, node=host)
            case a.Rules(allow):
                admin = act.hosts[0] if act.hosts else founder
                request(admin, "rules-apply", mesh=mesh, text=RULES[allow], names={}, replace=True)

    def _invite(self, mesh: str, uses: int, expires: float, then: Callable[[Tokens | None], None]) -> None:
        """`then` is called with None if a token was refused."""
        roles = sorted(set(self._roles.values()))
        results: dict[str, Mapping[str, Any] | None] = {}

        def answered(role: str, result: Mapping[str, Any] | None) -> None:
            results[role] = result
            if len(results) == len(roles):
                tokens = {role: result["token"] for role, result in results.items() if result is not None}
                then(tokens if len(tokens) == len(roles) else None)

        for role in roles:
            arguments = {"mesh": mesh, "uses": uses, "role": role, "expires": round(expires)}
            self._daemons.request(self._founders[mesh], "invite", partial(answered, role), **arguments)

    def _join(self, hosts: tuple[str, ...], tokens: Tokens) -> None:
        for host in hosts:
            try:
                self._daemons.request(host, "join-mesh", token=tokens[self._roles[host]])
            except LocalError as error:
                self._daemons.noticed(host, error.problem.code)
