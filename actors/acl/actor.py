"""Runs the compiler of all meshes' access rules (ACLs) into nftables tables (`actors.acl.core`) as an actor."""

from actors.acl.core import DryRunTables, Rules
from actors.acl.mailbox import Inbox, Outbox
from actors.runtime.address import ActorKind
from actors.runtime.base import CoreActor
from actors.runtime.interface import Runtime
from smeg.documents.keys import NodeKey
from smeg.errors import Problem


class RulesActor(CoreActor[Inbox, Outbox]):
    kind = ActorKind.RULES
    core: Rules

    def __init__(self, runtime: Runtime, own: NodeKey, dry_run: DryRunTables | None = None) -> None:
        super().__init__(runtime, mesh="", core=Rules(own, runtime.random("rules"), runtime.now, dry_run))

    def problems_by_mesh(self) -> dict[str, list[Problem]]:
        return self.core.problems_by_mesh()
