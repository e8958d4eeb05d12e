"""Members that stay although their certificates have ended.

While an admin's daemon is up, it renews the certificates of all members that are up. A member whose certificate ends
all the same is out. Without an admin every certificate ends within a year. Then the members themselves keep the mesh
alive: each one writes into its record which of the next few members, in the order of keys, it sees
(`smeg.documents.presence_reports`). A member is out when one of those before it has missed it for a year.

A date counts only as far as two nodes agree on it: the one that was seen, and the one that saw it. So one wrong clock,
or one member that lies, neither keeps nor removes another member.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from smeg.documents.certificates import TERM, AdminCertificate
from smeg.documents.keys import NodeKey
from smeg.documents.presence_reports import DAY, KEY_PREFIX_BYTES, MAX_NAMED_UP, read_presence_report
from smeg.documents.records import CertifiedNode, Record
from smeg.membership.admins import Admins
from smeg.membership.certificate_store import CertificateStore
from smeg.membership.replica import Replica

YEAR = TERM // DAY
"""days after which a member that nobody has seen is out."""
MONTH = 30
"""days between two records in which a node says which members it sees."""
AT_MOST = 3 * YEAR
"""days after which a member is out even if all others were off, too."""
REFUSED = 2 * MONTH
"""days. An admin that was up for so long after a certificate had ended counts as having refused to renew it."""
EVER = 2**16
"""A day after all that a record can name."""
FARTHEST = 256
"""A node can report at most so many of the nodes after it as missing."""


class Presence:
    """Decides by the documents of a mesh which members stay. It caches what it has read until the next `refresh`."""

    def __init__(self, replica: Replica, chain: CertificateStore, admins: Admins) -> None:
        self._replica = replica
        self._chain = chain
        self._admins = admins
        self._cache: tuple[Sightings, frozenset[NodeKey]] | None = None
        """The sightings, and the nodes that are admins. None until the certificate of a member has ended."""
        self._cache_key: tuple[object, int] | None = None
        """The records that were read, and the day on which they were."""

    def copy_from(self, other: Presence) -> None:
        """Use the cache of another `Presence`."""
        self._cache, self._cache_key = other._cache, other._cache_key

    def refresh(self, ignored: Collection[NodeKey], wall: int, force: bool) -> bool:
        """Read the records again if one has changed, if the day is another, or if `force` is set. Returns whether they
        were read. Records of `ignored` nodes do not count."""
        day, before = wall // DAY, self._cache_key
        if not force and before is not None and before[0] is self._replica.records and before[1] == day:
            return False
        self._cache_key, self._cache = (self._replica.records, day), self._read(ignored, wall)
        return True

    def stays(self, certified: CertifiedNode, wall: int) -> bool:
        """Whether a node is a member although its certificate has ended."""
        admin = self._chain.issuer(certified.admin)
        if is_time_limited(certified, admin if isinstance(admin, AdminCertificate) else None):
            return False
        sightings, admins = self._cache = self._cache or self._read((), wall)
        return sightings.stays(self._replica.records[certified.node], certified.expires, admins, wall)

    def proof(self, certified: CertifiedNode, wall: int) -> list[Record]:
        """Some of the records that prove why a node does not stay."""
        if self._cache is None:
            return []
        sightings, admins = self._cache
        missing = sightings.proof(certified.node, certified.expires, admins, wall)
        return [self._replica.records[node] for node in missing if node in self._replica.records]

    def _read(self, ignored: Collection[NodeKey], wall: int) -> tuple[Sightings, frozenset[NodeKey]]:
        records, current = self._replica.records, self._admins.current()
        # The key of the first admin is not the key of its node. So this node is recognised by the serial number.
        serials = {admin.serial for admin in current if admin.key not in records}
        admins, ended = {admin.key for admin in current if admin.key in records}, set[NodeKey]()
        for node, record in records.items():
            certified = self._chain.certified(record.credential)
            if certified is not None and certified.expires <= wall:
                ended.add(node)
            if certified is not None and certified.countersigner is None and certified.serial in serials:
                admins.add(node)
        return Sightings(records, ended | admins, ignored), frozenset(admins)


@dataclass(frozen=True, slots=True)
class _Missed:
    """The member `by` was up from the day `since` to the day `until`, and did not see a certain node."""

    by: NodeKey
    since: int
    until: int


class Sightings:
    """The days on which the nodes in `about` were seen or missed, by the records of a mesh. Records of `ignored` nodes
    do not count."""

    def __init__(
        self, records: Mapping[NodeKey, Record], about: Collection[NodeKey], ignored: Collection[NodeKey] = ()
    ) -> None:
        self._records = records
        self._seen: defaultdict[NodeKey, list[tuple[int, int]]] = defaultdict(list)
        """By node: the day on which it was seen, and the day since which the member that saw it was up."""
        self._missed: defaultdict[NodeKey, list[_Missed]] = defaultdict(list)
        self._latest = 0
        """The latest date that two nodes have reached by their records. This host's clock cannot make it wrong."""
        nodes = sorted(records)
        days: list[int] = []
        for index, node in enumerate(nodes):
            report = read_presence_report(records[node].presence_report)
            if report is None or node in ignored:
                continue
            days.append(report.day)
            if not report.seen:
                continue
            for other in _following(nodes, index, next(reversed(report.seen))):
                if other not in about:
                    continue
                day = report.seen.get(other[:KEY_PREFIX_BYTES], 0)
                if day < report.day:
                    self._missed[other].append(_Missed(node, max(day, report.since), report.day))
                if day:
                    own = read_presence_report(records[other].presence_report)
                    self._seen[other].append((day if own is None else min(day, own.day), report.since))
        self._latest = sorted(days)[-2] if len(days) > 1 else 0

    def stays(self, record: Record, ended: int, admins: Collection[NodeKey], wall: int) -> bool:
        """Whether the node of a record is still a member although its certificate has ended. `admins` are the nodes
        that are admins. `ended` and `wall` are in seconds since 1970."""
        node = record.node
        if node not in self._seen and not record.presence_report:
            # The node runs an older version, and no node with a newer one has ever seen it.
            return False
        if min(wall // DAY, self._latest) - self._last(node, ended // DAY, admins) >= AT_MOST:
            return False
        # An admin stays, because it can give itself a certificate when it is back.
        return node in admins or not self.proof(node, ended, admins, wall)

    def proof(self, node: NodeKey, ended: int, admins: Collection[NodeKey], wall: int) -> list[NodeKey]:
        """Some of the members whose records say that they have missed a node for a year."""
        found = []
        for missed in self._missed.get(node, ()):
            # Sightings by members that came later do not count. These may not know yet that the node is out.
            since = max(missed.since, self._last(node, ended // DAY, admins, missed.since + YEAR))
            # The newest record of a member may be a month old.
            if wall // DAY - since >= YEAR and missed.until - since >= YEAR - MONTH:
                found.append(missed.by)
        return found[:MAX_NAMED_UP]

    def _last(self, node: NodeKey, ended: int, admins: Collection[NodeKey], until: int = EVER) -> int:
        """The last day on which a node was certainly up. Only members that were up before the day `until` are believed.
        If an admin did not renew the node's certificate although it could have, no member is believed."""
        refused = any(self._was_there(admin, ended) for admin in admins)
        seen = () if refused else (day for day, since in self._seen.get(node, ()) if since < until)
        return max([ended - YEAR, *seen])

    def _was_there(self, admin: NodeKey, ended: int) -> bool:
        """Whether an admin was up when a certificate ended, and for some time after that."""
        record = self._records.get(admin)
        own = read_presence_report(record.presence_report) if record is not None else None
        seen = max((day for day, _ in self._seen.get(admin, ())), default=0)
        return own is not None and own.since <= ended and seen >= ended + REFUSED


def _following(nodes: list[NodeKey], index: int, last: bytes) -> Iterator[NodeKey]:
    """The nodes after the one at `index`, up to the one whose key begins with `last`. After the end of the list this
    goes on from its start."""
    own = nodes[index][:KEY_PREFIX_BYTES]
    for step in range(1, min(len(nodes) - 1, FARTHEST) + 1):
        other = nodes[(index + step) % len(nodes)]
        prefix = other[:KEY_PREFIX_BYTES]
        if not (own < prefix <= last if own < last else prefix > own or prefix <= last):
            return
        yield other


def is_time_limited(certified: CertifiedNode, admin: AdminCertificate | None) -> bool:
    """Whether a membership ends with its certificate, because an admin has limited it to less than half of the usual
    term and could have given more. A serial number is the time of signing, or later if a clock was ahead."""
    lasts = certified.expires - certified.serial
    return 0 < lasts < TERM / 2 and certified.expires < (admin.grant.expires if admin is not None else 0)
