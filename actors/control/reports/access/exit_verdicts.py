"""Completes the verdict of `why SOURCE internet` under rules with `via`, which differs between the exit nodes."""

from smeg.acl.access import Access, indexes
from smeg.acl.entities import Kind
from smeg.acl.exit_access import distinct_exits, offering, onward_grants
from smeg.acl.services import Services, intersection
from smeg.acl.verdicts import Evaluator, Side, Verdict
from smeg.util.replacing import replace


def with_exit_nodes(verdict: Verdict, access: Access, asked: str, source: Side, services: Services) -> Verdict:
    """`verdict` allows the connection at some exit node. `asked` is the name from which `source` was resolved."""
    if source.entity.kind is Kind.DEVICE and (reason := _refusal_by_peer(access, source, services)):
        return Verdict(False, (), reason=reason)

    names: list[str] = []
    for exits in distinct_exits(offering(access), access):
        evaluator = Evaluator(access.at_exits(exits), [asked])
        if evaluator.verdict(source, evaluator.side(access.internet_index), services).allowed:
            names += (access.entities[index].name for index in indexes(exits))
    note = f"allowed exit nodes: {', '.join(sorted(names)) or 'none of those that are offered now'}"
    return replace(verdict, note="; ".join(filter(None, (verdict.note, note))))


def _refusal_by_peer(access: Access, device: Side, services: Services) -> str:
    """Empty if the device's peer lets the connection pass."""
    peer = min(device.entity.via)  # It has just one.
    name = access.entities[access.member_indexes[peer]].name
    if peer in access.entities[access.internet_index].via:
        grants = access.at_exit(peer).grants_to(access.internet_index)
        reason = f"its peer {name} is an exit node that no rule allows it"
    else:
        grants = onward_grants(access, peer)
        reason = f"its peer {name} may use an exit node that no rule allows the device"

    assert device.index is not None
    passes = any(sources & (1 << device.index) and intersection(granted, services) for sources, granted in grants)
    return "" if passes else reason
