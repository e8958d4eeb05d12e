"""Schedules a joining node's requests to the bootstrap peers (contacts) of its token: whom to ask, when to retransmit,
and when to give up. A contact is identified by the public key of its gossip socket (ZeroMQ CURVE). A token may also
have bootstrap addresses without a key (`via`), at which further contacts are discovered."""

from collections.abc import Mapping
from math import inf

from smeg import messages as m
from smeg.documents.endpoints import Endpoint, is_private
from smeg.documents.tokens import Contact, Token
from smeg.errors import Problem
from smeg.util.backoff import Backoff
from smeg.util.schedule import Schedule
from smeg.wire.ports import DEFAULT_WIREGUARD_PORT, in_words, peer_ports

CONTACT_TIMEOUT = 4.0
"""Seconds that one contact has to respond, or more on a slow link."""
ROUND_TRIPS = 6
"""Round trips from connecting to the response: four for the handshake, one for the hello, one for the request."""
RETRANSMIT_AFTER = 1.0
"""Seconds until the first retransmission of the request. The interval doubles."""
JOIN_GIVE_UP_AFTER = 20.0
"""Seconds after which the join fails, unless a slow link or a newly discovered contact extends it."""
MAX_JOIN_SECONDS = 50.0
"""The limit in seconds to which a slow link can extend the join."""
UNANSWERED = "connected, but the request to join got no answer"


def _retransmission_backoff(first: float) -> Backoff:
    """On a slow link, even the first interval may exceed `CONTACT_TIMEOUT`."""
    return Backoff(first=first, longest=max(first, CONTACT_TIMEOUT), reset_after=inf)


