"""Passes this host's queries in accepted domains on to other DNS servers. This is a part of the DNS actor.

`smeg/names/query_routing.py` decides which kind of server is asked, and `smeg/names/scopes.py` which upstream servers.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator
from functools import partial

import dns.message
import dns.rcode

from smeg.edges.dns.dns_forwarder import DnsForwarder, is_resolved
from smeg.edges.dns.nameservers import Server
from smeg.edges.dns.upstream import Upstream, UpstreamReader, is_on_this_host, is_upstream_known
from smeg.edges.serving.dns_server import ReceivedQuery
from smeg.errors import Problem
from smeg.names.dns_messages import empty_response, labels_of, rcode_of
from smeg.names.forwarding import ToSplitDns, ToUpstream
from smeg.names.scopes import Scope, scopes_for
from smeg.names.zone_meshes import dotted
from smeg.problems.names import UPSTREAM_UNUSABLE
from smeg.schedule import Schedule

MAX_PENDING = 256
"""Queries that wait for another server. Any more fail at once."""
MAX_REPEATS = 8
"""Queries with the same question that wait for upstream servers. This ends a loop through a server that sends each
query back."""
NOTE_SECONDS = 300.0
"""How long `status` notes a query that could not be sent upstream."""
CHECK_EVERY = 5.0
"""Seconds between two checks whether the upstream servers can be found."""
_FAILED = "a query in an accepted domain has failed, because the mesh lacks the name, and"


class ExternalQueries:
    """`configured` is the key `dnsUpstream`. `own` returns the addresses at which this daemon answers."""

    def __init__(self, configured: Collection[Server], own: Callable[[], Collection[Server]]) -> None:
        self.forwarder = DnsForwarder(tuple)
        self.lacks_upstream = False
        """Whether the host needs the key `dnsUpstream`, as of the last `check_upstream`."""
        self._configured = configured
        self._upstream = UpstreamReader(configured, own)
        self._check_at = 0.0
        self._pending = 0
        self._repeats: Counter[tuple[str, int]] = Counter()
        """By name and type."""
        self._failure: Problem | None = None
        self._noted_until: float | None = None

    def forward(self, to: ToSplitDns | ToUpstream, received: ReceivedQuery, now: float) -> None:
        """Answer a query, now or later."""
        if self._pending >= MAX_PENDING or self._repeats[_question(to.query)] >= MAX_REPEATS:
            received.reply(empty_response(to.query, dns.rcode.SERVFAIL).to_wire())
            return
        self._pending += 1
        if isinstance(to, ToSplitDns):
            self.forwarder.ask_split_dns(to, received.raw, received.tcp, partial(self._reply, received), now)
        else:
            self._repeats[_question(to.query)] += 1
            self._upstream.when_known(partial(self._ask_upstream, to, received), now)

    def act(self, schedule: Schedule) -> None:
        self._upstream.act(schedule)
        self.forwarder.act(schedule)
        if schedule.is_due(self._noted_until):
            self._failure = self._noted_until = None

    def check_upstream(self, schedule: Schedule) -> None:
        """Keep `lacks_upstream` up to date. This is needed only while a domain is accepted."""
        if not self._configured and schedule.is_due(self._check_at, slack=CHECK_EVERY):
            self._check_at = schedule.now + CHECK_EVERY
            self.lacks_upstream = not is_upstream_known()

    def reset(self) -> None:
        self._failure = self._noted_until = None
        self._upstream.forget()
        self.forwarder.split_dns_health.forget()

    def problems(self) -> Iterator[Problem]:
        yield from self.forwarder.split_dns_health.problems()
        if self._failure is not None and not self.lacks_upstream:
            yield self._failure

    def close(self) -> None:
        self._upstream.close()
        self.forwarder.close()

    def _ask_upstream(self, to: ToUpstream, received: ReceivedQuery, upstream: Upstream, now: float) -> None:
        """Ask all scopes of the name. As with systemd-resolved, the first answer that has the name counts."""
        question = _question(to.query)
        scopes = scopes_for(question[0], upstream.for_endpoints if to.is_endpoint else upstream.scopes)
        asked = [scope for scope in scopes if not scope.demands_tls]
        answers: list[bytes | None] = []

        def finish(answer: bytes | None) -> None:
            self._repeats -= Counter([question])
            self._reply(received, to.corrected(answer))

        def take(answer: bytes | None) -> None:
            if any(map(_has_name, answers)):
                return
            answers.append(answer)
            if _has_name(answer):
                finish(answer)
            elif len(answers) == len(asked):
                denial = next(filter(is_resolved, answers), None)
                if denial is None:
                    self._note(self._silence(asked), now)
                finish(denial or answer)

        if not asked:
            self._note(_obstacle(upstream, scopes), now)
            finish(None)
        for scope in asked:
            self.forwarder.ask_by_links(scope.servers, to.query, received.raw, received.tcp, take, now)

    def _silence(self, asked: list[Scope]) -> Problem | None:
        """None for the network's own servers, which fail whenever the host is offline."""
        servers = [each for scope in asked for each in scope.servers if self._configured or is_on_this_host(each)]
        shown = ", ".join(f"{host} (port {port})" for host, port in servers)
        return UPSTREAM_UNUSABLE.problem(f"{_FAILED} no usable answer came from {shown}", "silent") if servers else None

    def _note(self, failure: Problem | None, now: float) -> None:
        if failure is not None:
            self._failure, self._noted_until = failure, now + NOTE_SECONDS

    def _reply(self, received: ReceivedQuery, answer: bytes) -> None:
        self._pending -= 1
        received.reply(answer)


def _obstacle(upstream: Upstream, scopes: list[Scope]) -> Problem:
    if scopes:
        reason = "systemd-resolved requires DNS over TLS, which smeg-node does not support"
    elif upstream.error is not None:
        reason = f"it is not known which servers systemd-resolved asks: {upstream.error}"
    else:
        reason = "no upstream DNS server of this host is known"
    return UPSTREAM_UNUSABLE.problem(f"{_FAILED} {reason}")


def _question(query: dns.message.Message) -> tuple[str, int]:
    return dotted(labels_of(query.question[0].name)), query.question[0].rdtype


def _has_name(answer: bytes | None) -> bool:
    return answer is not None and rcode_of(answer) is dns.rcode.NOERROR
