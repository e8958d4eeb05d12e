"""The repair conversation: two replicas compare digests, find the ranges that differ, and exchange only what differs.

- `ROOT` opens the conversation with the digest of the whole replica.
- `PARTS` has the digests of the parts of a large range that differs.
- `LISTING` has the nodes in a small range that differs, with their digests.
- `WANT` asks for the documents of some nodes, and `NEED` for these and their certificates.
- `HELD` and `LACK` say which annexes of a node the sender holds. A node may have many, of which only one differs.

`Repair` computes each answer from what is known now, and remembers nothing of a conversation. So a conversation that
breaks off costs nothing. `Repair` never takes a document in, and does not choose the member to ask.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator

from smeg.documents.annexes import MAX_ANNEXES
from smeg.documents.keys import KEY_BYTES, NodeKey
from smeg.documents.records import Record
from smeg.documents.removes import AdminDocument, Remove, SettingPart
from smeg.errors import RemoteError
from smeg.membership.chain import Chain
from smeg.membership.range_digest import DIGEST_BYTES, EMPTY, FAN_OUT, LEAF, MAX_DEPTH
from smeg.membership.replica import Replica
from smeg.wire import MAX_ITEMS, MAX_PAYLOAD, Word, expect, pack

MAX_NODES = 64
"""nodes that one message may ask for."""
MAX_RANGES = 16
"""ranges that one message may describe."""
MAX_LISTED = 4 * LEAF
"""The most nodes in a listing, and in the range with which it is compared."""
_KEY_PREFIX = 8
"""bytes at the beginning of a key that name its node."""
_ENTRY = _KEY_PREFIX + DIGEST_BYTES
"""bytes of a node in a listing."""
_NAME = 8
"""bytes of an annex's hash that name it. If a node makes two annexes with the same name, it harms itself alone."""
_LENGTH = 2
"""bytes that a payload needs for each item, beside the item itself."""


