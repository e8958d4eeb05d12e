"""Breaks the tie when two members publish the same IPv4 host number, or the same mapped subnet (`range`).

During such a conflict, each member publishes in an annex for how many seconds it has held its *claim*. These are
durations, so no two clocks are compared. The longer duration wins, then the lower key. Release 1.2 compares only keys.
While any member runs it, all members do the same, and the durations only tell the two claimants which of them must
yield (`smeg/routing/claims.py`).

A member also records in this annex when it took a number that its user chose, and reads that back after a restart.
"""

from __future__ import annotations

from collections.abc import Mapping
from ipaddress import IPv4Network

import orjson

from smeg.documents.annex_readers import reads_json
from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.gossip_versions import Since

LABEL = "held-for"
"""The label of the annex."""
MAX_SECONDS = 2**40


def number_claim(number: int) -> str:
    return f"number {number}"


def range_claim(mapped_subnet: int | IPv4Network) -> str:
    return f"range {mapped_subnet}"


def start_time_key(claim: str) -> str:
    """The annex key for the time at which a claim began, in seconds since 1970."""
    return f"{claim} since"


def body(seconds: Mapping[str, int]) -> bytes:
    """The body of the annex, from the seconds of each contested claim."""
    return orjson.dumps(seconds, option=orjson.OPT_SORT_KEYS) if seconds else b""


def held_for(annexes: Mapping[str, Annex], claim: str) -> int:
    """The seconds that the annexes of a member state for a claim; 0 if they state none."""
    return _read(annexes[LABEL].body).get(claim, 0) if LABEL in annexes else 0


@reads_json(LABEL, dict[str, int], otherwise={})
def _read(claims: dict[str, int]) -> Mapping[str, int]:
    return {claim: seconds for claim, seconds in claims.items() if 0 < seconds <= MAX_SECONDS}


def ignores_seniority(member: Member) -> bool:
    """Whether a member supports IPv4, but breaks ties by key alone."""
    return Since.IPV4 <= member.record.protocol < Since.SENIORITY


def is_supported(members: Mapping[NodeKey, Member]) -> bool:
    """Whether all members that have IPv4 read the durations. Scans all members."""
    return not any(map(ignores_seniority, members.values()))
