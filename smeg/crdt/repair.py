"""Implements anti-entropy with a Merkle tree: in a *repair*, two replicas find and exchange their differences.

1. `ROOT_DIGEST` opens a repair with the digest of the whole replica. If the receiver has the same, the repair is over.
2. `RANGE_DIGESTS` has the digests of the sixteen subranges of a large range that differs. The receiver recurses into
   the subranges that differ, until a range is small (`range_digest.py`).
3. `KEY_DIGESTS` lists the nodes in a small range, each with a digest. The receiver sends its `DOCUMENTS` about the
   nodes that differ. It asks for the sender's by `GET_DOCUMENTS`, or by `GET_WITH_CERTIFICATES` if it lacks these, too.
4. A node may have many annexes, of which only one differs. So for a node with annexes, the receiver instead lists the
   annexes that it has (`GET_OTHER_DOCUMENTS`), and gets the others. `GET_OTHER_ANNEXES` does the same in reverse.

A node's documents are its *credential* (the certificate that admitted it), its *statements* (its record, leave and
eviction), and its annexes. A *range* holds the node keys with one hexadecimal prefix.
A node sends the root range's digest or description only if it is *intact*, which means that it has lost no documents.

`Repair` keeps no session state, so an interrupted repair costs nothing. `repair_rounds.py` decides when to open one.
A joining node gets all documents at once instead (`full_state`), in the same bundles.
"""

from collections.abc import Collection, Iterable, Iterator
from functools import partial

from msgspec import Struct

from smeg.crdt.chain import Chain
from smeg.crdt.range_digest import DIGEST_BYTES, EMPTY, FAN_OUT, LEAF, MAX_DEPTH
from smeg.crdt.replica import Replica
from smeg.documents.annexes import MAX_ANNEXES
from smeg.documents.keys import KEY_BYTES, NodeKey
from smeg.documents.removes import AdminChange, AdminDocument, Confirmation, SettingPart
from smeg.errors import RemoteError
from smeg.wire.payloads import MAX_ITEMS, MAX_PAYLOAD, PayloadKind, expect, pack

MAX_NODES = 64
"""Nodes that one message may ask for."""
MAX_RANGES = 16
"""Ranges that one message may describe."""
MAX_LISTED = 4 * LEAF
"""The most nodes in a listing, and in the range with which it is compared."""
_PREFIX_BYTES = 8
"""Bytes of the key prefix that identifies a node in a listing."""
_LISTING_ENTRY_BYTES = _PREFIX_BYTES + DIGEST_BYTES
_ANNEX_ID_BYTES = 8
"""Bytes of an annex's hash that identify it. If a node makes two annexes with the same id, it harms only itself."""
_ROOT_RANGE = ""
_KIND_BYTES = 1
_LENGTH_PREFIX_BYTES = 2


class _Difference(Struct):
    """The nodes in which the other side's listings differ from this replica."""

    they_lack: list[NodeKey] = []
    differing: list[NodeKey] = []
    we_lack: list[bytes] = []
    """Key prefixes."""

    def add_range(self, ours: dict[NodeKey, bytes], theirs: Collection[bytes]) -> None:
        """Compare our digests of the nodes in a range with the entries (key prefix and digest) of their listing."""
        our_entries = {key: key[:_PREFIX_BYTES] + digest for key, digest in ours.items()}
        their_prefixes = {entry[:_PREFIX_BYTES] for entry in theirs}
        unmatched = [key for key, entry in our_entries.items() if entry not in theirs]
        differing = [key for key in unmatched if key[:_PREFIX_BYTES] in their_prefixes]
        self.differing += differing
        self.they_lack += [key for key in unmatched if key not in differing]

        # Anybody can make two keys with the same prefix. So an unknown entry may belong to a second node, even if
        # its prefix is known. A request for a prefix brings all nodes with it, so one request is enough.
        requested = {key[:_PREFIX_BYTES] for key in differing}
        unknown = (entry[:_PREFIX_BYTES] for entry in theirs if entry not in our_entries.values())
        self.we_lack += [prefix for prefix in unknown if prefix not in requested]