class Repair:
    """The messages of repairs for one replica. All answers are lists of payloads, to be sent in this order."""

    def __init__(self, replica: Replica, chain: Chain) -> None:
        self._replica = replica
        self._chain = chain

    def opening(self) -> bytes:
        return pack(Word.ROOT, [self._replica.digest.of()])

    def answer(self, word: Word, items: list[bytes]) -> list[bytes]:
        """The answer to a message of a repair. Raises `RemoteError`."""
        match word:
            case Word.ROOT:
                (digest,) = expect(items, DIGEST_BYTES)
                return [] if digest == self._replica.digest.of() else self._ranges([""])
            case Word.PARTS:
                return self._compare_parts(_read_ranges(items))
            case Word.LISTING:
                return self._compare_listings(_read_ranges(items))
            case Word.NEED:
                return self.documents(self._named(items))
            case Word.WANT:
                return self._statements(self._named(items))
            case Word.HELD:
                return self._compare_annexes(*_read_annex_names(items))
            case Word.LACK:
                node, names = _read_annex_names(items)
                return _payloads(Word.DOCUMENTS, self._annexes(node, names))
            case _:
                raise RemoteError("malformed", f"{word.name} is not a message of membership gossip")

    def need(self, nodes: Iterable[NodeKey]) -> bytes:
        """A request for all documents of some nodes, certificates included. Only the first `MAX_NODES` are asked
        for."""
        return pack(Word.NEED, list(nodes)[:MAX_NODES])

    def documents(self, nodes: Iterable[NodeKey]) -> list[bytes]:
        """All documents of some nodes: certificates, each followed by the records that rest on it, then removes, then
        annexes."""
        return _payloads(Word.DOCUMENTS, self._bundles(nodes))

    def everything(self) -> list[bytes]:
        """All documents of the mesh, for a node that knows nothing."""
        return _payloads(Word.STATE, self._bundles(self._replica))

    def _bundles(self, nodes: Iterable[NodeKey]) -> Iterator[list[bytes]]:
        """Documents that belong together, one group at a time. Unpacked, a large mesh takes several times as much
        memory."""
        statements = [statement for node in nodes for statement in self._replica.statements(node)]
        # The settings of the mesh come first: a joining node must know the rules before it has tunnels to others.
        settings = [statement for statement in statements if isinstance(statement, SettingPart)]
        for _, bundle in self._chain.bundles(dict.fromkeys(setting.by for setting in settings)):
            yield bundle
        yield from ([setting.raw] for setting in settings)
        roots = dict.fromkeys(
            s.credential if isinstance(s, Record) else s.by for s in statements if isinstance(s, Record | AdminDocument)
        )
        records: defaultdict[bytes, list[Record]] = defaultdict(list)
        for record in (s for s in statements if isinstance(s, Record)):
            records[record.credential].append(record)
        for credential, bundle in self._chain.bundles(roots):
            # Each record comes right after its certificates. If all certificates came first, a joining node would know
            # no members until it had verified thousands.
            yield [*bundle, *(record.raw for record in records.get(credential, ()))]
        yield from ([s.raw] for s in statements if isinstance(s, Remove) and not isinstance(s, SettingPart))
        # Annexes come last. Nobody becomes a member by them, and one author may have many.
        yield from (annex for s in statements if isinstance(s, Record) for annex in self._annexes(s.node))

    def _statements(self, nodes: Iterable[NodeKey]) -> list[bytes]:
        """All documents of some nodes without certificates. The other side has these, or else asks for them."""
        return _payloads(Word.DOCUMENTS, (bundle for node in nodes for bundle in self._documents_of(node)))

    def _documents_of(self, node: NodeKey, held: frozenset[bytes] = frozenset()) -> list[list[bytes]]:
        """All documents about a node and by it, except certificates and the annexes with these names."""
        return [*([statement.raw] for statement in self._replica.statements(node)), *self._annexes(node, held)]

    def _annexes(self, node: NodeKey, held: frozenset[bytes] = frozenset()) -> list[list[bytes]]:
        return [[annex.raw] for annex in self._replica.sorted_annexes(node) if annex.hash[:_NAME] not in held]

    def _names(self, node: NodeKey) -> list[bytes]:
        return [annex.hash[:_NAME] for annex in self._replica.sorted_annexes(node)]

    def _compare_annexes(self, node: NodeKey, held: frozenset[bytes]) -> list[bytes]:
        """The answer to a member that holds these annexes of a node: the documents that it lacks and, if it has annexes
        that are unknown here, a request for them."""
        names = self._names(node)
        lack = [] if held.issubset(names) else [pack(Word.LACK, [node, b"".join(names)])]
        return [*_payloads(Word.DOCUMENTS, self._documents_of(node, held)), *lack]

    def _ranges(self, ranges: Iterable[str]) -> list[bytes]:
        """The answer about ranges that differ: listings of the small ones, and the digests of the parts of the
        others."""
        digest = self._replica.digest
        parts: list[list[bytes]] = []
        listings: list[list[bytes]] = []
        for digits in ranges:
            if digest.size(digits) > LEAF and len(digits) < MAX_DEPTH:
                parts.append([digits.encode(), b"".join(digest.parts(digits))])
            else:
                entries = (key[:_KEY_PREFIX] + of for key, of in digest.listing(digits).items())
                listings.append([digits.encode(), b"".join(entries)])
        return [
            *_payloads(Word.PARTS, parts, 2 * MAX_RANGES),
            *_payloads(Word.LISTING, listings, 2 * MAX_RANGES),
        ]

    def _compare_parts(self, ranges: list[tuple[str, bytes]]) -> list[bytes]:
        differ: list[str] = []
        they_lack: list[NodeKey] = []
        for digits, theirs in ranges:
            if len(theirs) != FAN_OUT * DIGEST_BYTES:
                raise RemoteError("malformed", "the number of parts is wrong")
            for part, ours in enumerate(self._replica.digest.parts(digits)):
                child = f"{digits}{part:x}"
                digest = theirs[part * DIGEST_BYTES : (part + 1) * DIGEST_BYTES]
                if digest == EMPTY:
                    # The other side has nothing in this part, so it lacks everything that is here.
                    they_lack += self._replica.digest.listing(child)
                elif digest != ours:
                    differ.append(child)
        return [*self._ranges(differ), *self.documents(they_lack)]

    def _compare_listings(self, ranges: list[tuple[str, bytes]]) -> list[bytes]:
        large: list[str] = []
        they_lack: list[NodeKey] = []
        differ: list[NodeKey] = []
        we_lack: list[bytes] = []
        for digits, listing in ranges:
            theirs = dict.fromkeys(_read_listing(listing))
            if self._replica.digest.size(digits) > MAX_LISTED:
                # A node that follows the protocol does not list a range that is large here.
                large.append(digits)
                continue
            ours = {key: key[:_KEY_PREFIX] + digest for key, digest in self._replica.digest.listing(digits).items()}
            names = {entry[:_KEY_PREFIX] for entry in theirs}
            they_lack += [key for key in ours if key[:_KEY_PREFIX] not in names]
            changed = [key for key, entry in ours.items() if key[:_KEY_PREFIX] in names and entry not in theirs]
            differ += changed
            # Anybody can make keys with the same beginning. So an entry that is not here belongs to another node,
            # unless a node with this beginning is asked for anyway.
            here = {*ours.values(), *(key[:_KEY_PREFIX] for key in changed)}
            we_lack += [entry[:_KEY_PREFIX] for entry in theirs if not here & {entry, entry[:_KEY_PREFIX]}]
        out = [*self._ranges(large), *self.documents(they_lack)]
        out += _payloads(Word.DOCUMENTS, ([s.raw] for key in differ for s in self._replica.statements(key)))
        annexed = [key for key in differ if key in self._replica.annexes]
        out += [pack(Word.HELD, [key, b"".join(self._names(key))]) for key in annexed]
        plain = [key for key in differ if key not in self._replica.annexes]
        out += _payloads(Word.WANT, ([key[:_KEY_PREFIX]] for key in plain), MAX_NODES)
        return [*out, *_payloads(Word.NEED, ([name] for name in we_lack), MAX_NODES)]

    def _named(self, items: list[bytes]) -> list[NodeKey]:
        """The nodes whose keys begin with these items, each once."""
        prefixes = (item for item in items[:MAX_NODES] if _KEY_PREFIX <= len(item) <= KEY_BYTES)
        return list(dict.fromkeys(key for one in prefixes for key in self._replica.digest.listing(one.hex())))


