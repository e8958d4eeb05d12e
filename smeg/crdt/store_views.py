"""Builds the immutable views of a document store that commands work with."""

from smeg import messages as m
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.inventory import Inventory
from smeg.model.mesh_facts import MeshFacts
from smeg.model.settings.merged_state import NO_CLOCK
from smeg.model.settings.settings_in_force import SettingsInForce


def authority_of(store: DocumentStore) -> m.AuthorityChanged:
    admins = store.roster.admins
    return m.AuthorityChanged(
        store.mesh,
        issuers=store.chain.issuers,
        admins=admins.current(),
        credentials=store.chain.credentials,
        tallies=store.gc.tallies,
        records=store.replica.records,
        void_invites=admins.void_invites(),
        undoings=admins.undoings(),
    )


def inventory_of(store: DocumentStore, wall: int) -> Inventory:
    """The inventory by the documents alone: no member is hidden, and no trial has timed out."""
    roster = store.roster
    members = m.MembersChanged(
        store.mesh,
        roster.members,
        roster.quarantined,
        expired=roster.expired,
        forgotten=roster.forgotten,
        past_end=roster.past_end,
        departed=roster.departed,
        orphaned=roster.orphaned,
    )
    settings = SettingsInForce(store.mesh, store.replica.admin_documents, NO_CLOCK)
    facts = MeshFacts(settings, roster.members, store.replica.annexes, wall, removed_admins=roster.admins.removed())
    return Inventory(facts, members, authority_of(store))
