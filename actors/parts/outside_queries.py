"""Passes this host's queries in accepted domains on to other DNS servers. This is a part of the DNS actor.

`smeg/names/forwarding.py` decides which server is asked.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

import dns.message
import dns.rcode

from smeg.edges.dns.dns_forwarder import DnsForwarder
from smeg.edges.dns.upstream import PlainDnsCheck, upstream_servers
from smeg.edges.serving.dns_server import ReceivedQuery
from smeg.errors import Problem
from smeg.names.dns_messages import asked_name, empty_response, ordinary_query
from smeg.names.forwarding import ToOffice, ToUpstream, destination
from smeg.names.zone import Zone
from smeg.problems.names import UPSTREAM_UNUSABLE
from smeg.schedule import Schedule

MAX_PENDING = 256
"""Queries that wait for another server. Any more fail at once."""
NOTE_SECONDS = 300.0
"""How long `status` notes a query that could not be sent upstream."""


class OutsideQueries:
    def __init__(self, zone: Zone) -> None:
        self._zone = zone
        self.forwarder = DnsForwarder(upstream_servers)
        self._plain_dns = PlainDnsCheck()
        self.asked = 0
        self._pending = 0
        self._failure = ""
        self._noted_until: float | None = None

    def take(self, received: ReceivedQuery, is_from_this_host: bool, now: float) -> bool:
        """Answer a query, now or later. Returns False if the zone has to answer it instead."""
        is_accepted = self._zone.outside.accepted and self._zone.accepting_mesh(asked_name(received.raw)) is not None
        if not is_accepted or (query := ordinary_query(received.raw)) is None:
            return False
        # The owner of this host has accepted the domains only for this host.
        to = destination(self._zone, query) if is_from_this_host else _error(query, dns.rcode.REFUSED)
        if to is None:
            return False
        self.asked += 1
        if isinstance(to, bytes):
            received.reply(to)
        elif self._pending >= MAX_PENDING:
            received.reply(_error(query))
        else:
            self._pending += 1
            if isinstance(to, ToOffice):
                done = partial(self._reply, received, query)
                self.forwarder.ask_office(to, query, received.raw, received.tcp, done, now)
            else:
                self._plain_dns.when_known(partial(self._ask_upstream, to, received, query), now)
        return True

    def act(self, schedule: Schedule) -> None:
        self._plain_dns.act(schedule)
        self.forwarder.act(schedule)
        if schedule.is_due(self._noted_until):
            self._noted_until = None

    def forget_failure(self) -> None:
        self._noted_until = None

    def problems(self) -> Iterator[Problem]:
        if self._noted_until is not None:
            message = f"a query in an accepted domain has failed, because the mesh lacks the name, and {self._failure}"
            yield UPSTREAM_UNUSABLE.problem(message)

    def close(self) -> None:
        self._plain_dns.close()
        self.forwarder.close()

    def _ask_upstream(self, to: ToUpstream, received: ReceivedQuery, query: dns.message.Message, now: float) -> None:
        def done(answer: bytes | None) -> None:
            self._reply(received, query, to.corrected(query, answer))

        # Without the address of an endpoint, this node could lose the mesh for good.
        objection = "" if to.is_endpoint else self._plain_dns.objection
        if objection or not upstream_servers():
            self._failure = objection or "no upstream DNS server of this host is known"
            self._noted_until = now + NOTE_SECONDS
            done(None)
        else:
            self.forwarder.ask(query, received.raw, received.tcp, done, now)

    def _reply(self, received: ReceivedQuery, query: dns.message.Message, answer: bytes | None) -> None:
        self._pending -= 1
        received.reply(_error(query) if answer is None else received.raw[:2] + answer[2:])


def _error(query: dns.message.Message, rcode: dns.rcode.Rcode = dns.rcode.SERVFAIL) -> bytes:
    return empty_response(query, rcode).to_wire()