def _payloads(word: Word, bundles: Iterable[list[bytes]], most: int = MAX_ITEMS) -> list[bytes]:
    """Pack documents into as many payloads as are needed. None is larger than `MAX_PAYLOAD` or has more than `most`
    items. A bundle is never divided: the receiver could not use the first half, and would have to ask for everything
    that it rests on."""
    payloads: list[bytes] = []
    waiting: list[bytes] = []
    size = 1
    for bundle in bundles:
        more = sum(len(item) + _LENGTH for item in bundle)
        if waiting and (size + more > MAX_PAYLOAD or len(waiting) + len(bundle) > most):
            payloads.append(pack(word, waiting))
            waiting, size = [], 1
        waiting += bundle
        size += more
    return [*payloads, pack(word, waiting)] if waiting else payloads


def _read_ranges(items: list[bytes]) -> list[tuple[str, bytes]]:
    """The ranges in a message, and what the message says about each."""
    if len(items) % 2 or len(items) > 2 * MAX_RANGES:
        raise RemoteError("malformed", "the number of ranges is wrong")
    return [(_digits(digits), of) for digits, of in zip(items[::2], items[1::2], strict=True)]


def _read_listing(listing: bytes) -> list[bytes]:
    """The entries of a listing."""
    if len(listing) % _ENTRY or len(listing) > MAX_LISTED * _ENTRY:
        raise RemoteError("malformed", "the list has the wrong length")
    return [listing[at : at + _ENTRY] for at in range(0, len(listing), _ENTRY)]


def _read_annex_names(items: list[bytes]) -> tuple[NodeKey, frozenset[bytes]]:
    """The node in a message, and the names of its annexes."""
    node, names = expect(items, KEY_BYTES, None)
    if len(names) % _NAME or len(names) > MAX_ANNEXES * _NAME:
        raise RemoteError("malformed", "the list of annexes has the wrong length")
    return NodeKey(node), frozenset(names[at : at + _NAME] for at in range(0, len(names), _NAME))


def _digits(raw: bytes) -> str:
    """The digits that name a range, as they came from the wire."""
    text = raw.decode("ascii", "replace")
    if len(text) >= MAX_DEPTH or text.strip("0123456789abcdef"):
        raise RemoteError("malformed", "the name of the range is not hexadecimal")
    return text
