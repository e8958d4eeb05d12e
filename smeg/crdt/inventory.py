"""Lists everything that has access to a mesh or could regain it: nodes, devices, admin roles and tokens.

Commands that name, change or remove access use this list instead of the member table, because only an admin ends
access for good. A node that has left returns with a backup, and its devices return with it. An admin's
certificate outlasts its memberships, so its machine is listed until the role is removed.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from ipaddress import IPv6Address

from msgspec import Struct

from smeg import messages as m
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.crdt.admins import roles_by_node
from smeg.crdt.known_tokens import KnownToken, known_tokens
from smeg.documents.addresses import node_id, overlay_address
from smeg.documents.certificates import AdminCertificate
from smeg.documents.keys import NodeKey
from smeg.documents.records import CertifiedNode, Member
from smeg.documents.removes import NodeEviction
from smeg.documents.restrictions import Restriction
from smeg.model.devices import device_list
from smeg.model.devices.device_list import Device
from smeg.model.membership.access_state import State
from smeg.model.membership.annex_table import annexes_with_label
from smeg.model.membership.name_resolution import Candidate, names_of
from smeg.model.mesh_facts import MeshFacts
from smeg.model.settings import restrictions, tags
from smeg.model.settings.merged_state import MergedState
from smeg.model.settings.owners import SIGNED_IN, Owner, owners_of
from smeg.util.replacing import replace

_INDEPENDENT_OF_ANNEXES = ("nodes", "admin_roles", "_credentials", "_evictions")
"""These parts of an inventory depend only on the members, their certificates and the settings."""


class NodeEntry(Struct, frozen=True):
    state: State
    member: Member

    @property
    def id(self) -> str:
        return node_id(self.member.key)

    @property
    def name(self) -> str:
        return self.member.record.name

    @property
    def label(self) -> str:
        return f"{self.name} {self.id[:SHORT_ID_LENGTH]}"

    @property
    def tag_setting(self) -> str:
        return tags.member_setting_name(self.member.key)

    @property
    def restriction_setting(self) -> str:
        return restrictions.Holder.of(self.member.certified).setting


class DeviceEntry(Struct, frozen=True):
    state: State
    device: Device
    address: IPv6Address
    peer: NodeKey
    """Its primary peer."""
    peer_names: tuple[str, ...]
    """That peer's name and alias, if they are known, and its short and its full id."""

    @property
    def id(self) -> str:
        return str(self.address)

    @property
    def name(self) -> str:
        return self.device.name

    @property
    def label(self) -> str:
        return f"the device {self.name}.{self.peer_names[0]} {self.address}"

    @property
    def tag_setting(self) -> str:
        return tags.device_setting_name(self.peer, self.device)

    @property
    def restriction_setting(self) -> str:
        return restrictions.device_setting_name(self.device)


Entry = NodeEntry | DeviceEntry


def role_owners(
    roles: Sequence[AdminCertificate], memberships: Iterable[CertifiedNode], settings: Mapping[str, MergedState]
) -> list[Owner]:
    """The owners that a node has had in the membership in which it became an admin, and in later ones."""
    in_order = sorted(memberships, key=lambda each: each.serial)
    appointed = min(role.serial for role in roles)
    first_serial = max((each.serial for each in in_order if each.serial <= appointed), default=0)

    owners: dict[str, Owner] = {}
    for membership in in_order:
        if membership.serial >= first_serial:
            for owner in owners_of(tags.tags_of_membership(membership, settings)):
                owners[owner.id] = owner
    return list(owners.values())


