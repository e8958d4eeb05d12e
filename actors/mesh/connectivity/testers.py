"""Chooses the *testers* for each round of the reachability test: members that dial this node back, as in AutoNAT.
Only an *outside* tester, which is on another network, can show that this node is reachable from beyond its LAN."""

from collections.abc import Collection, Iterable, Iterator
from random import Random

from smeg.documents.endpoints import is_private, may_be_public_ipv4
from smeg.documents.keys import NodeKey
from smeg.documents.records import Record
from smeg.model.membership.members import Members
from smeg.model.membership.role_reasons import UNTESTED

TESTERS_PER_ROUND = 3
REQUESTERS_PER_NEW_PEER = 8
"""A node without an outside tester asks a new peer with a probability of this number divided by the known peers."""


class TesterSelector:
    """Tracks which members can test the node `own`, and samples them. The caller updates `members` and `pruned`."""

    def __init__(self, own: NodeKey, random: Random) -> None:
        self._own = own
        self._random = random
        self.members = Members()
        self.pruned: frozenset[NodeKey] = frozenset()
        self.beyond_lan: Collection[NodeKey] = ()
        """The last round's testers that show that the mesh extends beyond the LAN: outside or port-forwarded ones."""
        self._polled_members = self.members
        self._polled_pruned = self.pruned
        self._known_peers: set[NodeKey] = set()
        """The eligible peers and newcomers as of the last `poll_new_peers`."""
        self._new_peers: frozenset[NodeKey] = frozenset()

    def is_live_peer(self, key: NodeKey) -> bool:
        return key != self._own and key not in self.pruned and self.members.is_peer(key)

    def is_diallable(self, key: NodeKey) -> bool:
        return key in self.members and self.members[key].record.diallable

    def has_peer(self) -> bool:
        return next(self._eligible(self.members.peers), None) is not None

    def has_tester(self) -> bool:
        return self.has_peer() or bool(self._newcomers())

    def _newcomers(self) -> list[NodeKey]:
        return sorted(self._eligible(filter(self._is_newcomer, self._known_peers)))

    def _is_newcomer(self, key: NodeKey) -> bool:
        """An untested client tests peers as a new peer does. A mesh's only peer has no other tester, and it needs one
        to learn its address behind 1:1 NAT."""
        return key in self.members and self.members[key].record.client == UNTESTED and self.members.is_peer(self._own)

    def poll_new_peers(self) -> bool:
        """Record the peers that are new since the last call. Returns whether to start a round with them now, which in a
        large mesh only a few random nodes do."""
        changed = self.members.changed_since(self._polled_members) | (self._polled_pruned ^ self.pruned)
        self._polled_members = self.members
        self._polled_pruned = self.pruned

        testers = (key for key in changed if self.members.is_peer(key) or self._is_newcomer(key))
        eligible = frozenset(self._eligible(testers))
        new = eligible - self._known_peers
        self._known_peers -= changed
        self._known_peers |= eligible
        if not new:
            return False

        probability = REQUESTERS_PER_NEW_PEER / len(self._known_peers)
        if self._random.random() >= probability:
            return False
        self._new_peers = new
        return True

    def choose_peers(self) -> list[NodeKey]:
        """Pick up to two peers that were outside in the last round, or else seem to be by their addresses. Fill up with
        new peers, then with any. A fleet behind one NAT would otherwise mostly test itself."""
        peers = list(self._eligible(self.members.peers))
        peers += [key for key in self._newcomers() if not self.members.is_peer(key)]

        outside = [key for key in peers if key in self.beyond_lan]
        if not outside:
            outside = self._sample(self._on_other_networks(peers), ())
        chosen = outside[: TESTERS_PER_ROUND - 1]
        chosen += self._sample([key for key in peers if key in self._new_peers], chosen)
        chosen += self._sample(peers, chosen)
        self._new_peers = frozenset()
        return chosen

    def choose_clients(self) -> list[NodeKey]:
        return self._sample(self._eligible(self.members.clients), ())

    def port_forwarded_among(self, neighbours: Iterable[NodeKey]) -> list[NodeKey]:
        """The testers on this node's LAN for which the router forwards ports. Empty if it does so for this node, too.
        Such a tester shows that the mesh extends beyond the LAN, where nobody can reach this node."""
        if self._own not in self.members or _has_public_ipv4(self.members[self._own].record):
            return []
        records = {key: self.members[key].record for key in neighbours if key in self.members}
        return [key for key, record in records.items() if _has_public_ipv4(record) and _private_networks(record)]

    def _on_other_networks(self, peers: list[NodeKey]) -> list[NodeKey]:
        """If this node has private IPv4 addresses, the peers that have none in the same networks."""
        own = _private_networks(self.members[self._own].record) if self._own in self.members else set()
        if not own:
            return []
        return [key for key in peers if own.isdisjoint(_private_networks(self.members[key].record))]

    def _sample(self, candidates: Iterable[NodeKey], chosen: Collection[NodeKey]) -> list[NodeKey]:
        """Random candidates to fill up a round that has the testers `chosen` already."""
        others = [key for key in candidates if key not in chosen]
        return self._random.sample(others, min(len(others), TESTERS_PER_ROUND - len(chosen)))

    def _eligible(self, keys: Iterable[NodeKey]) -> Iterator[NodeKey]:
        return (key for key in keys if key != self._own and key not in self.pruned)


def _private_networks(record: Record) -> set[str]:
    """The /24 of each private IPv4 address. A record does not have the real prefix length."""
    return {each.host.rpartition(".")[0] for each in record.gossip if "." in each.host and is_private(each.host)}


def _has_public_ipv4(record: Record) -> bool:
    return any(may_be_public_ipv4(each.host) for each in record.gossip)
