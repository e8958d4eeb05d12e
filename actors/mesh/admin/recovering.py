"""Handles `recover` on a node whose mesh runs. `smeg/crdt/undo/` does the work."""

from actors.mesh.changes import Change
from actors.mesh.command_handlers import handles
from actors.mesh.context import MeshContext
from smeg.commands.recovery import RECOVER, Recovered, RecoverRequest
from smeg.crdt.undo.recovery import plan_recovery


@handles(RECOVER)
def recover(context: MeshContext, arguments: RecoverRequest) -> Change[Recovered]:
    stored = context.committer.stored
    plan = plan_recovery(stored, context.directory.own, context.past, arguments, context.wall(), context.entropy)
    return Change(documents=plan.documents, response=plan.response, delivery=plan.delivery)
