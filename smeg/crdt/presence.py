"""Decides from presence reports which members stay although their certificates have expired.

While an admin's daemon is up, it renews the certificates of all members that are up, and a member whose certificate
expires loses its membership. Without an admin, every certificate expires within a year. Then presence reports decide:
once a month, each member reports in its record which of the next few members, in the order of keys, it sees
(`actors/mesh/identity/presence_reports.py`). A membership ends after a year of reported absence.

The day on which a node was seen is the earlier of two claims: that of the reporter, and that of the node that was seen.
So one wrong clock, or one malicious member, can neither keep nor remove another member. Days count from 1970, and
`wall` and `expires` are in seconds since 1970.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from heapq import nlargest
from math import inf

from msgspec import Struct

from smeg.crdt.admins import Admins, is_founder
from smeg.crdt.certificate_store import CertificateStore, Issuer
from smeg.crdt.replica import Replica
from smeg.documents.certificates import CERTIFICATE_LIFETIME, AdminCertificate
from smeg.documents.keys import NodeKey
from smeg.documents.presence_reports import DAY, KEY_PREFIX_BYTES, PresenceReport, read_presence_report
from smeg.documents.records import CertifiedNode, Record

YEAR = CERTIFICATE_LIFETIME // DAY
"""Days of reported absence after which a membership ends."""
MONTH = 30
"""Days between two reports of a node."""
MAX_ABSENCE = 3 * YEAR
"""Days of absence after which a membership ends even if all other members were offline, too."""
RENEWAL_GRACE = 2 * MONTH
"""An admin that was up for this many days after a certificate had expired counts as having refused to renew it."""
MAX_REPORTED = 256
"""A node can report at most this many of the nodes after it as missing."""
MAX_PROOFS = 4
"""The most reports that are sent to a node to prove its absence."""


class Presence:
    """Caches the `PresenceEvidence` of a mesh until the next `refresh`."""

    def __init__(self, replica: Replica, chain: CertificateStore, admins: Admins) -> None:
        self._replica = replica
        self._chain = chain
        self._admins = admins
        self._evidence: PresenceEvidence | None = None
        """Before the first `refresh`, `stays` builds this without ignoring any node."""
        self._refreshed_records: Mapping[NodeKey, Record] | None = None
        self._refreshed_day = 0

    def copy_from(self, other: Presence) -> None:
        """Start from the state of another object: see `DocumentStore.fork`."""
        self._evidence = other._evidence
        self._refreshed_records = other._refreshed_records
        self._refreshed_day = other._refreshed_day

    def is_outdated(self, wall: int) -> bool:
        return self._refreshed_records is not self._replica.records or self._refreshed_day != wall // DAY

    def refresh(self, ignored: Collection[NodeKey], wall: int) -> None:
        self._evidence = self._read_reports(ignored, wall)
        self._refreshed_records = self._replica.records
        self._refreshed_day = wall // DAY

    def stays(self, certified: CertifiedNode, wall: int) -> bool:
        """Whether a node is a member although its certificate has expired."""
        if is_time_limited(certified, self._chain.issuer(certified.admin)):
            return False
        if self._evidence is None:
            self._evidence = self._read_reports(ignored=(), wall=wall)
        return self._evidence.stays(self._replica.records[certified.node], certified.expires, wall)

    def proof(self, certified: CertifiedNode, wall: int) -> list[Record]:
        """Some of the records that prove why a node does not stay."""
        if self._evidence is None:
            return []
        reporters = self._evidence.reporters_of_absence(certified.node, certified.expires, wall)
        return [self._replica.records[node] for node in reporters if node in self._replica.records]

    def _read_reports(self, ignored: Collection[NodeKey], wall: int) -> PresenceEvidence:
        records = self._replica.records
        certificates = self._admins.current()
        admins = {admin.key for admin in certificates if admin.key in records}
        # An admin key without a record is held by the *founder*, the node that created the mesh.
        founding_admins = [admin for admin in certificates if admin.key not in records]

        expired: set[NodeKey] = set()
        for node, record in records.items():
            certified = self._chain.certified(record.credential)
            if certified is None:
                continue
            if certified.expires <= wall:
                expired.add(node)
            if any(is_founder(certified, admin) for admin in founding_admins):
                admins.add(node)
        return PresenceEvidence(records, expired, admins, ignored)


class _Observation(Struct, frozen=True):
    """A member has seen a node on `day`. That member has been up since the day `reporter_up_since`."""

    day: int
    reporter_up_since: int


class _Absence(Struct, frozen=True):
    """The member `reporter` was up from the day `since` to the day `until`, and did not see a node."""

    reporter: NodeKey
    since: int
    until: int


class PresenceEvidence:
    """The days on which the `expired` nodes and the `admins` were seen or missed, according to the reports in
    `records`. Reports of `ignored` nodes do not count."""

    def __init__(
        self,
        records: Mapping[NodeKey, Record],
        expired: Collection[NodeKey],
        admins: Collection[NodeKey],
        ignored: Collection[NodeKey],
    ) -> None:
        self._records = records
        self._admins = admins
        self._seen: defaultdict[NodeKey, list[_Observation]] = defaultdict(list)
        self._absences: defaultdict[NodeKey, list[_Absence]] = defaultdict(list)

        nodes = sorted(records)
        report_days: list[int] = []
        for index, reporter in enumerate(nodes):
            report = self._report_of(reporter)
            if report is None or reporter in ignored:
                continue
            report_days.append(report.day)
            for node in _reported_nodes(nodes, index, report):
                if node in expired or node in admins:
                    self._add_report(reporter, report, node)

        self._agreed_day = min(nlargest(2, report_days)) if len(report_days) >= 2 else 0
        """The latest day that the reports of two nodes have reached. It does not depend on this host's clock."""

    def _report_of(self, node: NodeKey) -> PresenceReport | None:
        return read_presence_report(self._records[node].presence_report)

    def _add_report(self, reporter: NodeKey, report: PresenceReport, node: NodeKey) -> None:
        day = report.seen.get(node[:KEY_PREFIX_BYTES], 0)  # 0 if the report skips the node.
        if day < report.day:
            self._absences[node].append(_Absence(reporter, max(day, report.since), report.day))
        if day:
            own_report = self._report_of(node)
            confirmed_day = day if own_report is None else min(day, own_report.day)
            self._seen[node].append(_Observation(confirmed_day, report.since))

    def stays(self, record: Record, expires: int, wall: int) -> bool:
        """Whether the node of a record is still a member although its certificate has expired."""
        node = record.node
        if node not in self._seen and not record.presence_report:
            # A record from before 1.2.0 has no report, and no other member has reported seeing the node.
            return False

        today = min(wall // DAY, self._agreed_day)
        days_absent = today - self._last_day_up(node, expires)
        if days_absent >= MAX_ABSENCE:
            return False
        # An admin stays, because it can renew its own certificate when it returns.
        return node in self._admins or not self.reporters_of_absence(node, expires, wall)

    def reporters_of_absence(self, node: NodeKey, expires: int, wall: int) -> list[NodeKey]:
        """Some of the members that have reported a node missing for a year."""
        absences = self._absences.get(node, ())
        reporters = [each.reporter for each in absences if self._lasts_a_year(each, node, expires, wall)]
        return reporters[:MAX_PROOFS]

    def _lasts_a_year(self, absence: _Absence, node: NodeKey, expires: int, wall: int) -> bool:
        """Whether an absence lasts a year, counted from the last day on which anybody saw the node."""
        # Ignore members that started over a year after the absence began: they may not know that the membership ended.
        last_seen = self._last_day_up(node, expires, reporters_up_before=absence.since + YEAR)
        since = max(absence.since, last_seen)
        has_year_passed = wall // DAY - since >= YEAR
        # The newest report of a member may be a month old, so it has to cover only eleven months.
        report_covers_year = absence.until - since >= YEAR - MONTH
        return has_year_passed and report_covers_year

    def _last_day_up(self, node: NodeKey, expires: int, reporters_up_before: float = inf) -> int:
        """The last day on which a node was certainly up, according to the reporters that came up before some day."""
        expiry_day = expires // DAY
        certified_on = expiry_day - YEAR
        if any(self._could_have_renewed(admin, expiry_day) for admin in self._admins):
            # The admin has not seen the node, or has declined to renew it. Other members cannot overrule that.
            return certified_on
        days = [each.day for each in self._seen.get(node, ()) if each.reporter_up_since < reporters_up_before]
        return max([certified_on, *days])

    def _could_have_renewed(self, admin: NodeKey, expiry_day: int) -> bool:
        """Whether an admin was up when a certificate expired, and for `RENEWAL_GRACE` after that."""
        report = self._report_of(admin)
        if report is None or report.since > expiry_day:
            return False
        last_seen = max((each.day for each in self._seen.get(admin, ())), default=0)
        return last_seen >= expiry_day + RENEWAL_GRACE


def _reported_nodes(nodes: list[NodeKey], index: int, report: PresenceReport) -> Iterator[NodeKey]:
    """The nodes that the report of `nodes[index]` is about: all after that node, up to the last one that the report
    names. `nodes` is sorted, and wraps around at its end."""
    if not report.seen:
        return
    own = nodes[index][:KEY_PREFIX_BYTES]
    last = next(reversed(report.seen))  # A report lists the nodes in ring order.
    wraps_around = last <= own

    max_steps = min(len(nodes) - 1, MAX_REPORTED)
    for step in range(1, max_steps + 1):
        node = nodes[(index + step) % len(nodes)]
        prefix = node[:KEY_PREFIX_BYTES]
        is_in_range = (prefix > own or prefix <= last) if wraps_around else (own < prefix <= last)
        if not is_in_range:
            return
        yield node


def is_time_limited(certified: CertifiedNode, admin: Issuer | None) -> bool:
    """Whether a membership ends with its certificate, because an admin has limited it to less than half of the usual
    term although the admin's own certificate allowed more."""
    # A serial number is the time of signing, or later if a clock was ahead.
    lifetime = certified.expires - certified.serial
    is_short = 0 < lifetime < CERTIFICATE_LIFETIME / 2
    return is_short and isinstance(admin, AdminCertificate) and certified.expires < admin.grant.expires