class Repair:
    """Builds the repair messages for one replica. Each list of payloads must be sent in order."""

    def __init__(self, replica: Replica, chain: Chain) -> None:
        self._replica = replica
        self._chain = chain
        self.is_intact = True
        """False while this node has lost documents. `Recovery` sets this."""

    def opening(self) -> bytes:
        digest = self._replica.digest.of(_ROOT_RANGE) if self.is_intact else EMPTY
        return pack(PayloadKind.ROOT_DIGEST, [digest])

    def is_matched_by(self, kind: PayloadKind, items: list[bytes]) -> bool:
        """Whether this node would send the very same message. Its sender is then intact, and has the same documents."""
        own_root_digest = pack(PayloadKind.ROOT_DIGEST, [self._replica.digest.of(_ROOT_RANGE)])
        return pack(kind, items) in (own_root_digest, *self._describe_ranges([_ROOT_RANGE]))

    def answer(self, kind: PayloadKind, items: list[bytes]) -> list[bytes]:
        """The response to a repair message. Raises `RemoteError`."""
        match kind:
            case PayloadKind.ROOT_DIGEST:
                (digest,) = expect(items, DIGEST_BYTES)
                return self._compare_root_digest(digest)
            case PayloadKind.RANGE_DIGESTS:
                return self._compare_subranges(_read_ranges(items))
            case PayloadKind.KEY_DIGESTS:
                return self._compare_listings(_read_ranges(items))
            case PayloadKind.GET_WITH_CERTIFICATES:
                return self.documents(self._requested_nodes(items))
            case PayloadKind.GET_DOCUMENTS:
                # The other side has the certificates, or else asks for them.
                bundles = (bundle for node in self._requested_nodes(items) for bundle in self._bundles_of(node))
                return _pack_bundles(PayloadKind.DOCUMENTS, bundles)
            case PayloadKind.GET_OTHER_DOCUMENTS:
                return self._compare_annexes(*_read_annex_ids(items))
            case PayloadKind.GET_OTHER_ANNEXES:
                node, their_ids = _read_annex_ids(items)
                return _pack_bundles(PayloadKind.DOCUMENTS, self._annex_bundles([node], their_ids))
            case _:
                raise RemoteError("malformed", f"{kind.name} is not a message of membership gossip")

    def _compare_root_digest(self, theirs: bytes) -> list[bytes]:
        if theirs == self._replica.digest.of(_ROOT_RANGE):
            return []
        if self.is_intact:
            return self._describe_ranges([_ROOT_RANGE])
        # A description of the root range would tell the other side that this node is intact (`is_matched_by`).
        return self._describe_ranges(f"{digit:x}" for digit in range(FAN_OUT))

    def request_nodes(self, nodes: Iterable[NodeKey]) -> bytes:
        """A request for all documents and certificates of the first `MAX_NODES` of these nodes."""
        return pack(PayloadKind.GET_WITH_CERTIFICATES, list(nodes)[:MAX_NODES])

    def request_documents(self, keys: Iterable[NodeKey]) -> list[bytes]:
        """Requests for the documents under all these keys, without certificates."""
        return _pack_bundles(PayloadKind.GET_DOCUMENTS, ([key] for key in keys), MAX_NODES)

    def request_annexes(self, node: NodeKey, labels: Collection[str]) -> bytes:
        """A request for a node's annexes with these labels, and for those that this replica lacks."""
        others = (annex for annex in self._replica.sorted_annexes(node) if annex.label not in labels)
        return pack(PayloadKind.GET_OTHER_DOCUMENTS, [node, b"".join(each.hash[:_ANNEX_ID_BYTES] for each in others)])

    def documents(self, nodes: Iterable[NodeKey]) -> list[bytes]:
        """Payloads with all documents of some nodes: those of admins, then records, then annexes. So no record arrives
        before the document that has ended its membership."""
        keys = list(nodes)
        sent = set[bytes]()
        admin_documents = (self._replica.admin_documents[key] for key in keys if key in self._replica.admin_documents)
        bundles = [*self._admin_bundles(admin_documents, sent), *self._record_bundles(keys, sent)]
        return _pack_bundles(PayloadKind.DOCUMENTS, [*bundles, *self._annex_bundles(keys)])

    def full_state(
        self, first: Iterable[NodeKey], members: Collection[NodeKey], reserved: int = 0
    ) -> tuple[list[bytes], list[bytes]]:
        """All documents, for a state transfer, as the payloads about members and admins, and those about former
        members. The members in `first` come first. Each payload leaves room for one more item and `reserved` bytes."""
        leading = [key for key in dict.fromkeys(first) if key in members]
        remaining = [key for key in self._replica if key in members and key not in leading]
        former = [key for key in self._replica if key not in members and key in self._replica.records]

        documents = [document for _, document in sorted(self._replica.admin_documents.items())]
        # A joining node must know the admins and the access rules before it has tunnels to others.
        settings = [each for each in documents if isinstance(each, AdminChange | SettingPart)]
        confirmed_member_lists = [each for each in documents if isinstance(each, Confirmation)]
        rest = [each for each in documents if not isinstance(each, AdminChange | SettingPart | Confirmation)]

        sent = set[bytes]()
        of_members = [
            *self._admin_bundles(settings, sent),
            *self._record_bundles(leading, sent),
            *self._admin_bundles(confirmed_member_lists, sent),
            *self._record_bundles(remaining, sent),
            # Nobody becomes a member by an annex, and one author may have many.
            *self._annex_bundles((*leading, *remaining)),
            *self._admin_bundles(rest, sent),
        ]
        of_former_members = [*self._record_bundles(former, sent), *self._annex_bundles(former)]

        max_bytes = MAX_PAYLOAD - reserved
        to_payloads = partial(_pack_bundles, PayloadKind.DOCUMENTS, max_items=MAX_ITEMS - 1, max_bytes=max_bytes)
        return to_payloads(of_members), to_payloads(of_former_members)

    def credentials_of(self, invite: bytes) -> list[bytes]:
        """The certificates of all nodes admitted with an invitation, including those that no node record refers to."""
        credentials = sorted(key for key, certified in self._chain.credentials.items() if certified.invite == invite)
        return _pack_bundles(PayloadKind.DOCUMENTS, (bundle for _, bundle in self._chain.bundles(credentials)))

    # Bundles are groups of documents that have to be in one payload. Certificates are added to `sent`, and sent once.

    def _admin_bundles(self, documents: Iterable[AdminDocument], sent: set[bytes]) -> Iterator[list[bytes]]:
        """Admin changes come first, because they decide which of the other documents are valid."""
        ordered = sorted(documents, key=lambda document: not isinstance(document, AdminChange))
        signers = [document.by for document in ordered]
        for _, bundle in self._certificates(signers, sent):
            yield bundle
        for document in ordered:
            yield [document.raw]

    def _record_bundles(self, nodes: Iterable[NodeKey], sent: set[bytes]) -> Iterator[list[bytes]]:
        """Each record directly follows its certificates, so that a joining node knows members before it has verified
        thousands. A leave is accepted only for a known node, so it comes with the record."""
        records = self._replica.records
        leaves = self._replica.leaves
        by_credential: dict[bytes, list[bytes]] = {}
        for node in nodes:
            if node not in records:
                continue
            statements = [records[node].raw]
            if node in leaves:
                statements.append(leaves[node].raw)
            by_credential[records[node].credential] = statements

        for credential, bundle in self._certificates(list(by_credential), sent):
            yield bundle + by_credential.pop(credential, [])
        yield from by_credential.values()  # The certificates of these records were sent earlier.

    def _certificates(self, hashes: list[bytes], sent: set[bytes]) -> Iterator[tuple[bytes, list[bytes]]]:
        for digest, bundle in self._chain.bundles(hashes):
            if digest not in sent:
                sent.add(digest)
                yield digest, bundle

    def _annex_bundles(self, nodes: Iterable[NodeKey], their_ids: Collection[bytes] = ()) -> list[list[bytes]]:
        annexes = (annex for node in nodes for annex in self._replica.sorted_annexes(node))
        return [[annex.raw] for annex in annexes if annex.hash[:_ANNEX_ID_BYTES] not in their_ids]

    def _bundles_of(self, node: NodeKey, their_ids: Collection[bytes] = ()) -> list[list[bytes]]:
        """All documents about a node and by it, except certificates and the annexes whose ids are in `their_ids`."""
        return [[each.raw] for each in self._replica.statements(node)] + self._annex_bundles([node], their_ids)

    def _annex_ids(self, node: NodeKey) -> list[bytes]:
        return [annex.hash[:_ANNEX_ID_BYTES] for annex in self._replica.sorted_annexes(node)]

    def _compare_annexes(self, node: NodeKey, their_ids: frozenset[bytes]) -> list[bytes]:
        """The response to a member that has these annexes of a node: the documents that it lacks and, if it has
        annexes that are unknown here, a request for them."""
        ids = self._annex_ids(node)
        payloads = _pack_bundles(PayloadKind.DOCUMENTS, self._bundles_of(node, their_ids))
        if not their_ids.issubset(ids):
            payloads.append(pack(PayloadKind.GET_OTHER_ANNEXES, [node, b"".join(ids)]))
        return payloads

    def _describe_ranges(self, ranges: Iterable[str]) -> list[bytes]:
        """Describe ranges that differ: small ones by a listing, large ones by the digests of their subranges."""
        digest = self._replica.digest
        subrange_digests: list[list[bytes]] = []
        listings: list[list[bytes]] = []
        for digits in ranges:
            if digest.size(digits) > LEAF and len(digits) < MAX_DEPTH:
                subrange_digests.append([digits.encode(), b"".join(digest.parts(digits))])
            else:
                entries = (key[:_PREFIX_BYTES] + node_digest for key, node_digest in digest.listing(digits).items())
                listings.append([digits.encode(), b"".join(entries)])

        max_items = 2 * MAX_RANGES  # Each range takes two items: its prefix and its description.
        return [
            *_pack_bundles(PayloadKind.RANGE_DIGESTS, subrange_digests, max_items),
            *_pack_bundles(PayloadKind.KEY_DIGESTS, listings, max_items),
        ]

    def _compare_subranges(self, ranges: list[tuple[str, bytes]]) -> list[bytes]:
        """Describe the subranges that differ, and send all documents in those that are empty on the other side."""
        differing: list[str] = []
        they_lack: list[NodeKey] = []
        for digits, theirs in ranges:
            if len(theirs) != FAN_OUT * DIGEST_BYTES:
                raise RemoteError("malformed", "the number of parts is wrong")
            for digit, ours in enumerate(self._replica.digest.parts(digits)):
                subrange = f"{digits}{digit:x}"
                digest = theirs[digit * DIGEST_BYTES : (digit + 1) * DIGEST_BYTES]
                if digest == EMPTY:
                    they_lack += self._replica.digest.listing(subrange)
                elif digest != ours:
                    differing.append(subrange)
        return [*self._describe_ranges(differing), *self.documents(they_lack)]

    def _compare_listings(self, ranges: list[tuple[str, bytes]]) -> list[bytes]:
        """Compare the other side's listings with ours: send the nodes that it lacks, and request those that we lack."""
        large: list[str] = []
        difference = _Difference()
        for digits, listing in ranges:
            theirs = dict.fromkeys(_split(listing, _LISTING_ENTRY_BYTES, MAX_LISTED, name="list"))
            if self._replica.digest.size(digits) > MAX_LISTED:
                # A node that follows the protocol does not list a range that is large here.
                large.append(digits)
            else:
                difference.add_range(ours=self._replica.digest.listing(digits), theirs=theirs)
        return [
            *self._describe_ranges(large),
            *self.documents(difference.they_lack),
            *self._exchange_documents(difference.differing),
            *_pack_bundles(PayloadKind.GET_WITH_CERTIFICATES, ([each] for each in difference.we_lack), MAX_NODES),
        ]

    def _exchange_documents(self, nodes: list[NodeKey]) -> list[bytes]:
        """Send the records, leaves and evictions of nodes that both sides know, and request the other side's."""
        statements = ([statement.raw] for node in nodes for statement in self._replica.statements(node))
        with_annexes = [node for node in nodes if node in self._replica.annexes]
        without_annexes = [node for node in nodes if node not in self._replica.annexes]

        payloads = _pack_bundles(PayloadKind.DOCUMENTS, statements)
        for node in with_annexes:
            annex_ids = b"".join(self._annex_ids(node))
            payloads.append(pack(PayloadKind.GET_OTHER_DOCUMENTS, [node, annex_ids]))
        prefixes = ([node[:_PREFIX_BYTES]] for node in without_annexes)
        return payloads + _pack_bundles(PayloadKind.GET_DOCUMENTS, prefixes, MAX_NODES)

    def _requested_nodes(self, items: list[bytes]) -> list[NodeKey]:
        """The nodes whose keys begin with these items, each once."""
        nodes: list[NodeKey] = []
        for prefix in items[:MAX_NODES]:
            if _PREFIX_BYTES <= len(prefix) <= KEY_BYTES:
                nodes += self._replica.digest.listing(prefix.hex())
        return list(dict.fromkeys(nodes))


