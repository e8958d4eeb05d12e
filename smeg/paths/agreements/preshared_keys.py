"""Negotiates and rotates post-quantum preshared keys for the tunnels that carry traffic.

WireGuard mixes the key into its handshakes, every two minutes. Between two handshakes, both ends can change the key
without any effect on the session. But a handshake fails if their keys differ. So one end is the *coordinator*:

1. It offers a new key (`key_agreement.py`).
2. When both know the key, it waits for a handshake, and then tells the other end to switch to the key.
3. As soon as the other end has confirmed, it switches, too. Without a confirmation, it asks again.

If a handshake fails, or a member is back, the two ends compare key fingerprints, and drop a key that one has lost in a
restart. The messages are signed, so an attacker who can only drop packets cannot force this downgrade.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from itertools import islice

from smeg import messages as m
from smeg.core import Message
from smeg.documents.certificates import Role
from smeg.documents.keys import Entropy, NodeKey, Secret
from smeg.gossip_versions import Since
from smeg.paths.agreements.context import PathContext
from smeg.paths.agreements.key_agreement import Parties, accept, complete, fingerprint, offer
from smeg.paths.agreements.key_messages import KeyMessage, Step, pack, read
from smeg.paths.agreements.message_router import MessageRouter
from smeg.paths.agreements.ml_kem import MlKem
from smeg.paths.agreements.path_messages import Kind, PathMessage
from smeg.paths.agreements.preshared_pairs import KeyRequest, KeyState
from smeg.paths.agreements.tunnels_in_use import TunnelsInUse
from smeg.rate_limits import TokenBucket
from smeg.replacing import replace
from smeg.schedule import Schedule

RENEW_AFTER = 3600.0
"""Seconds for which a key is used. It is used for longer while no packets pass."""
SWITCH_WINDOW = 100.0
"""Keys may be changed for so many seconds after a handshake, because the next handshake is not near."""
OVERDUE_AFTER = 140.0
"""Seconds after a handshake from which the next one is overdue."""
ANSWER_TIMEOUT = 2.0
"""Seconds that the other end has to answer, through up to two relays."""
USED_FOR = 10.0
"""Seconds after the last packets for which a tunnel counts as in use."""
ASK_FOR_OFFER_AFTER = 30.0
"""Seconds for which the other end waits for the coordinator's offer before it asks for one."""
FORGET_AFTER = 600.0
"""Seconds after which a pair is forgotten if it has no tunnel, or neither packets nor a key."""
MAX_TUNNELS = 1000
"""The most tunnels that have a key."""
REQUEST_RATE = 2.0
"""Requests per second. It takes about 3 KB to agree on a key."""
REQUEST_BURST = 32
RATE_LIMIT_PAUSE = 1.0
"""Seconds that a request waits if the rate is exceeded."""
REASON_BY_REFUSAL = {
    None: None,
    m.NoKeyReason.OFF: m.NoKeyReason.OFF_THERE,
    m.NoKeyReason.UNSUPPORTED: m.NoKeyReason.UNSUPPORTED_THERE,
}


