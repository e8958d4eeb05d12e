"""Runs the compiler of all meshes' access rules (ACLs) into nftables tables (`smeg.host.rules_core`) as an actor."""

from __future__ import annotations

from actors.runtimes.address import ActorKind
from actors.runtimes.base import CoreActor
from actors.runtimes.runtime import Runtime
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.host.rules_core import DryRunTables, Rules


class RulesActor(CoreActor):
    kind = ActorKind.RULES
    core: Rules

    def __init__(self, runtime: Runtime, own: NodeKey, dry_run: DryRunTables | None = None) -> None:
        super().__init__(runtime, mesh="", core=Rules(own, runtime.random("rules"), runtime.now, dry_run))

    def problems_by_mesh(self) -> dict[str, list[Problem]]:
        return self.core.problems_by_mesh()
