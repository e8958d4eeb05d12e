"""Checks, previews and signs a recovery. It needs only the journal, so it also runs on a node that was evicted."""

from collections.abc import Iterator

from msgspec import Struct

from smeg.commands.admins import HistoryRow
from smeg.commands.recovery import Recovered, RecoverRequest, ReturningRow
from smeg.commands.values import MIN_ID_PREFIX, SHORT_ID_LENGTH, problem_row
from smeg.crdt import history
from smeg.crdt.undo.forecast import Forecast, follows_undo, node_of_admin
from smeg.crdt.undo.recovery_documents import RecoverySigner
from smeg.crdt.undo.returning import Returning, ReturningAdmin, ReturningDevice, losing_access, returning
from smeg.crdt.undo.timeline import Timeline
from smeg.documents.addresses import node_id
from smeg.documents.admin_documents import MAX_RETAINED
from smeg.documents.certificates import AdminCertificate
from smeg.documents.keys import Entropy, NodeKey
from smeg.documents.root_keys import read_root_key
from smeg.errors import LocalError, Problem
from smeg.model.membership.delivery import Delivery
from smeg.model.membership.name_resolution import Candidate, NameResolver, ambiguous_name_error
from smeg.model.storage.journal import Past
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.problems.clock_check import check_clock, utc_text
from smeg.util.notation import duration_text, first_few
from smeg.util.replacing import replace

MAX_UNDONE_ROWS = 1000
"""The preview has the newest ones. A flood must not make the response too large."""


class Recovery(Struct, frozen=True):
    response: Recovered
    documents: tuple[bytes, ...] = ()
    """To save and publish, in this order. Empty for a preview."""
    delivery: Delivery | None = None


class _LostAdmin(Struct, frozen=True):
    certificate: AdminCertificate
    node: NodeKey
    name: str


def time_of_loss(request: RecoverRequest, wall: int) -> int:
    """The time at which to read the journal."""
    return min(wall, request.get("time", wall - request.get("since", 0)))


def plan_recovery(
    stored: StoredMesh, own: NodeKey, past: Past, request: RecoverRequest, wall: int, entropy: Entropy
) -> Recovery:
    """`past` is for `time_of_loss`. Raises `LocalError`."""
    check_clock(wall)
    root = read_root_key(request["root"], stored.root, stored.name) if "root" in request else None
    keeps_changes = "since" not in request and "time" not in request
    if keeps_changes:
        past = replace(past, then=past.documents, was_cut_off=False)
    timeline = Timeline(stored.id, own, past, wall)
    lost = _find_admin(timeline, request["node"])
    _check_journal(timeline, lost, request.get("force", False))

    forecast = Forecast(timeline, lost.certificate, timeline.then, is_recovery=True)
    _check_own_access(forecast, lost)
    candidates = [each for each in returning(forecast) if each.entry.id != node_id(own)]  # It returns in any case.
    response = Recovered(
        mesh=stored.name,
        name=lost.name,
        node=node_id(lost.node),
        time=past.time,
        undone=_undone_entries(forecast)[-MAX_UNDONE_ROWS:],
        returning=list(map(_as_row, candidates)),
        removed=losing_access(forecast, lost.node),
        warnings=list(map(problem_row, _warnings(forecast, lost))),
        changed=False,
    )
    if root is None:
        return Recovery(response)
    documents = RecoverySigner(forecast, root, entropy).sign(_refused(candidates, request))
    delivery = Delivery(f"the removal of the admin {lost.name}", (lost.node,))
    return Recovery({**response, "changed": bool(documents)}, documents, delivery)


def _find_admin(timeline: Timeline, text: str) -> _LostAdmin:
    """It may have been removed or evicted already."""
    store = timeline.now
    certificates = (each for each in store.chain.issuers.values() if isinstance(each, AdminCertificate))
    in_order = sorted(certificates, key=lambda each: (each.serial, each.grant.expires))
    newest = {each.key: each for each in in_order if each.key != each.root}
    candidates: list[Candidate[_LostAdmin]] = []
    for certificate in newest.values():
        # The thief could certify a second founder, which would hide the machine that has the founder's key.
        node = node_of_admin(timeline.then or store, certificate)
        record = store.replica.records.get(node)
        admin = _LostAdmin(certificate, node, record.name if record else node_id(node)[:SHORT_ID_LENGTH])
        names = (admin.name, record.profile.alias if record else "", node_id(certificate.key)[:SHORT_ID_LENGTH])
        is_former = certificate not in timeline.inventory.authority.admins
        candidates.append(Candidate(admin, node_id(node), names, rank=is_former))

    found = NameResolver(candidates, MIN_ID_PREFIX).meanings(text)
    if len(found) > 1:
        raise ambiguous_name_error(text, list(map(_label, found)))
    if not found:
        others = first_few(_label(each.value) for each in candidates if each.value.node != timeline.own)
        hint = f"a thief may have renamed it; name one of these: {others}" if others else "the mesh has no other admin"
        raise LocalError("not-an-admin", f"no admin is called {text[:80]!r}", hint)
    if found[0].node == timeline.own:
        raise LocalError("evict-self", "this is the node itself", "run this on a member that you still have")
    return found[0]


