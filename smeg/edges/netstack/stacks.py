"""Holds what the kernel holds for other backends: the interfaces of this process, and the access rules of each."""

import socket
from typing import Protocol

from smeg.acl.crossings import Crossings
from smeg.acl.entities import Network
from smeg.acl.in_memory import DryRunRulesTable
from smeg.acl.services import Service
from smeg.acl.targets import Targets
from smeg.edges.netstack.helper import Helper


class InboundHandler(Protocol):
    def handle_request(self, helper: Helper, message: bytes, handle: socket.socket | None) -> None: ...
    def end_forbidden(self) -> None: ...


class Stacks:
    def __init__(self) -> None:
        self.helpers: dict[str, Helper] = {}
        self.tables: dict[str, DryRunRulesTable] = {}
        self.inbound: InboundHandler | None = None

    def dispatch(self, helper: Helper, message: bytes, handle: socket.socket | None) -> None:
        if (inbound := self.inbound) is not None:
            inbound.handle_request(helper, message, handle)
        elif handle is not None:
            handle.close()

    def allows(self, interface: str, source: Network, service: Service) -> bool:
        """Nothing is allowed until the rules are known."""
        return (table := self.tables.get(interface)) is not None and table.allows(source, service)


STACKS = Stacks()


class NetstackRules(DryRunRulesTable):
    def __init__(self, interface: str) -> None:
        super().__init__(interface)
        self._interface = interface

    def enforce(self, targets: Targets | None, crossings: Crossings | None = None) -> None:
        super().enforce(targets, crossings)
        STACKS.tables[self._interface] = self
        if (inbound := STACKS.inbound) is not None:
            inbound.end_forbidden()

    def block_if_missing(self) -> None:
        """A missing table blocks."""

    def remove(self) -> None:
        STACKS.tables.pop(self._interface, None)
