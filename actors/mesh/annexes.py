"""Signs this node's annexes in one mesh. An annex is a signed document beside the record: a label and a body.

Background tasks `set` the bodies, and the routing code supplies the route advertisements. `publisher.py` has the
changed annexes signed and commits them. Nothing is signed before the first `AdvertisementsChanged`. After a restart the
node waits longer, because it would otherwise withdraw routes that it has not relearned yet. Offers from before an
outage must not attract users meanwhile, so they are marked as last resorts at once.

Annexes share the sequence counter of the node's record. A withdrawn annex stays as a tombstone with an empty body. To
collect tombstones, the node raises the record's `floor` (the lowest valid counter) and re-signs the live annexes. That
also voids the annexes which only members have after a rollback, so it waits for them while there is room.
"""

from collections.abc import Callable, Iterable, Mapping

from actors.mesh.record import OwnRecordWriter
from smeg import messages as m
from smeg.documents.annexes import MAX_ANNEXES, Annex, read_annex, seal_annex
from smeg.documents.keys import NodeKey, Secret
from smeg.documents.records import MAX_COUNTER
from smeg.errors import LocalError, Problem
from smeg.model.addressing import ipv4, seniority
from smeg.model.devices import details, device_list, device_log, state_segments
from smeg.model.devices.evictions import LABEL as EVICTED
from smeg.model.routes import exit_chains, lan_addresses, shares, withheld_offers
from smeg.model.routes.advertisement_budget import select_advertisements
from smeg.model.routes.advertisement_labels import annex_bodies as bodies_of_advertisements
from smeg.model.timeouts import RESTART_DELAY
from smeg.problems.routes import TOO_MANY_ROUTES

MIN_INTERVAL = 0.1
"""Seconds between two batches of signed annexes."""
CONFLICT_DELAY = 1.0
"""Seconds to wait after seeing a newer annex of this node that this daemon did not sign. A second daemon may run with a
copy of the state, and the two must not race."""
MAX_TOMBSTONES = 64
"""Withdrawn labels for which there is always room."""
MAX_LIVE_ANNEXES = MAX_ANNEXES - MAX_TOMBSTONES
"""Annexes with a body. Other nodes store at most `MAX_ANNEXES`, including tombstones."""


def non_route_bodies(advertised: m.AdvertisementsChanged) -> dict[str, bytes]:
    """By label, the non-empty bodies with the routing state other than routes."""
    bodies = {
        ipv4.LABEL: ipv4.encode_number(advertised.number) if advertised.number else b"",  # Its IPv4 host number.
        # This goes before the subnets, because a subnet without its rank would count as the first site's.
        seniority.LABEL: seniority.body(advertised.held_for),
        # Even an empty list of subnets asks all members to have IPv4 addresses.
        shares.LABEL: shares.annex_body(advertised.shares) if advertised.shares or advertised.ipv4_for_all else b"",
        exit_chains.LABEL: exit_chains.body(advertised.chain),  # Its upstream exit nodes.
        # The prefixes that it cannot forward to.
        withheld_offers.LABEL: withheld_offers.body(advertised.withheld, advertised.impaired, advertised.unserved),
        lan_addresses.LABEL: lan_addresses.body(advertised.lan_addresses),
    }
    return {label: body for label, body in bodies.items() if body}


def _is_list_or_log(label: str) -> bool:
    return label == device_list.LABEL or label.startswith((details.LABEL_PREFIX, device_log.LABEL_PREFIX))


def _is_about_devices(label: str) -> bool:
    return _is_list_or_log(label) or label.startswith(state_segments.LABEL_PREFIX)


