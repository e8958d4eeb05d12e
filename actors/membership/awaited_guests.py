"""Decides whether a guest who is not in the member table may appear in it at any moment.

The packet filters must leave her out before she does: a client accepts all of the mesh's addresses from its peer.
"""

from smeg.crdt.inventory import Inventory
from smeg.model.settings import tags
from smeg.model.settings.owners import GUEST


def awaits_guest(inventory: Inventory) -> bool:
    """Whether a guest has an open invitation, has expired and can be extended, or is ephemeral and offline."""
    facts = inventory.facts
    members = inventory.members
    absent = [*members.past_end.values(), *members.quarantined.values()]
    if len(members.with_hidden) > len(facts.members):
        absent += (member for key, member in members.with_hidden.items() if key not in facts.members)
    if any(GUEST in facts.tags_of(member) for member in absent):
        return True

    # Counting the uses of tokens takes a pass over all certificates, which most meshes are spared.
    states = facts.settings.states_with_prefix(tags.INVITATION_PREFIX)
    invites = filter(None, map(tags.invite_in, states))
    if not any(GUEST in tags.tags_of_invitation(invite, states) for invite in invites):
        return False
    return any(GUEST in token.tags for token in inventory.open_tokens(facts.wall))
