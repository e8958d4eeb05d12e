"""Serves the local proxy, the port forwards and the published ports of a node with userspace networking."""

from __future__ import annotations

import os
from collections.abc import Iterable
from functools import partial
from pathlib import Path

from actors.runtimes.address import ActorKind
from actors.runtimes.base import Actor
from actors.runtimes.runtime import Runtime
from smeg import messages as m
from smeg.config.configuration import Config
from smeg.core import Message
from smeg.documents.endpoints import Endpoint
from smeg.edges.netstack.gateway import Gateway
from smeg.edges.netstack.listeners import Listeners
from smeg.edges.netstack.stacks import STACKS
from smeg.edges.underlay.http_proxy import find_proxy
from smeg.errors import Problem, suppress_codes
from smeg.problems.interfaces import LISTEN_FAILED
from smeg.schedule import Schedule

RETRY_INTERVAL = 5.0


class UserspaceActor(Actor):
    kind = ActorKind.USERSPACE

    def __init__(self, runtime: Runtime, config: Config) -> None:
        super().__init__(runtime)
        self._config = config
        published = {each.port: each.local_port for each in config.publish}
        # `https_proxy` is ignored, because it may name this very proxy.
        proxy = find_proxy(config, environ={})
        self._gateway = Gateway(config.dns_zone, published, proxy, partial(runtime.log, "warning"))
        self._listeners = Listeners(self._gateway, {os.geteuid(), *config.socks_users})
        self._socket = config.runtime_dir / "proxy.sock"
        self._unopened: dict[int | Path, Endpoint | None] = {self._socket: None, config.socks_port: None}
        self._unopened |= {each.local_port: each.to for each in config.local_forward}
        self._open_at: float | None = 0.0
        self._proxy = ""
        self._problems: list[Problem] = []
        self._refused: set[int | None] = set()

    def begin(self, now: float) -> Iterable[Message]:
        STACKS.inbound = self._gateway
        return []

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        if isinstance(message, m.Readable):
            for uid in set(self._listeners.accept()) - self._refused:
                self._refused.add(uid)
                self.runtime.log(
                    "warning", "refused a user who is not in socksUsers", uid="unknown" if uid is None else uid
                )
            return []
        self._gateway.update(message)
        if isinstance(message, m.FactsChanged | m.MeshStopped):
            self._gateway.end_forbidden()
        elif not isinstance(message, m.LivenessChanged):
            self._apply_ipv4()
        return []

    def _apply_ipv4(self) -> None:
        for interface, addresses, mtus in self._gateway.routes.ipv4():
            if (helper := STACKS.helpers.get(interface)) is not None:
                with suppress_codes("device-gone"):  # Its successor is announced by `InterfaceReady`.
                    helper.set_addressing(4, ([*addresses], [*mtus]))

    def act(self, schedule: Schedule) -> Iterable[Message]:
        if not schedule.is_due(self._open_at):
            return []
        self._problems = []
        for at, forward_to in list(self._unopened.items()):
            try:
                self._listeners.listen(at, forward_to)
            except OSError as error:
                where = at if isinstance(at, Path) else f"TCP port {at}"
                self._problems.append(
                    LISTEN_FAILED.problem(f"cannot listen on {where}: {os.strerror(error.errno or 0)}")
                )
                continue
            del self._unopened[at]
            if at == self._config.socks_port:
                self._proxy = f"127.0.0.1:{at}"
        self._open_at = schedule.now + RETRY_INTERVAL if self._unopened else None
        self.address.watch(self._listeners.descriptors)
        forwards = (str(each) for each in self._config.local_forward if each.local_port not in self._unopened)
        return [
            m.UserspaceServed(self._proxy, str(self._socket), tuple(map(str, self._config.publish)), tuple(forwards))
        ]

    def problems(self) -> Iterable[Problem]:
        return self._problems

    def close(self) -> None:
        self._listeners.close()
        self._gateway.close()