class OwnAnnexes:
    """Collects the wanted annex bodies, and decides when to sign them. `identity` is the secret key of this `node`."""

    def __init__(self, mesh: str, node: NodeKey, identity: Secret) -> None:
        self._mesh = mesh
        self._node = node
        self._identity = identity
        self._writer: AnnexWriter | None = None
        self._bodies: dict[str, bytes] = {}
        """By label, the bodies that were `set`."""
        self._routing_state: m.AdvertisementsChanged | None = None
        self._replicated: Mapping[str, Annex] = {}
        """This node's annexes as the local replica of the mesh's documents has them."""
        self.has_changes = False
        self.has_received_own = False
        """Whether members have sent an annex of this node that is newer than its disk."""
        self.awaits_devices = False
        """Nothing is signed until `devices/own_devices.py` has merged the `published` devices, and cleared this."""
        self._sign_at = 0.0
        self._routes_left_out = 0
        self._has_marked_outdated = False

    def begin(self, record: OwnRecordWriter, on_disk: Iterable[Annex], now: float) -> None:
        self._writer = AnnexWriter(self._mesh, self._identity, record, on_disk)
        self.has_received_own = self._writer.merge(self._replicated.values())
        self._resume(self._writer)
        self._sign_at = now if self._writer.empty else now + RESTART_DELAY

    def set_advertisements(self, message: m.AdvertisementsChanged) -> None:
        self._routing_state = message
        self.has_changes = True

    def merge_replica(self, message: m.FactsChanged, now: float) -> bool:
        """Merge this node's annexes from the replica. Returns whether any is newer than what this daemon has signed."""
        before = self._replicated
        self._replicated = message.facts.annexes.get(self._node, {})
        if self._writer is None or self._replicated is before:
            return False
        own = message.facts.members.get(self._node)
        has_newer = self._writer.merge(self._replicated.values(), own.record.floor if own else 0)
        if has_newer:
            self.has_changes = self.has_received_own = True
            self._sign_at = max(self._sign_at, now + CONFLICT_DELAY)
            self._resume(self._writer)
        return has_newer

    def _resume(self, writer: AnnexWriter) -> None:
        """Restore the bodies that are stored only in annexes: the evicted devices, and the log of devices."""
        self._bodies[EVICTED] = self.body(EVICTED) or writer.body(EVICTED)
        published_log = map(writer.body, device_log.LABELS)
        self._bodies |= device_log.merge(map(self.body, device_log.LABELS), published_log)
        self.awaits_devices |= any(map(_is_about_devices, writer.newest))

    @property
    def published(self) -> Mapping[str, Annex]:
        """This node's newest annexes by label, whether this daemon has signed them or not."""
        return self._writer.newest if self._writer is not None else {}

    def published_bodies(self) -> dict[str, bytes]:
        return {label: annex.body for label, annex in self.published.items() if annex.body}

    def body(self, label: str) -> bytes:
        return self._bodies.get(label, b"")

    def set(self, label: str, body: bytes) -> None:
        """Publish this body under a label. An empty body withdraws the annex."""
        if body != self.body(label):
            self._bodies[label] = body
            self.has_changes = True

    def fits(self, label: str, body: bytes) -> bool:
        """Whether this body is small enough for an annex, even with the longest counter."""
        try:
            seal_annex(self._mesh, self._node, label, MAX_COUNTER, body, self._identity)
        except LocalError:
            return False
        return True

    @property
    def has_unsigned_bodies(self) -> bool:
        """Whether the next `sign_changes` has to sign a body that was `set`."""
        if self._writer is None or self.next_signing_at() is None:
            return False
        return any(body != self._writer.body(label) for label, body in self._bodies.items())

    def next_signing_at(self) -> float | None:
        """When to call `sign_changes`. None if nothing has changed, or if some bodies are not known yet."""
        is_ready = self._writer is not None and self._routing_state is not None and not self.awaits_devices
        return self._sign_at if is_ready and self.has_changes else None

    def sign_outdated_marks(self) -> tuple[bytes, ...]:
        """Mark the offers from before an outage, once. The first `sign_changes` replaces these marks."""
        if self._writer is None or self._routing_state is None or self._has_marked_outdated:
            return ()
        self._has_marked_outdated = True
        if not self._routing_state.outdated:
            return ()
        body = withheld_offers.with_outdated(self._writer.body(withheld_offers.LABEL), self._routing_state.outdated)
        return self._writer.sign_one(withheld_offers.LABEL, body)

    def sign_changes(self, now: float, *, may_lack_own: bool = False, is_restored: bool = False) -> tuple[bytes, ...]:
        """Sign the annexes that differ from the newest ones. Call this only when `next_signing_at` has come.

        `may_lack_own`: some member has not answered since the start. `is_restored`: none has since a restore."""
        advertised = self._routing_state
        assert self._writer is not None and advertised is not None
        self.has_changes = False
        self._bodies = {label: body for label, body in self._bodies.items() if body}
        bodies = self._bodies | non_route_bodies(advertised)

        # The routes get the annexes that are left.
        routes = advertised.advertisements
        certificates_of_bridges = advertised.foreign_proofs
        chosen = select_advertisements(self._mesh, routes, certificates_of_bridges, MAX_LIVE_ANNEXES - len(bodies))
        self._routes_left_out = chosen.left_out
        bodies |= bodies_of_advertisements(self._mesh, chosen.advertisements, chosen.foreign_proofs, self._identity)

        # Only the list and the log have the changes that 2.0.0 has made since the backup.
        documents = self._writer.sign_changes(
            bodies, keeps_floor=may_lack_own, yields=lambda label: is_restored and _is_list_or_log(label)
        )
        if documents:
            self._sign_at = now + MIN_INTERVAL
        return documents

    def problems(self) -> list[Problem]:
        problems = list(self._writer.problems) if self._writer is not None else []
        if self._routes_left_out:
            message = f"this node has too many routes to advertise in the mesh: {self._routes_left_out} are left out"
            problems.append(TOO_MANY_ROUTES.problem(message))
        return problems


