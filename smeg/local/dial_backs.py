"""Dials members that want to know whether they can be dialled (`reachability`).

A member is dialled only at ports that it publishes, and only at the address from which it has connected itself or, with
IPv6, on the same link (`edges/gossip/proven_endpoints.py`). The rate is limited. So no member can have others send
packets to a stranger.
"""

from __future__ import annotations

from ipaddress import ip_address

from smeg import messages as m
from smeg.allowance import Allowance, Allowances
from smeg.core import Message
from smeg.documents.certificates import Role
from smeg.documents.keys import KEY_BYTES, Secret
from smeg.model.members import Members
from smeg.wire import Word, expect, pack, unpack

RATE, AT_ONCE, ASKERS = 0.5, 4.0, 256
"""Tests per second for one member, how many it may have at once, and how many members' allowances are remembered."""
TOTAL_RATE, TOTAL_AT_ONCE = 5.0, 20.0
"""Tests per second for all members together, and how many at once."""
RESULT_BYTES = 3
"""The bytes of a result: whether TCP and UDP got through, and whether the test came from another network.

If the member was reached at an address that it does not publish, the 4 or
16 octets of the address follow. Nodes of release 2 ignore such an answer, and have no use for it."""
PINGS_SINCE = 6
"""The version of gossip from which on members expect the result of a ping, too."""


class DialBacks:
    """Carries out the tests for the members of one mesh."""

    def __init__(self, mesh: str) -> None:
        self._mesh = mesh
        self._members = Members()
        self._allowances = Allowances(RATE, AT_ONCE, Allowance(TOTAL_RATE, TOTAL_AT_ONCE), ASKERS)

    def update(self, message: m.MembersChanged) -> None:
        self._members = message.members

    def start_test(self, message: m.Received, now: float) -> list[Message]:
        """Start the test that a member has asked for. Raises `RemoteError`."""
        _, items = unpack(message.payload)
        number, secret = expect(items, 8, KEY_BYTES)
        member = self._members.get(message.sender) if message.sender is not None else None
        if member is None:
            return []
        pinged = str(member.address) if member.record.protocol >= PINGS_SINCE else ""
        can_be_dialled = member.certified.role is Role.PEER and member.record.wireguard
        if not (can_be_dialled or pinged) or not self._allowances.take(member.key, now):
            return []
        round_number = int.from_bytes(number, "big")
        return [m.DialBack(self._mesh, member, round_number, message.address, Secret(secret), message.line, pinged)]

    def report_result(self, message: m.DialledBack) -> list[Message]:
        """Send the result of a test to the member."""
        found = message.found
        octets = bytes((found.tcp, found.udp, found.outside)) if found is not None else b""
        if found is not None and found.unpublished:
            octets += ip_address(found.unpublished).packed
        items = [message.number.to_bytes(8, "big"), octets]
        member = self._members.get(message.member)
        if member is not None and member.record.protocol >= PINGS_SINCE:
            items.append(bytes((message.ponged,)))
        payload = pack(Word.TRIED, items)
        return [m.SendMember(self._mesh, m.Channel.DIAL_BACK, message.member, payload)]
