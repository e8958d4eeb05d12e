"""Declares the kinds of mesh-wide settings that admins sign, each with its merge policy.

A new kind needs three things (for an example, see `addressing/ipv4.py` and `actors/mesh/admin/ipv4_setting.py`):

1. A module with the name of the setting, and a function that reads its value. Each actor that gets `FactsChanged` finds
   the winning version in `facts.settings.merged_state(NAME).setting`.
2. A row in `KINDS`. To detect that the database has lost it, also list it in `actors/membership/recovery.py`.
3. A command that signs it with `context.setting_signer.sign_change`.

Members store and forward a setting that they do not know.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import Enum, auto
from functools import partial

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.documents.signed_settings import Setting
from smeg.errors import Problem
from smeg.model.addressing import ipv4
from smeg.model.devices import evictions
from smeg.model.devices.device_list import Device
from smeg.model.settings import (
    enforced_rules,
    moved_addresses,
    name_merging,
    reaches,
    restrictions,
    service_addresses,
    setting_history,
    setup_names,
    split_dns_options,
    tags,
)
from smeg.model.settings.merged_state import ChangeVersion, MergedState
from smeg.model.settings.owners import ENDED
from smeg.model.settings.setting_history import HistoryLine, MemberName
from smeg.problems.guests import REACH_CONFLICT
from smeg.problems.kind import ProblemKind
from smeg.problems.members import IPV4_CONFLICT, LIMIT_CONFLICT, RULES_CONFLICT, TAGS_CONFLICT
from smeg.problems.names import DNS_RECORDS_CONFLICT
from smeg.util.notation import first_few

MergedStates = Mapping[str, MergedState]


class MergePolicy(Enum):
    LATEST_WINS = auto()
    """The latest change wins. Members check the timestamps, and an admin signs a copy of the winner."""
    ITEM_BY_ITEM = auto()
    """Each member merges the concurrent versions when it reads the setting."""
    ANY_VERSION = auto()
    """The setting takes effect as soon as it exists."""


class Importance(Enum):
    """The removal of an admin lists its settings that stay valid. If not all fit, they are chosen in this order."""

    WHOLE_MESH = auto()
    REVOCATION = auto()
    OTHER = auto()


class MeshAndSigners(Struct, frozen=True):
    """What the functions of a `SettingKind` know about the mesh, besides its settings."""

    name: str
    members: Mapping[NodeKey, Member]
    signers: Callable[[Iterable[ChangeVersion]], list[str]]
    """Returns the names of the admins that made these changes."""
    devices: Sequence[Device] = ()


class SettingKind(Struct, frozen=True, kw_only=True):
    name: str
    """The name of the setting. If it ends with a colon, it is the common prefix of many settings' names."""
    merge: MergePolicy
    conflict: Callable[[MergedStates, MeshAndSigners], Problem | None] | None
    """Tells admins in `status` that a change has lost. None if no change can lose, or another kind reports it."""
    event: str
    """The event name (`what` in the JSON) of its lines in the audit log."""
    history: Callable[[Sequence[Setting], MemberName], Iterable[HistoryLine]] = setting_history.generic_lines
    """Builds the audit log lines from the versions of one setting, the highest number first."""
    importance: Importance


def _latest_wins_conflict(
    name: str, subject: str, kind: ProblemKind, merged_states: MergedStates, mesh: MeshAndSigners
) -> Problem | None:
    """Report a change that has lost under `MergePolicy.LATEST_WINS`. `subject` is what users call the setting."""
    state = merged_states.get(name)
    if state is None or not state.lost:
        return None
    winner, *losers = mesh.signers([state.concurrent[0], *state.lost])
    lost = " and ".join(losers)
    conflict = f"{winner} and {lost} changed {subject} of {mesh.name} concurrently"
    return kind.problem(f"{conflict}; the version of {lost} is not in force", mesh=mesh.name)


def _tags_conflict(merged_states: MergedStates, mesh: MeshAndSigners) -> Problem | None:
    overruled = [
        f"{tag} of {member.record.name}"
        for member, state in tags.member_settings(mesh.members, merged_states)
        for tag in tags.overruled(member, state)
    ]
    if not overruled:
        return None
    names = first_few(overruled)
    message = f"in {mesh.name}, one admin granted a tag while another revoked it, so it is revoked: {names}"
    return TAGS_CONFLICT.problem(message)


def _reach_conflict(merged_states: MergedStates, mesh: MeshAndSigners) -> Problem | None:
    overruled = []
    for setting in filter(reaches.owner_in, merged_states):
        overruled += [f"{item} for {reaches.person_in(setting)}" for item in reaches.overruled(merged_states[setting])]
    if not overruled:
        return None
    conflict = f"in {mesh.name}, one admin granted a reach while another revoked it"
    return REACH_CONFLICT.problem(f"{conflict}, so it is revoked: {first_few(overruled)}")


def _restriction_conflict(merged_states: MergedStates, mesh: MeshAndSigners) -> Problem | None:
    states = (state for name, state in merged_states.items() if name.startswith(restrictions.PREFIX))
    contested = {state.name for state in states if restrictions.has_conflict(state)}
    if not contested:
        return None

    # By the name of its setting, the member or device to which a restriction applies.
    holders = {restrictions.Holder.of(each.certified).setting: each.record.name for each in mesh.members.values()}
    holders |= {restrictions.device_setting_name(device): device.name for device in mesh.devices}
    names = first_few([holders[setting] for setting in contested & holders.keys()])
    if not names:
        return None
    change = f"in {mesh.name}, admins changed the permissions or the expiry of {names} concurrently"
    return LIMIT_CONFLICT.problem(f"{change}, so the stricter change applies")