class Inventory(Struct, frozen=True, eq=False, dict=True):
    """The nodes, devices, admin roles and tokens in one snapshot of a mesh. Each part is computed when first used."""

    facts: MeshFacts
    members: m.MembersChanged
    authority: m.AuthorityChanged

    def at(self, wall: int) -> Inventory:
        """The inventory at this time. Usually that is the same object."""
        return self if self.facts.is_valid_at(wall) else replace(self, facts=self.facts.at(wall))

    def after(self, facts: MeshFacts, members: m.MembersChanged, authority: m.AuthorityChanged) -> Inventory:
        """The inventory of a later snapshot. Most differ only in annexes, and then keep what was computed of nodes."""
        has_same_nodes = members is self.members and authority is self.authority
        if has_same_nodes and facts is self.facts:
            return self
        later = Inventory(facts, members, authority)
        if has_same_nodes and facts.settings is self.facts.settings:
            vars(later).update((name, part) for name, part in vars(self).items() if name in _INDEPENDENT_OF_ANNEXES)
        return later

    @cached_property
    def nodes(self) -> Mapping[NodeKey, NodeEntry]:
        # A node that is in several tables gets the state of the last one.
        tables = {
            State.LAPSED: self.members.orphaned,
            State.FORGOTTEN: self.members.forgotten,
            State.HIDDEN: self.members.all_members or {},
            State.EXPIRED: self.members.past_end,
            State.QUARANTINED: self.members.quarantined,
            State.PRESENT: self.members.members,
        }
        found: dict[NodeKey, NodeEntry] = {}
        for state, table in tables.items():
            for key, member in table.items():
                found[key] = NodeEntry(state, member)

        for key, member in self.members.departed.items():
            memberships = self.memberships(key)
            if memberships:
                latest = memberships[-1]
                # After the restore of an old backup, the node's record is not that of its latest membership.
                if latest.joined_with != member.certified.joined_with:
                    member = replace(member, certified=latest)
                state = State.LAPSED if key in self.members.expired else State.LEFT
                found[key] = NodeEntry(state, member)
            elif key in self.admin_roles:
                found[key] = NodeEntry(State.LAPSED, member)
        return found

    @cached_property
    def admin_roles(self) -> Mapping[NodeKey, list[AdminCertificate]]:
        """Every admin certificate, by the node that holds its key, the newest last."""
        return roles_by_node(self.authority.admins, list(self.authority.credentials.values()))

    def owners_of_role(self, node: NodeKey) -> list[Owner]:
        """The people who may have this admin's key."""
        memberships = self._credentials.get(node, ())
        return self._named(role_owners(self.admin_roles[node], memberships, self.facts.settings.merged_states))

    def memberships(self, node: NodeKey) -> list[CertifiedNode]:
        """The node's certificates that no eviction has revoked, the latest last."""
        evictions = self._evictions.get(node, ())
        valid = (each for each in self._credentials.get(node, ()) if not any(one.revokes(each) for one in evictions))
        return sorted(valid, key=lambda each: (each.serial, each.credential))

    @cached_property
    def _credentials(self) -> Mapping[NodeKey, list[CertifiedNode]]:
        found: defaultdict[NodeKey, list[CertifiedNode]] = defaultdict(list)
        for certified in self.authority.credentials.values():
            found[certified.node].append(certified)
        return found

    @cached_property
    def _evictions(self) -> Mapping[NodeKey, list[NodeEviction]]:
        found: defaultdict[NodeKey, list[NodeEviction]] = defaultdict(list)
        for eviction in self.facts.settings.documents_of(NodeEviction):
            found[eviction.subject].append(eviction)
        return found

    @cached_property
    def devices(self) -> Mapping[IPv6Address, DeviceEntry]:
        found: dict[IPv6Address, DeviceEntry] = {}
        for state, peer, device in self._listings():
            address = overlay_address(self.facts.mesh, device.wireguard)
            if address in found or device.wireguard in self.facts.evicted_devices:
                continue
            names = names_of(self.nodes[peer].member) if peer in self.nodes else ()
            peer_id = node_id(peer)
            peer_names = (*names, peer_id[:SHORT_ID_LENGTH], peer_id)
            found[address] = DeviceEntry(state, device, address, peer, peer_names)
        return found

    def _listings(self) -> Iterator[tuple[State, NodeKey, Device]]:
        """The first listing of a key counts. A leave deletes the peer's list, so only tags still name its devices."""
        facts = self.facts
        for serving, device in facts.devices.values():
            yield State.PRESENT, device.primary_peer or serving, device

        publishers = set(annexes_with_label(facts.annexes, device_list.LABEL))
        for peer in sorted(publishers.intersection(self.nodes)):
            published = device_list.published_devices(facts.annexes[peer])
            for device in device_list.still_valid(published, facts.wall):
                yield State.UNSERVED, peer, device

        for peer, device in tags.tagged_devices(facts.settings.states_with_prefix(tags.DEVICE_PREFIX)):
            entry = self.nodes.get(peer)
            has_left = entry is not None and entry.state is State.LEFT
            state = State.UNSERVED if has_left else State.REMOVED
            yield state, peer, device

    @property
    def machines(self) -> list[Entry]:
        return [*self.nodes.values(), *self.devices.values()]

    @cached_property
    def tokens(self) -> Mapping[bytes, KnownToken]:
        """By the hash of the invitation. It includes the tokens that have ended."""
        return known_tokens(self.authority, self.facts.settings)

    def open_tokens(self, wall: int) -> list[KnownToken]:
        """The tokens that can admit a node. One that was spent by a node which has not appeared yet can, too."""
        seen = {*self.nodes, *self.members.departed, *self.authority.records}
        unfinished_joins = {each.invite for each in self.authority.credentials.values() if each.node not in seen}

        found: list[KnownToken] = []
        for token in self.tokens.values():
            state = token.state(wall)
            awaits_its_user = state == "used up" and token.hash in unfinished_joins
            if state == "valid" or awaits_its_user:
                found.append(token)
        return found

    def tags_of(self, entry: Entry) -> frozenset[str]:
        if isinstance(entry, NodeEntry):
            return self.facts.tags_of(entry.member)
        return tags.tags_of_device(entry.peer, entry.device, self.facts.settings.merged_states)

    def restriction_of(self, entry: Entry) -> Restriction:
        if isinstance(entry, NodeEntry):
            return entry.member.restriction
        return self.facts.settings.restriction_of_device(entry.device)

    def owners(self, wall: int) -> set[Owner]:
        tag_sets = [self.tags_of(machine) for machine in self.machines]
        tag_sets += [token.tags for token in self.open_tokens(wall)]
        return {owner for tag_set in set(tag_sets) for owner in self.owners_in(tag_set)}

    def owners_in(self, tags: Collection[str]) -> list[Owner]:
        return self._named(owners_of(tags))

    def _named(self, owners: Iterable[Owner]) -> list[Owner]:
        """Gives a person who goes by her id the name that her other machines or her tokens have."""
        return [self._signed_in.get(each.id, each) if each.name == each.id else each for each in owners]

    @cached_property
    def _signed_in(self) -> Mapping[str, Owner]:
        """By id: the owners that have signed in (SSO), and for which some token or machine has a name."""
        tag_sets = [token.tags for token in self.tokens.values()]
        tag_sets += [self.tags_of(machine) for machine in self.machines]

        found: dict[str, Owner] = {}
        for tag_set in tag_sets:
            for owner in owners_of(tag_set):
                has_name = owner.name != owner.id
                if owner.id.startswith(SIGNED_IN) and has_name:
                    found[owner.id] = owner
        return found

    def node_candidates(self, keys: Iterable[NodeKey]) -> Iterator[Candidate[NodeKey]]:
        for key in keys:
            entry = self.nodes[key]
            yield Candidate(key, entry.id, names_of(entry.member), entry.state.rank)

    def device_candidates(self) -> Iterator[Candidate[IPv6Address]]:
        """A device is called NAME, NAME.PEER, or by its address. A removed one has only its address."""
        for address, each in self.devices.items():
            qualified = (f"{each.name}.{peer}" for peer in each.peer_names)
            names = () if each.state is State.REMOVED else (each.name, *qualified)
            yield Candidate(address, "", (*names, each.id), each.state.rank)