def _label(admin: _LostAdmin) -> str:
    return f"{admin.name} {node_id(admin.node)[:SHORT_ID_LENGTH]}"


def _check_journal(timeline: Timeline, lost: _LostAdmin, force: bool) -> None:
    past = timeline.past
    when = utc_text(past.time)
    elsewhere = "run this on another member"
    if past.full_since is not None:
        message = (
            f"the journal of this node was full from {utc_text(past.full_since)} on, so it lacks the state at {when}"
        )
        raise LocalError("journal-full", message, f"give an earlier time, or {elsewhere}")
    if past.then is None:
        hint = f"{elsewhere} that has run 2.1 for longer"
        extent = "is incomplete"
        if past.begins and past.begins > past.time:
            extent = f"begins at {utc_text(past.begins)}"
            hint += f"; if you still had {lost.name} then, give --since {duration_text(timeline.wall - past.begins)}"
        message = f"the journal of this node {extent}, so it lacks the state at {when}"
        raise LocalError("journal-too-short", message, hint)
    if timeline.may_lack_changes(lost.node) and not force:
        message = f"this node was cut off from the mesh at {when}, so it would also undo earlier changes of {lost.name}"
        raise LocalError("was-cut-off", message, f"{elsewhere}, or add --force and check the preview")


def _check_own_access(forecast: Forecast, lost: _LostAdmin) -> None:
    own = forecast.timeline.own
    if own not in forecast.store.roster.members:
        message = (
            f"this node would be no member without the changes of {lost.name}, or has no access for another reason"
        )
        raise LocalError("undo-self", message, "run this on a machine that was a member before the theft, and still is")


def _refused(candidates: list[Returning], request: RecoverRequest) -> list[Returning]:
    """Signing a removal again cannot be undone, so nobody is refused by default."""
    kept_out = request.get("keep_out", ())
    decided = {*request.get("readmit", ()), *kept_out}
    undecided = [each.entry.name for each in candidates if each.entry.id not in decided]
    if undecided and not request.get("readmit_all"):
        message = f"nothing was changed: these were removed since the preview: {first_few(undecided)}"
        raise LocalError("preview-outdated", message, "run this again")
    return [each for each in candidates if each.entry.id in kept_out]


def _undone_entries(forecast: Forecast) -> list[HistoryRow]:
    def identity(row: HistoryRow) -> tuple[object, ...]:
        return row["at"], row["what"], row["id"], row["signer"], row["detail"]

    staying = set(map(identity, history.history_as_json(forecast.store)["entries"]))
    admin = node_id(forecast.admin.key)
    rows = history.history_as_json(forecast.timeline.now)["entries"]
    return [row for row in rows if row["signer"] == admin and identity(row) not in staying]


def _as_row(one: Returning) -> ReturningRow:
    match one:
        case ReturningDevice():
            name = f"{one.entry.name}.{one.entry.peer_names[0]}"
            return ReturningRow(id=one.entry.id, name=name, kind="device", admin=False, devices=[])
        case ReturningAdmin():
            return ReturningRow(id=one.entry.id, name=one.entry.name, kind="admin", admin=True, devices=[])
    devices = list(one.devices)
    return ReturningRow(id=one.entry.id, name=one.entry.name, kind="member", admin=one.is_admin, devices=devices)


def _warnings(forecast: Forecast, lost: _LostAdmin) -> Iterator[Problem]:
    if count := forecast.timeline.count_root_signatures():
        message = f"the root key has signed {count} documents since then, such as for `admin add`, and these stay valid"
        yield Problem("root-used", message, "if that was not you, the thief has the root key: create a new mesh")
    yield from forecast.inherited_changes()
    nodes = (*forecast.timeline.inventory.nodes.items(), *forecast.inventory.nodes.items())
    older = {each.name for key, each in nodes if key != lost.node and not follows_undo(each.member.record)}
    if older:
        message = f"these members enforce the recovery, but cannot restore themselves before 2.1: {first_few(older)}"
        hint = f"invite one again if {lost.name} has evicted it or changed its permissions, and check its devices"
        yield Problem("old-version", message, hint)
    if (left_out := len(forecast.in_use) - MAX_RETAINED) > 0:
        message = f"{lost.name} has signed more than a removal can keep, so {left_out} earlier documents become void"
        yield Problem("value-lost", message, "check `smeg-cli members` and `smeg-cli rules show` afterwards")