class KeyNegotiator:
    def __init__(
        self, context: PathContext, router: MessageRouter, entropy: Entropy, is_enabled: bool, ml_kem: MlKem | None
    ) -> None:
        self._context = context
        self._router = router
        self._entropy = entropy
        self._ml_kem = ml_kem if is_enabled else None
        """None if this node uses no preshared keys."""
        self._no_key_reason: m.NoKeyReason | None = None
        if self._ml_kem is None:
            self._no_key_reason = m.NoKeyReason.UNSUPPORTED if is_enabled else m.NoKeyReason.OFF
        self._pairs: dict[NodeKey, KeyState] = {}
        self._in_use = TunnelsInUse()
        self._polled_at = 0.0
        """When the state of WireGuard was last read."""
        self._rate_limit = TokenBucket(REQUEST_RATE, REQUEST_BURST)
        self._applied: m.PresharedApplied | None = None
        self._inherited: Mapping[bytes, Secret] = {}
        """The keys that the previous daemon has left on the interface. Kept until the members are known."""
        self._silent_since: dict[NodeKey, float] = {}
        """The members whose tunnels do not complete a handshake, directly or through a relay."""
        self._deferred: dict[NodeKey, tuple[PathMessage, NodeKey]] = {}
        """The last comparison that each member asked for before the interface was ready, and its last hop."""
        self._wanted = m.PresharedWanted(context.mesh, 0, {})

    def note_applied(self, message: m.PresharedApplied) -> None:
        if self._applied is None:
            self._inherited = message.keys
            self._wanted = m.PresharedWanted(message.mesh, message.wanted, message.keys)
        self._applied = message

    def _is_applied(self) -> bool:
        """Whether the interface has the keys that it should have."""
        return self._applied is not None and self._applied.wanted == self._wanted.version

    def stats_changed(self, now: float) -> None:
        """Note which tunnels carry traffic, after a poll of WireGuard."""
        self._polled_at = now
        in_use = self._in_use.update(self._context.stats, now)
        if self._try_initialise(now):
            for pair in self._pairs_of(in_use):
                pair.note_traffic(now)

    def _pairs_of(self, wireguard: Collection[bytes]) -> list[KeyState]:
        """The pairs for those of these WireGuard keys that belong to members. Missing ones are created."""
        pairs = {pair.wireguard: pair for pair in self._pairs.values()}
        for member in [self._context.members.with_wireguard(key) for key in sorted(wireguard) if key not in pairs]:
            if member is not None and (pair := self._ensure_pair(member.key)) is not None:
                pairs[pair.wireguard] = pair
        return [pairs[key] for key in wireguard if key in pairs]

    def _ensure_pair(self, key: NodeKey) -> KeyState | None:
        """The pair with a member, created if necessary. None if there are too many pairs."""
        wireguard = self._context.members[key].certified.wireguard
        pair = self._pairs.get(key)
        if pair is not None and pair.wireguard == wireguard:
            return pair
        if pair is None and len(self._pairs) >= MAX_TUNNELS:
            return None
        pair = self._pairs[key] = KeyState(wireguard)
        return pair

    def _try_initialise(self, now: float) -> bool:
        """Set up the pairs for this node's WireGuard key. False until the members and the interface are known."""
        own = self._context.members.get(self._context.own)
        if own is None or self._applied is None:
            return False
        if own.certified.wireguard == self._wanted.own:
            return True
        # With another WireGuard key all tunnels are new.
        self._pairs.clear()
        if self._inherited:
            for key, member in self._context.members.table.items():
                inherited = self._inherited.get(member.certified.wireguard)
                if inherited is not None and (pair := self._ensure_pair(key)) is not None:
                    pair.use_key(inherited, now)
                    # The age of this key is unknown.
                    pair.agreed_at = None
        self._inherited = {}
        self._wanted = replace(self._wanted, own=own.certified.wireguard)
        return True

    def act(self, schedule: Schedule) -> list[Message]:
        now = schedule.now
        if not self._try_initialise(now):
            return []
        context, deferred, self._deferred = self._context, self._deferred, {}
        out = [each for key in deferred if key in context.members for each in self.receive(*deferred[key], now)]
        relayed = {key: self._silent_since.get(key, now) for key in sorted(context.silent_through_relay)}
        self._silent_since = {key: silence.since for key, silence in context.silent.items()} | relayed
        for key in islice(self._silent_since, REQUEST_BURST):
            # The pair is needed even without a key here, because the other end may have one that this host has lost.
            if key in context.members:
                self._ensure_pair(key)
        for key, pair in list(self._pairs.items()):
            member = context.members.get(key)
            if member is None or member.certified.wireguard != pair.wireguard or self._is_expired(key, pair, now):
                del self._pairs[key]
        out += self._publish_wanted_keys()
        for key, pair in sorted(self._pairs.items()):
            if key in context.pruned or key in context.daemon_down:
                # A member that returns may have lost its key.
                pair.needs_sync = pair.key is not None
                pair.proposed = pair.key
                pair.reset_pause()
            else:
                out += [*self._confirm(key, pair), *self._advance(key, pair, now)]
                schedule.wake_at(self._deadline(pair))
        return [*out, *self._publish_wanted_keys(), *self._report()]

    def _is_expired(self, key: NodeKey, pair: KeyState, now: float) -> bool:
        assert self._applied is not None
        last = max(pair.last_used_at, pair.received_at, pair.compared_at)
        idle = pair.pending is None and key not in self._silent_since and now >= last + FORGET_AFTER
        return idle and (pair.key is None or (self._is_applied() and pair.wireguard not in self._applied.keys))

    def _advance(self, key: NodeKey, pair: KeyState, now: float) -> list[Message]:
        if pair.pending is not None and now >= pair.pending.until:
            pair.note_timeout(now)
        if pair.pending is not None or now < pair.paused_until:
            return []
        must_compare = self._needs_comparison(key, pair, now)
        is_coordinator = self._is_coordinator(key)
        if self._context.members[key].record.protocol < Since.PRESHARED_KEYS:
            pair.no_key_reason = m.NoKeyReason.OLDER
            pair.needs_sync = False
            if must_compare:
                # The member had a newer version when the two agreed. It has lost the key with its tunnel.
                pair.use_key(None, now)
            return []
        if pair.no_key_reason is m.NoKeyReason.OLDER:
            pair.no_key_reason = None
        if self._no_key_reason is not None and pair.key is not None:
            pair.propose(None)
        elif must_compare or (is_coordinator and pair.next_key is not None and self._has_fresh_session(pair, now)):
            pair.propose(pair.next_key or pair.key)
        return self._send_next_request(key, pair, is_coordinator, now)

    def _send_next_request(self, key: NodeKey, pair: KeyState, is_coordinator: bool, now: float) -> list[Message]:
        may_offer = now < pair.last_used_at + USED_FOR and now >= pair.next_offer_at and self._no_key_reason is None
        used_for = now - pair.first_used_at - self._context.margin.key_delay
        if not is_coordinator:
            awaits_offer = may_offer and pair.key is None and used_for >= ASK_FOR_OFFER_AFTER
            body = KeyMessage(Step.RESYNC, fingerprint(pair.key), refusal=self._no_key_reason)
            return self._ask(key, pair, body, now) if pair.needs_sync or awaits_offer else []
        if pair.needs_sync:
            # This end's interface has to have the key before the other end is told to rely on it.
            body = KeyMessage(Step.SWITCH, fingerprint(pair.proposed), refusal=self._no_key_reason)
            return self._ask(key, pair, body, now) if self._is_applied() else []
        is_offer_due = used_for >= 0 if pair.agreed_at is None else now >= pair.agreed_at + RENEW_AFTER
        if self._ml_kem is None or not may_offer or not is_offer_due or pair.next_key is not None:
            return []
        seed, public = offer(self._entropy, self._ml_kem)
        return self._ask(key, pair, KeyMessage(Step.OFFER, data=public), now, seed)

    def _deadline(self, pair: KeyState) -> float | None:
        """When an answer is due, or another request."""
        if pair.pending is not None:
            return pair.pending.until
        return pair.paused_until if pair.needs_sync and self._is_applied() else None

    def _is_coordinator(self, key: NodeKey) -> bool:
        """Whether this node coordinates the pair. A client is preferred, because it sends straight to its relay."""
        own, other = self._context.members[self._context.own], self._context.members[key]
        return own.role is Role.CLIENT if own.role is not other.role else own.key < key

    def _last_handshake(self, pair: KeyState) -> float | None:
        tunnel = self._context.stats.get(pair.wireguard)
        return self._polled_at - tunnel.age if tunnel is not None and tunnel.age is not None else None

    def _has_fresh_session(self, pair: KeyState, now: float) -> bool:
        handshake_at = self._last_handshake(pair)
        return handshake_at is not None and now < handshake_at + SWITCH_WINDOW

    def _needs_comparison(self, key: NodeKey, pair: KeyState, now: float) -> bool:
        """Whether a handshake is overdue, and the two have not compared their keys since."""
        if key in self._silent_since:
            return pair.compared_at < self._silent_since[key]
        handshake_at = self._last_handshake(pair)
        is_used = now < pair.last_used_at + USED_FOR
        return is_used and handshake_at is not None and pair.compared_at < handshake_at + OVERDUE_AFTER <= now

    def _ask(
        self, key: NodeKey, pair: KeyState, body: KeyMessage, now: float, seed: Secret | None = None
    ) -> list[Message]:
        if not self._rate_limit.take(now):
            pair.paused_until = now + RATE_LIMIT_PAUSE
            return []
        message = self._router.new_message(Kind.KEY, key, pack(body))
        timeout = ANSWER_TIMEOUT + 2 * self._context.margin.through_peers(key) + pair.pause
        pair.pending = KeyRequest(body.step, message.number, now + timeout, seed)
        are_both_peers = all(self._context.members.rings.is_peer(one) for one in (self._context.own, key))
        return [self._router.via(key, message)] if are_both_peers else self._router.via_relays(message)

    def _parties(self, initiator: NodeKey, responder: NodeKey) -> Parties:
        one, two = ((key, self._context.members[key].certified.wireguard) for key in (initiator, responder))
        return Parties(self._context.mesh, one, two)

    def receive(self, message: PathMessage, sender: NodeKey, now: float) -> list[Message]:
        """Handles a message from the other end. Raises `RemoteError`."""
        body = read(message.body)
        if not self._try_initialise(now):
            # After a reboot the others ask at once whether this node still has their keys.
            if body.step in (Step.RESYNC, Step.SWITCH) and len(self._deferred) < MAX_TUNNELS:
                self._deferred[message.author] = message, sender
            return []
        pair = self._ensure_pair(message.author)
        if pair is None:
            return []
        request = pair.pending if pair.pending is not None and pair.pending.number == body.reply_to else None
        if request is None and message.number <= pair.last_number:
            return []
        pair.last_number = max(pair.last_number, message.number)
        pair.received_at = now
        pair.no_key_reason = REASON_BY_REFUSAL[body.refusal]
        match body.step, self._is_coordinator(message.author):
            case Step.OFFER, False:
                return self._answer_offer(pair, message, body, sender)
            case Step.SWITCH, False:
                is_unknown = body.key not in (fingerprint(pair.key), fingerprint(pair.next_key))
                self._note_handshake_needed(pair, message.author, is_unknown)
                pair.use_key(pair.key_with_fingerprint(body.key) if self._no_key_reason is None else None, now)
                pair.note_keys_equal(now)
                pair.pending_reply = message.number, sender
                if pair.key is None:
                    # The other end has to offer another key.
                    pair.note_refusal(now)
            case Step.ACCEPT, True if request is not None and request.seed is not None:
                self._finish_offer(pair, message.author, body, request.seed, now)
            case Step.CONFIRM, True if request is not None and request.step is Step.SWITCH:
                differs = pair.keys_differ or body.key != fingerprint(pair.proposed)
                self._note_handshake_needed(pair, message.author, differs)
                pair.use_key(pair.key_with_fingerprint(body.key), now)
                pair.note_keys_equal(now)
            case Step.RESYNC, True:
                pair.keys_differ = body.key != fingerprint(pair.key)
                pair.use_key(pair.key_with_fingerprint(body.key), now)
                pair.propose(pair.key)
                pair.pending = None
                pair.note_traffic(now)
                pair.reset_pause()
        return []

    def _note_handshake_needed(self, pair: KeyState, key: NodeKey, differs: bool) -> None:
        """Both ends will have the same key. Start a handshake if different keys have prevented one."""
        pair.needs_handshake = key in self._silent_since or (differs and self._last_handshake(pair) is None)

    def _answer_offer(self, pair: KeyState, message: PathMessage, body: KeyMessage, sender: NodeKey) -> list[Message]:
        """Answer an offer, with a ciphertext or a refusal."""
        pair.pending = None
        ciphertext = b""
        if self._ml_kem is not None:
            ciphertext, pair.next_key = accept(body.data, self._parties(message.author, message.to), self._ml_kem)
        content = KeyMessage(Step.ACCEPT, fingerprint(pair.next_key), message.number, self._no_key_reason, ciphertext)
        return [self._router.via(sender, self._router.new_message(Kind.KEY, message.author, pack(content)))]

    def _finish_offer(self, pair: KeyState, author: NodeKey, body: KeyMessage, seed: Secret, now: float) -> None:
        """Handle the answer to an offer."""
        assert self._ml_kem is not None, "this node has made an offer"
        if body.refusal is not None:
            pair.note_refusal(now)
            return
        key = complete(seed, body.data, self._parties(self._context.own, author), self._ml_kem)
        if fingerprint(key) == body.key:
            pair.pending = None
            pair.next_key = key
        else:
            # One of the two does not know yet that the other has a new WireGuard key.
            pair.note_timeout(now)

    def _confirm(self, key: NodeKey, pair: KeyState) -> list[Message]:
        """Once the interface has the key, confirm it to the other end, and start a handshake if one is needed."""
        if not self._is_applied():
            return []
        out: list[Message] = []
        if pair.pending_reply is not None:
            number, sender = pair.pending_reply
            pair.pending_reply = None
            content = KeyMessage(Step.CONFIRM, fingerprint(pair.key), number, self._no_key_reason)
            out.append(self._router.via(sender, self._router.new_message(Kind.KEY, key, pack(content))))
        if pair.needs_handshake:
            pair.needs_handshake = False
            out.append(m.RestartTunnel(self._context.mesh, pair.wireguard))
        return out

    def _publish_wanted_keys(self) -> list[Message]:
        """Tell the interface which keys it should have, if they have changed."""
        keys = {pair.wireguard: pair.key for pair in self._pairs.values() if pair.key is not None}
        if keys == self._wanted.keys:
            return []
        self._wanted = replace(self._wanted, version=self._wanted.version + 1, keys=keys)
        return [self._wanted]

    def _report(self) -> list[Message]:
        tunnels = {
            key: pair.status(self._last_handshake(pair))
            for key, pair in self._pairs.items()
            if pair.key is not None or pair.no_key_reason is not None
        }
        return [m.PresharedKeys(self._context.mesh, tunnels, self._no_key_reason)]
