"""Builds an `INTRODUCTION`, in which a node sends its digest, certificates and record to a member."""

from itertools import accumulate

from smeg.crdt.range_digest import DIGEST_BYTES
from smeg.documents.records import Record
from smeg.wire.payloads import MAX_PAYLOAD, PayloadKind, pack

_LENGTH_PREFIX_BYTES = 2


def introduction_payload(digest: bytes, certificates: list[bytes], own: Record) -> bytes:
    """Build an introduction. If the certificate chain is too long, its end is sent, and the receiver asks for more."""
    # The payload's kind and two length prefixes are not counted: `MAX_PAYLOAD` is 5 KiB below the transport's limit.
    room = MAX_PAYLOAD - len(own.raw) - DIGEST_BYTES
    tail_sizes = accumulate(_LENGTH_PREFIX_BYTES + len(raw) for raw in reversed(certificates))
    omitted = sum(size > room for size in tail_sizes)
    return pack(PayloadKind.INTRODUCTION, [digest, *certificates[omitted:], own.raw])