def unconditional_opening() -> bytes:
    """An opening to which even an equal replica responds."""
    return pack(PayloadKind.ROOT_DIGEST, [EMPTY])


def barrier(nonce: bytes) -> bytes:
    """A request that every replica answers with `barrier_echo`. It lists an annex of a node that does not exist."""
    return pack(PayloadKind.GET_OTHER_DOCUMENTS, [nonce, bytes(_ANNEX_ID_BYTES)])


def barrier_echo(nonce: bytes) -> bytes:
    return pack(PayloadKind.GET_OTHER_ANNEXES, [nonce, b""])


def _pack_bundles(
    kind: PayloadKind, bundles: Iterable[list[bytes]], max_items: int = MAX_ITEMS, max_bytes: int = MAX_PAYLOAD
) -> list[bytes]:
    """Pack documents into payloads of at most `max_bytes` and `max_items`. A bundle is never split: the receiver could
    not use the first half, and would have to request all its ancestors."""
    payloads: list[bytes] = []
    items: list[bytes] = []
    size = _KIND_BYTES
    for bundle in bundles:
        bundle_size = sum(len(item) + _LENGTH_PREFIX_BYTES for item in bundle)
        fits = size + bundle_size <= max_bytes and len(items) + len(bundle) <= max_items
        if items and not fits:
            payloads.append(pack(kind, items))
            items = []
            size = _KIND_BYTES
        items += bundle
        size += bundle_size

    if items:
        payloads.append(pack(kind, items))
    return payloads


