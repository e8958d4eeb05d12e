"""Forwards this host's queries in accepted external domains that the mesh zone cannot answer.

They go to the domain's own DNS server, or to the host's upstream servers. A `Scope` is a set of upstream servers for
some domains, as in systemd-resolved. A domain is "accepted" once the host's owner has let a mesh serve it.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterator
from functools import partial

import dns.message
import dns.rcode

from actors.dns.edges.dns_forwarder import DnsForwarder, OnAnswer, is_conclusive
from actors.dns.edges.dns_server import ReceivedQuery
from actors.dns.edges.upstream import Upstream, UpstreamReader, is_on_this_host, is_upstream_known
from actors.dns.forwarding import ToSplitDns, ToUpstream
from actors.dns.scopes import Scope, scopes_for
from smeg.dns.dns_messages import empty_response, labels_of, rcode_of
from smeg.dns.zone_meshes import dotted
from smeg.edges.dns.nameservers import Server
from smeg.errors import Problem
from smeg.problems.names import UPSTREAM_UNUSABLE
from smeg.util.schedule import Schedule

MAX_PENDING = 256
"""Forwarded queries in flight. Further ones get SERVFAIL."""
MAX_REPEATS = 8
"""Upstream queries in flight with the same question. This limit breaks forwarding loops."""
FAILURE_SHOWN_SECONDS = 300.0
UPSTREAM_CHECK_SECONDS = 5.0
_PREAMBLE = "a query in an accepted domain has failed, because the mesh lacks the name, and"


class _FanOut:
    """Picks the result of parallel queries: the first NOERROR, else the first conclusive answer, else the last one."""

    def __init__(self, count: int, done: OnAnswer) -> None:
        self._count = count
        self._done = done
        self._answers: list[bytes | None] = []
        self._is_done = False

    def collect(self, answer: bytes | None) -> None:
        self._answers.append(answer)
        is_noerror = answer is not None and rcode_of(answer) is dns.rcode.NOERROR
        if self._is_done:
            return
        if is_noerror:
            self._finish(answer)
        elif len(self._answers) == self._count:
            conclusive = filter(is_conclusive, self._answers)
            self._finish(next(conclusive, answer))

    def _finish(self, answer: bytes | None) -> None:
        self._is_done = True
        self._done(answer)


class ForwardedQueries:
    """Limits the queries in flight, and keeps the last upstream failure for `status`."""

    def __init__(self, configured: Collection[Server], own: Callable[[], Collection[Server]]) -> None:
        """`configured` is the key `dnsUpstream`. `own` returns this daemon's DNS addresses, which are never asked."""
        self.forwarder = DnsForwarder(resolvers=lambda: ())
        self.lacks_upstream = False
        """Whether the host needs the key `dnsUpstream`, as of the last `check_upstream`."""
        self._configured = configured
        self._upstream = UpstreamReader(configured, own)
        self._check_at = 0.0
        self._pending_count = 0
        self._pending_by_question: Counter[tuple[str, int]] = Counter()
        self._failure: Problem | None = None
        self._shown_until: float | None = None

    def forward(self, to: ToSplitDns | ToUpstream, received: ReceivedQuery, now: float) -> None:
        """Answer a query, now or later."""
        if self._pending_count >= MAX_PENDING or self._pending_by_question[_question(to.query)] >= MAX_REPEATS:
            received.reply(empty_response(to.query, dns.rcode.SERVFAIL).to_wire())
            return
        self._pending_count += 1
        if isinstance(to, ToSplitDns):
            self.forwarder.ask_split_dns(to, received.raw, received.tcp, partial(self._reply, received), now)
        else:
            self._pending_by_question[_question(to.query)] += 1
            self._upstream.when_known(partial(self._ask_upstream, to, received), now)

    def act(self, schedule: Schedule) -> None:
        self._upstream.act(schedule)
        self.forwarder.act(schedule)
        if schedule.is_due(self._shown_until):
            self._forget_failure()

    def check_upstream(self, schedule: Schedule) -> None:
        """Keep `lacks_upstream` up to date. This is needed only while the host accepts an external domain."""
        if not self._configured and schedule.is_due(self._check_at, slack=UPSTREAM_CHECK_SECONDS):
            self._check_at = schedule.now + UPSTREAM_CHECK_SECONDS
            self.lacks_upstream = not is_upstream_known()

    def reset(self) -> None:
        """Forget what was learned about the network, after suspend or roaming."""
        self._forget_failure()
        self._upstream.forget()
        self.forwarder.split_dns_health.reset()

    def problems(self) -> Iterator[Problem]:
        yield from self.forwarder.split_dns_health.problems()
        if self._failure is not None and not self.lacks_upstream:
            yield self._failure

    def close(self) -> None:
        self._upstream.close()
        self.forwarder.close()

    def _forget_failure(self) -> None:
        self._failure = None
        self._shown_until = None

    def _ask_upstream(self, to: ToUpstream, received: ReceivedQuery, upstream: Upstream, now: float) -> None:
        """Ask all scopes of the name in parallel, as systemd-resolved does."""
        name, record_type = _question(to.query)
        # The mesh depends on the host names of members' endpoints, so their scopes may guess servers, or skip TLS.
        scopes = scopes_for(name, upstream.for_endpoints if to.is_endpoint else upstream.scopes)
        asked = [scope for scope in scopes if not scope.demands_tls]

        def finish(answer: bytes | None) -> None:
            if not is_conclusive(answer):
                failure = self._no_answer_problem(asked) if asked else _no_server_problem(upstream, scopes)
                if failure is not None:
                    self._failure = failure
                    self._shown_until = now + FAILURE_SHOWN_SECONDS
            self._pending_by_question -= Counter([(name, record_type)])
            self._reply(received, to.rewrite_answer(answer))

        if not asked:
            finish(None)
            return
        fan_out = _FanOut(len(asked), finish)
        for scope in asked:
            self.forwarder.ask_via_interfaces(scope.servers, to.query, received.raw, received.tcp, fan_out.collect, now)

    def _no_answer_problem(self, asked: list[Scope]) -> Problem | None:
        """None if only the network's own servers were asked, because those fail whenever the host is offline."""
        servers = [each for scope in asked for each in scope.servers]
        if not self._configured:
            servers = [each for each in servers if is_on_this_host(each)]
        if not servers:
            return None
        shown = ", ".join(f"{host} (port {port})" for host, port in servers)
        return UPSTREAM_UNUSABLE.problem(f"{_PREAMBLE} no usable answer came from {shown}", "silent")

    def _reply(self, received: ReceivedQuery, answer: bytes) -> None:
        self._pending_count -= 1
        received.reply(answer)


def _no_server_problem(upstream: Upstream, scopes: list[Scope]) -> Problem:
    if scopes:
        reason = "systemd-resolved requires DNS over TLS, which smeg-node does not support"
    elif upstream.error is not None:
        reason = f"it is not known which servers systemd-resolved asks: {upstream.error}"
    else:
        reason = "no upstream DNS server of this host is known"
    return UPSTREAM_UNUSABLE.problem(f"{_PREAMBLE} {reason}")


def _question(query: dns.message.Message) -> tuple[str, int]:
    return dotted(labels_of(query.question[0].name)), query.question[0].rdtype