class AnnexWriter:
    """Diffs the wanted bodies against the newest annexes, and signs the changes. `record` has the counter and floor."""

    def __init__(self, mesh: str, identity: Secret, record: OwnRecordWriter, on_disk: Iterable[Annex] = ()) -> None:
        self._mesh = mesh
        self._identity = identity
        self._record = record
        self.newest: dict[str, Annex] = {}
        """By label, on disk or about to be saved. Includes tombstones."""
        self.problems: list[Problem] = []
        """One for each wanted annex that cannot be signed."""
        self.merge(on_disk)

    @property
    def empty(self) -> bool:
        return not any(annex.body for annex in self.newest.values())

    def body(self, label: str) -> bytes:
        return self.newest[label].body if label in self.newest else b""

    def merge(self, annexes: Iterable[Annex], floor: int = 0) -> bool:
        """Add existing annexes of this node, and the `floor` of its replicated record. Returns whether any annex has a
        new label, replaces an older one, or has become void."""
        self._record.raise_floor(floor)
        void = [label for label, annex in self.newest.items() if annex.counter < self._record.floor]
        for label in void:
            del self.newest[label]

        has_newer = bool(void)
        for annex in annexes:
            newest = self.newest.get(annex.label)
            is_newer = newest is None or annex.order > newest.order
            if is_newer and annex.counter >= self._record.floor:
                self.newest[annex.label] = annex
                self._record.raise_counter(annex.counter)
                has_newer = True
        return has_newer

    def sign_changes(
        self, bodies: Mapping[str, bytes], keeps_floor: bool = False, yields: Callable[[str], bool] = lambda _: False
    ) -> tuple[bytes, ...]:
        """Sign annexes and tombstones so that exactly `bodies` are in effect. Publish the result in its order.

        If it `keeps_floor`, tombstones stay while there is room. A label that `yields` gets the lowest counter that
        replaces its annex, so that a newer one elsewhere still wins."""
        assert len(bodies) <= MAX_LIVE_ANNEXES
        wanted = self._filter_valid(bodies)
        unwanted = sorted(self.newest.keys() - wanted.keys())
        documents = [self._sign(label, b"", yields(label)) for label in unwanted if self.body(label)]

        is_full = len(wanted) + len(unwanted) > MAX_ANNEXES
        # Each collection signs all live annexes again, so it has to free at least as many.
        is_worthwhile = len(unwanted) > max(MAX_TOMBSTONES, len(wanted))
        rewrite_all = is_full or (is_worthwhile and not keeps_floor)
        if rewrite_all:
            # Other nodes drop annexes below the floor when they get the record that raises it. That record is published
            # after the annexes that are written here.
            self._record.raise_floor(self._record.counter + 1)
            self.newest.clear()

        for label, body in wanted.items():
            if self.body(label) != body:
                documents.append(self._sign(label, body, yields(label)))
        return tuple(documents)

    def sign_one(self, label: str, body: bytes) -> tuple[bytes, ...]:
        """Sign this annex if it has changed and is valid. All others stay as they are."""
        is_due = body != self.body(label) and label in self._filter_valid({label: body})
        return (self._sign(label, body),) if is_due else ()

    def _sign(self, label: str, body: bytes, yields: bool = False) -> bytes:
        node = self._record.certified.node
        if yields and label in self.newest:
            counter = self.newest[label].counter + 1
            self._record.raise_counter(counter)
        else:
            counter = self._record.next_counter()
        document = seal_annex(self._mesh, node, label, counter, body, self._identity)
        self.newest[label] = read_annex(document)
        return document.raw

    def _filter_valid(self, bodies: Mapping[str, bytes]) -> dict[str, bytes]:
        """Return the bodies that are valid as annexes, and set `problems` for the others."""
        wanted: dict[str, bytes] = {}
        self.problems = []
        for label, body in bodies.items():
            try:
                if self.body(label) != body:
                    # A trial signature with the longest counter checks the label and the size.
                    seal_annex(self._mesh, self._record.certified.node, label, MAX_COUNTER, body, self._identity)
                wanted[label] = body
            except LocalError as error:
                self.problems.append(error.problem)
        return wanted