def _read_ranges(items: list[bytes]) -> list[tuple[str, bytes]]:
    """The ranges in a message, each with its digests or its listing."""
    if len(items) % 2 or len(items) > 2 * MAX_RANGES:
        raise RemoteError("malformed", "the number of ranges is wrong")
    pairs = zip(items[::2], items[1::2], strict=True)
    return [(_read_range_prefix(digits), content) for digits, content in pairs]


def _split(packed: bytes, entry_bytes: int, max_entries: int, name: str) -> list[bytes]:
    if len(packed) % entry_bytes or len(packed) > max_entries * entry_bytes:
        raise RemoteError("malformed", f"the {name} has the wrong length")
    return [packed[at : at + entry_bytes] for at in range(0, len(packed), entry_bytes)]


def _read_annex_ids(items: list[bytes]) -> tuple[NodeKey, frozenset[bytes]]:
    node, ids = expect(items, KEY_BYTES, None)
    return NodeKey(node), frozenset(_split(ids, _ANNEX_ID_BYTES, MAX_ANNEXES, name="list of annexes"))


def _read_range_prefix(raw: bytes) -> str:
    """The prefix is never a whole key, because a range of sixteen keys is not split."""
    text = raw.decode("ascii", "replace")
    if len(text) >= MAX_DEPTH or text.strip("0123456789abcdef"):
        raise RemoteError("malformed", "the name of the range is not hexadecimal")
    return text