def _names_conflict(merged_states: MergedStates, mesh: MeshAndSigners) -> Problem | None:
    records = _concurrent_changes(merged_states, name_merging.SETTING)
    options = _concurrent_changes(merged_states, split_dns_options.SETTING)
    merged = split_dns_options.merge_with_names(records, options)
    services = [each for name in service_addresses.SETTINGS for each in _concurrent_changes(merged_states, name)]
    lost = merged.lost | service_addresses.lost_changes(merged, services)
    if not lost:
        return None
    names = first_few([key.removesuffix(".") for key in lost])
    message = f"in {mesh.name}, admins changed {names} concurrently, so one change is not in force"
    return DNS_RECORDS_CONFLICT.problem(message)


def _concurrent_changes(merged_states: MergedStates, name: str) -> Sequence[ChangeVersion]:
    state = merged_states.get(name)
    return state.concurrent if state else ()


KINDS = (
    SettingKind(
        name=enforced_rules.SETTING,
        merge=MergePolicy.LATEST_WINS,
        conflict=partial(_latest_wins_conflict, enforced_rules.SETTING, "the rules", RULES_CONFLICT),
        event="rules-changed",
        importance=Importance.WHOLE_MESH,
    ),
    SettingKind(
        name=ipv4.SETTING,
        merge=MergePolicy.LATEST_WINS,
        conflict=partial(_latest_wins_conflict, ipv4.SETTING, "the IPv4 network", IPV4_CONFLICT),
        event="ipv4-changed",
        history=setting_history.ipv4_lines,
        importance=Importance.WHOLE_MESH,
    ),
    SettingKind(
        name=tags.PREFIX,
        merge=MergePolicy.ITEM_BY_ITEM,
        conflict=_tags_conflict,
        event="tags-changed",
        history=setting_history.tag_lines,
        importance=Importance.OTHER,
    ),
    SettingKind(
        name=reaches.PREFIX,
        merge=MergePolicy.ITEM_BY_ITEM,
        conflict=_reach_conflict,
        event="reach-changed",
        history=setting_history.reach_lines,
        importance=Importance.OTHER,
    ),
    SettingKind(
        name=ENDED,
        merge=MergePolicy.ANY_VERSION,
        conflict=None,
        event="owner-evicted",
        history=setting_history.ended_owner_lines,
        importance=Importance.REVOCATION,
    ),
    SettingKind(
        name=name_merging.SETTING,
        merge=MergePolicy.ITEM_BY_ITEM,
        conflict=_names_conflict,
        event="names-changed",
        history=setting_history.dns_record_lines,
        importance=Importance.WHOLE_MESH,
    ),
    SettingKind(
        name=split_dns_options.SETTING,
        merge=MergePolicy.ITEM_BY_ITEM,
        conflict=None,  # `_names_conflict` above also reports the lost changes of this kind.
        event="names-changed",
        history=setting_history.split_dns_lines,
        importance=Importance.WHOLE_MESH,
    ),
    SettingKind(
        name=setup_names.SETTING,
        merge=MergePolicy.ITEM_BY_ITEM,
        conflict=None,
        event="names-changed",
        history=lambda _versions, _name: (),  # It changes no record.
        importance=Importance.OTHER,
    ),
    *(
        SettingKind(
            name=name,
            merge=MergePolicy.ITEM_BY_ITEM,
            conflict=None,  # `_names_conflict` above also reports the lost changes of this kind.
            event="names-changed",
            history=setting_history.service_address_lines,
            importance=Importance.WHOLE_MESH,
        )
        for name in service_addresses.SETTINGS
    ),
    SettingKind(
        name=evictions.PREFIX,
        merge=MergePolicy.ANY_VERSION,
        conflict=None,
        event="device-evicted",
        history=setting_history.device_eviction_lines,
        importance=Importance.REVOCATION,
    ),
    SettingKind(
        name=moved_addresses.PREFIX,
        merge=MergePolicy.ANY_VERSION,
        conflict=None,
        event="device-evicted",
        history=lambda _versions, _name: (),  # The eviction of the old key records the move.
        importance=Importance.OTHER,
    ),
    SettingKind(
        name=restrictions.PREFIX,
        merge=MergePolicy.ITEM_BY_ITEM,
        conflict=_restriction_conflict,
        event="limit-changed",
        history=setting_history.restriction_lines,
        importance=Importance.REVOCATION,
    ),
)
LATEST_WINS_SETTINGS = tuple(kind.name for kind in KINDS if kind.merge is MergePolicy.LATEST_WINS)
_BY_NAME = {kind.name: kind for kind in KINDS}


def subject_of_setting(setting: str) -> str:
    """A word for users, such as `rules` or `names`."""
    kind = kind_of_setting(setting)
    return kind.event.partition("-")[0] if kind is not None else setting.partition(":")[0]


def kind_of_setting(setting: str) -> SettingKind | None:
    """None for a setting of a later release."""
    prefix, colon, _ = setting.partition(":")
    return _BY_NAME.get(prefix + colon)
