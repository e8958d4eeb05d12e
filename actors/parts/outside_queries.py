"""Passes this host's queries in accepted domains on to other DNS servers. This is a part of the DNS actor.

`smeg/names/choice.py` decides which server is asked.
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
from smeg.names.dns_messages import empty_response
from smeg.names.forwarding import ToOffice, ToUpstream
from smeg.problems.names import UPSTREAM_UNUSABLE
from smeg.schedule import Schedule

MAX_PENDING = 256
"""Queries that wait for another server. Any more fail at once."""
NOTE_SECONDS = 300.0
"""How long `status` notes a query that could not be sent upstream."""


class OutsideQueries:
    def __init__(self) -> None:
        self.forwarder = DnsForwarder(upstream_servers)
        self._plain_dns = PlainDnsCheck()
        self._pending = 0
        self._failure = ""
        self._noted_until: float | None = None

    def pass_on(self, to: ToOffice | ToUpstream, received: ReceivedQuery, now: float) -> None:
        """Answer a query, now or later."""
        if self._pending >= MAX_PENDING:
            received.reply(empty_response(to.query, dns.rcode.SERVFAIL).to_wire())
            return
        self._pending += 1
        if isinstance(to, ToOffice):
            self.forwarder.ask_office(to, received.raw, received.tcp, partial(self._reply, received), now)
        else:
            self._plain_dns.when_known(partial(self._ask_upstream, to, received), now)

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

    def _ask_upstream(self, to: ToUpstream, received: ReceivedQuery, now: float) -> None:
        def done(answer: bytes | None) -> None:
            self._reply(received, to.corrected(answer))

        # Without the address of an endpoint, this node could lose the mesh for good.
        objection = "" if to.is_endpoint else self._plain_dns.objection
        if objection or not upstream_servers():
            self._failure = objection or "no upstream DNS server of this host is known"
            self._noted_until = now + NOTE_SECONDS
            done(None)
        else:
            self.forwarder.ask(to.query, received.raw, received.tcp, done, now)

    def _reply(self, received: ReceivedQuery, answer: bytes) -> None:
        self._pending -= 1
        received.reply(answer)
