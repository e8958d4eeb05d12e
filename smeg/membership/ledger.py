"""All signed documents of a mesh that one node holds, and what follows from them: the certificates and the members.

A ledger takes documents in and works out the members. It sends nothing, and does not know who is alive. `fork` makes
another ledger with the same content at next to no cost: the two share everything that neither has changed since. So
thousands of simulated nodes fit into one process.
"""

from __future__ import annotations

from collections.abc import Iterable

from smeg.documents.verifier import Verifier
from smeg.membership.chain import Chain
from smeg.membership.intake import Intake, IntakeResult
from smeg.membership.repair import Repair
from smeg.membership.replica import Replica
from smeg.membership.roster import Roster


class Ledger:
    def __init__(self, mesh: str, verifier: Verifier) -> None:
        self.verifier = verifier
        self.replica = Replica()
        self.chain = Chain(mesh, verifier)
        self.roster = Roster(mesh, self.replica, self.chain)
        self.chain.is_confirmed = self.roster.removals.is_confirmed
        self.intake = Intake(mesh, self.replica, self.chain, verifier)
        self.repair = Repair(self.replica, self.chain)

    @property
    def mesh(self) -> str:
        return self.chain.mesh

    def take(self, documents: Iterable[bytes], wall: int, now: float | None = None) -> IntakeResult:
        """Take in all documents that pass the checks, and judge the nodes that they concern. `wall` is in seconds since
        1970.

        With `now`, in monotonic seconds, the rate of each author is limited.
        """
        taken = self.intake.take(documents, now)
        if taken.changed:
            self.roster.update(taken.changed, wall)
        return taken

    def fork(self) -> Ledger:
        """Make another ledger with the same content and the same verifier. It changes on its own."""
        made = Ledger.__new__(Ledger)
        made.verifier = self.verifier
        made.replica = self.replica.fork()
        made.chain = self.chain.fork()
        made.roster = self.roster.fork(made.replica, made.chain)
        made.chain.is_confirmed = made.roster.removals.is_confirmed
        made.intake = self.intake.fork(made.replica, made.chain)
        made.repair = Repair(made.replica, made.chain)
        return made
