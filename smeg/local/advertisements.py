"""Publishes what this node offers into a mesh as annexes: compares the newest offers with the annexes that exist, and
decides when to publish the differences.

Publications are a short time apart. After a start the node waits longer: it does not know at once everything that it
can offer, and would withdraw the rest. Nothing is withdrawn before the first `AdvertisementsChanged`. This file neither
sends nor saves.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from smeg import messages as m
from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey, Secret
from smeg.errors import Problem
from smeg.local.annexes import MOST, OwnAnnexes
from smeg.local.record import OwnRecordWriter
from smeg.local.renewing import LABEL as RENEWED
from smeg.model.device_evictions import LABEL as EVICTED
from smeg.model.enforced_rules import LABEL as RULES
from smeg.model.ipv4 import LABEL as IPV4
from smeg.model.ipv4 import body as body_of_number
from smeg.model.new_keys import LABEL as ASKED
from smeg.model.restored import LABEL as RESTORED
from smeg.model.shares import LABEL as SHARES
from smeg.model.shares import body as body_of_shares
from smeg.model.static_clients import LABEL as STATIC
from smeg.model.static_clients import StaticClient, body
from smeg.routing.advertisement_budget import choose
from smeg.routing.advertisement_labels import bodies
from smeg.routing.received_advertisements import AFTER_START

APART = 0.1
"""seconds between two publications."""
AFTER_SURPRISE = 1.0
"""seconds to wait after other members turned out to know newer annexes of this node. There may be a second daemon with
a copy of the state, and the two must not race each other."""


class OwnAdvertisements:
    """`identity` is the secret key of `node`, which is this node."""

    def __init__(self, mesh: str, node: NodeKey, identity: Secret) -> None:
        self._mesh = mesh
        self._node = node
        self._identity = identity
        self._own: OwnAnnexes | None = None
        self._advertisements: m.AdvertisementsChanged | None = None
        self._replicated: Mapping[str, Annex] = {}
        """This node's annexes in the replica, which the other members know, too."""
        self._dirty = False
        """Whether anything has changed since the annexes were last compared with the offers."""
        self._publish_at = 0.0
        self._left_out = False
        """Whether there was no room for some offers at the last publication."""
        self._problems: list[Problem] = []
        self._statics: tuple[StaticClient, ...] = ()
        self._evictions = b""
        """Body of the annex that evicts devices. Once it is published, it is stored only in that annex."""
        self._renewed = b""
        """Body of the annex with new certificates for other members."""
        self._planned = b""
        """Body of the annex in which this node asks for a certificate with another WireGuard key."""
        self._restored = b""
        """Body of the annex that says when this node was restored from a backup."""
        self._rules = b""
        """Body of the annex with the version of the mesh's rules that this host enforces."""
        self.room_again = False
        """Whether there has been room for all offers again since the caller last set this to False."""

    def begin(self, record: OwnRecordWriter, known: Iterable[Annex], now: float) -> None:
        """Start publishing after this node was admitted. `record` writes its record, and `known` are its annexes on
        disk."""
        self._own = OwnAnnexes(self._mesh, self._identity, record, known)
        self._own.merge_known(self._replicated.values())
        self._evictions = self._evictions or self._own.body(EVICTED)
        self._publish_at = now if self._own.empty else now + AFTER_START

    def update(self, message: m.AdvertisementsChanged | m.AnnexesChanged, now: float) -> bool:
        """Return whether other members know newer annexes of this node than it does itself."""
        if isinstance(message, m.AdvertisementsChanged):
            self._advertisements, self._dirty = message, True
            return False
        annexes = message.annexes.get(self._node, {})
        if annexes is not self._replicated:
            self._replicated = annexes
            if self._own is not None and self._own.merge_known(annexes.values()):
                self._dirty = True
                self._publish_at = max(self._publish_at, now + AFTER_SURPRISE)
                self._evictions = self._evictions or self._own.body(EVICTED)
                return True
        return False

    def vouch(self, statics: tuple[StaticClient, ...]) -> None:
        """Publish that this node vouches for these devices without a daemon."""
        self._dirty |= statics != self._statics
        self._statics = statics

    @property
    def evictions(self) -> bytes:
        """The body of the annex by which this node evicts devices. Empty if it evicts none."""
        return self._evictions

    def evict(self, evictions: bytes) -> None:
        """Set the body of the annex that evicts devices."""
        self._dirty |= evictions != self._evictions
        self._evictions = evictions

    def renew(self, certificates: bytes) -> None:
        """Set the body of the annex with new certificates for other members. Empty withdraws it."""
        self._dirty |= certificates != self._renewed
        self._renewed = certificates

    def plan(self, key: bytes) -> None:
        """Set the body of the annex that asks for a certificate with another WireGuard key. Empty withdraws it."""
        self._dirty |= key != self._planned
        self._planned = key

    def restore(self, at: bytes) -> None:
        """Set the body of the annex that says when this node was restored from a backup."""
        self._dirty |= at != self._restored
        self._restored = at

    def enforce(self, rules: bytes) -> None:
        """Set the body of the annex that says which rules this host enforces. Empty if the mesh has none."""
        self._dirty |= rules != self._rules
        self._rules = rules

    def due(self) -> float | None:
        """When to compare offers and annexes again. None if nothing has changed."""
        return self._publish_at if self._dirty and self._advertisements is not None and self._own is not None else None

    def revise(self, now: float) -> tuple[bytes, ...]:
        """The annexes to publish now. Empty before `due`."""
        at = self.due()
        if at is None or now < at:
            return ()
        assert self._own is not None and self._advertisements is not None
        self._dirty = False
        own = {STATIC: body(self._statics) if self._statics else b"", EVICTED: self._evictions}
        number, shared = self._advertisements.number, self._advertisements.shares
        own |= {RENEWED: self._renewed, ASKED: self._planned, RESTORED: self._restored}
        own[RULES] = self._rules
        own[IPV4] = body_of_number(number) if number else b""
        own[SHARES] = body_of_shares(shared) if shared or self._advertisements.ipv4_for_all else b""
        own = {label: content for label, content in own.items() if content}
        room = MOST - len(own)
        chosen = choose(self._mesh, self._advertisements.advertisements, self._advertisements.foreign_proofs, room)
        self._report_left_out(chosen.left_out)
        advertised = bodies(self._mesh, chosen.advertisements, chosen.foreign_proofs, self._identity)
        documents = self._own.set_wanted({**own, **advertised})
        if documents:
            self._publish_at = now + APART
        return documents

    def _report_left_out(self, count: int) -> None:
        """Report that offers were left out: once, until there is room for all of them again."""
        if count and not self._left_out:
            message = f"this node has too many routes to advertise into the mesh: {count} are left out"
            self._problems.append(
                Problem("too-many-offers", message, "choose which to leave out with importRoutes or exportRoutes")
            )
        self.room_again |= self._left_out and not count
        self._left_out = bool(count)

    def take_problems(self) -> list[Problem]:
        """The problems since the last call: offers and annexes that could not be published."""
        if self._own is None:
            return []
        problems = [*self._problems, *self._own.problems]
        self._problems, self._own.problems = [], []
        return problems