class ContactAttempts:
    """Asks one contact at a time, round-robin. It is `exhausted` when the time is up, or all endpoints have failed."""

    def __init__(self, token: Token, now: float) -> None:
        self._token = token
        self._contacts = list(token.contacts)
        self._discovered: set[bytes] = set()
        """The CURVE keys of the contacts that were found at the token's bootstrap addresses."""
        self._index = 0
        self._send_at = now
        self._retransmissions = _retransmission_backoff(RETRANSMIT_AFTER)
        self._next_contact_at = now + CONTACT_TIMEOUT
        self._give_up_at = now + JOIN_GIVE_UP_AFTER
        self._give_up_limit = now + MAX_JOIN_SECONDS
        self._failures: dict[Endpoint, str] = {}
        self._timed_out_once: set[Endpoint] = set()
        """Endpoints that timed out once. They are retried with a longer timeout."""
        self._handshake_timed_out = False
        """Whether an endpoint accepted TCP, but the gossip handshake timed out."""
        self.connected: set[bytes] = set()
        """The CURVE keys of the contacts that were asked over a working connection."""
        self._skipped: set[bytes] = set()
        """The CURVE keys of the contacts for which `skip_contact` has given a reason."""
        self.exhausted = not token.contacts and not token.via

    @property
    def contact(self) -> Contact:
        return self._contacts[self._index]

    def is_asking(self, curve: bytes) -> bool:
        return not self.exhausted and bool(self._contacts) and curve == self.contact.curve

    def add_discovered(self, contact: Contact, now: float) -> None:
        """Add a peer from a bootstrap address. It is asked at once, or next if another such peer is being asked."""
        has_to_wait = any(map(self.is_asking, self._discovered))
        self._discovered.add(contact.curve)
        if has_to_wait:
            self._contacts.insert(self._index + 1, contact)
            return
        self._contacts.insert(self._index, contact)
        self._send_at = now
        self._next_contact_at = now + CONTACT_TIMEOUT
        self._postpone_giving_up()

    def _postpone_giving_up(self) -> None:
        """Give the current contact its whole timeout, as far as `MAX_JOIN_SECONDS` allows."""
        wanted = max(self._give_up_at, self._next_contact_at)
        self._give_up_at = min(self._give_up_limit, wanted)

    def poll_send(self, schedule: Schedule) -> bool:
        """Advance the timers. Returns whether to send the request to `contact` now."""
        now = schedule.now
        self.exhausted = self.exhausted or schedule.is_due(self._give_up_at)
        if self.exhausted or not self._contacts:
            return False
        if schedule.is_due(self._next_contact_at):
            self._time_out_contact(now)
        if not schedule.is_due(self._send_at):
            return False
        self._send_at = now + self._retransmissions.failed(now)
        return True

    def _time_out_contact(self, now: float) -> None:
        for endpoint in self.contact.dial_endpoints:
            self._failures.setdefault(endpoint, "no answer")
        timed_out = self.contact.curve
        self._advance_contact(now)
        if self.contact.curve == timed_out:  # There is no other contact to ask.
            self._next_contact_at = min(self._next_contact_at, self._give_up_at)

    def ask_again(self, now: float) -> None:
        self._send_at = now

    def skip_contact(self, reason: str, now: float) -> None:
        self._failures.update(dict.fromkeys(self.contact.dial_endpoints, reason))
        self._skipped.add(self.contact.curve)
        self._advance_contact(now)

    def _advance_contact(self, now: float) -> None:
        self._index = (self._index + 1) % len(self._contacts)
        self._next_contact_at = now + CONTACT_TIMEOUT
        has_failed_before = any(endpoint in self._failures for endpoint in self.contact.dial_endpoints)
        self._send_at = now + RETRANSMIT_AFTER if has_failed_before else now

    def link_accepted(self, message: m.LinkAccepted, now: float) -> None:
        """Adapt the timeouts to the round-trip time of the connection."""
        self._retransmissions = _retransmission_backoff(max(RETRANSMIT_AFTER, message.rtt.time_for(2)))
        self._next_contact_at = max(self._next_contact_at, now + message.rtt.time_for(ROUND_TRIPS))
        self._postpone_giving_up()

    def link_failed(self, message: m.LinkFailed, now: float) -> None:
        """Note a failure, which is `silent` if it timed out. Once all endpoints have failed, ask the next contact."""
        self.connected.discard(message.curve)
        self._handshake_timed_out |= message.handshake_timed_out
        if message.silent and message.endpoint not in self._failures:
            self._timed_out_once.add(message.endpoint)
        else:
            self._timed_out_once.discard(message.endpoint)
        self._failures[message.endpoint] = message.reason

        given_up = self._failures.keys() - self._timed_out_once
        endpoints = (endpoint for contact in self._contacts for endpoint in contact.dial_endpoints)
        if not self._token.via and all(endpoint in given_up for endpoint in endpoints):
            self.exhausted = True
        elif all(endpoint in self._failures for endpoint in self.contact.dial_endpoints):
            self._advance_contact(now)

    def why_exhausted(self, bootstrap_failures: Mapping[Endpoint, str]) -> Problem:
        """The error for the user. `bootstrap_failures` has the reason for each failed bootstrap address."""
        unanswered = [contact for contact in self._contacts if contact.curve in self.connected - self._skipped]
        # Which of a contact's endpoints has the connection is not known here.
        reasons = {" or ".join(map(str, contact.dial_endpoints)): UNANSWERED for contact in unanswered}
        unanswered_endpoints = {endpoint for contact in unanswered for endpoint in contact.dial_endpoints}
        failures = {**self._failures, **bootstrap_failures}
        reasons |= {str(at): reason for at, reason in failures.items() if at not in unanswered_endpoints}

        tried = ", ".join(f"{endpoints} ({reason})" for endpoints, reason in reasons.items())
        message = f"no member of {self._token.name} answered: {tried or 'the token has no address'}"
        return Problem("no-answer", message, self._hint(was_connected=bool(unanswered)))

    def _hint(self, was_connected: bool) -> str:
        retry = "try again in a minute, and see what `smeg-cli status` says"
        if was_connected:
            return f"that machine may be busy, or no longer in the mesh: {retry} there"
        if self._handshake_timed_out:
            return f"it may be busy: {retry} on that machine"
        hint = f"check that smeg-node is running there and that its gossip port is open{self._ports_to_open()}"
        if self._failures and all(is_private(endpoint.host) for endpoint in self._failures):
            return f"{hint}. From another network, join by the code that `smeg-cli up` prints there"
        return hint

    def _ports_to_open(self) -> str:
        """A clause with the ports that the first contact must allow. Its WireGuard port is known only if the user has
        typed an invitation code in place of a token: that code names the endpoint `found`."""
        if not self._contacts:
            return ""
        contact = self._contacts[0]
        if not contact.endpoints:
            return ""
        wireguard_port = contact.found.port if contact.found else DEFAULT_WIREGUARD_PORT
        ports = in_words(peer_ports(contact.endpoints[0].port, [wireguard_port]))
        caveat = "" if contact.found else ", unless its WireGuard uses another port"
        return f": its firewall and its router have to allow {ports}{caveat}"
