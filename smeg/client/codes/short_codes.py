"""Creates, parses and expires short codes like `7-amber-fox@203.0.113.7`, and picks their addresses.

A code stands for a token, which is too long to type. The number says which code is meant and is no secret. The words
are the password: there are 65,536 combinations, and a code is invalid after three attempts, right or wrong. The address
is that of the machine that gives out the token. A machine behind a router has two, separated by a comma: the router's
address, and its own address for machines behind the same router.

An old code that is typed again must not use up the attempts of a new one. So a number is not used again soon. Numbers
follow the clock, because they are not saved anywhere.

A *long* code has six words, no number, and the gossip endpoint of a peer: see `published_codes.py`.
"""

import re
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from difflib import get_close_matches

from smeg.client.codes.code_words import FIRST, SECOND
from smeg.documents.endpoints import Endpoint, is_dialable, is_private, parse_endpoint
from smeg.documents.pasted_tokens import normalise_pasted
from smeg.errors import LocalError, RemoteError
from smeg.util.schedule import Schedule
from smeg.wire.ports import DEFAULT_GOSSIP_PORT, DEFAULT_WIREGUARD_PORT

DEFAULT_PORT = DEFAULT_WIREGUARD_PORT
"""The TCP port to connect to if a code names none."""
ATTEMPTS = 3
"""How many exchanges may be started for one code, whether they succeed or not."""
MAX_CODES = 64
MAX_NUMBER = 999
_LONG_CODE_LISTS = (FIRST, SECOND) * 3
_CODE = re.compile(r"((?P<number>[0-9]{1,3})[-\s]+)?(?P<words>[a-z]+([-\s]+[a-z]+)*)@(?P<addresses>\S+)")
_LOOKS_LIKE_CODE = re.compile(r"([0-9]{1,3}([-\s]+[a-z]+)+|[a-z]+([-\s]+[a-z]+){4,6})\s*(@.*)?", re.DOTALL)
_SURROUNDING = " \t\r\n\"'`<>(),;."
"""Characters that may surround a code in a message, or follow it at the end of a sentence."""
_HINT = "type it as `smeg-cli invite --code` printed it, such as 7-amber-fox@203.0.113.7"


@dataclass(frozen=True, slots=True)
class Code:
    number: int
    words: str = field(repr=False)
    """The words, with dashes between them."""
    endpoint: Endpoint
    lan: Endpoint | None = None

    @property
    def dial_endpoints(self) -> tuple[Endpoint, ...]:
        return (self.endpoint,) if self.lan is None else (self.endpoint, self.lan)

    def __str__(self) -> str:
        return f"{self.number}-{self.words}@{self._addresses(DEFAULT_PORT)}"

    def _addresses(self, default_port: int) -> str:
        return ",".join(each.host if each.port == default_port else str(each) for each in self.dial_endpoints)


class LongCode(Code):
    """Its `number` is 0."""

    def __str__(self) -> str:
        return f"{self.words}@{self._addresses(DEFAULT_GOSSIP_PORT)}"


def new_long_code(entropy: Callable[[int], bytes], endpoint: Endpoint, lan: Endpoint | None) -> LongCode:
    chosen = zip(_LONG_CODE_LISTS, entropy(len(_LONG_CODE_LISTS)), strict=True)
    return LongCode(0, "-".join(words[index] for words, index in chosen), endpoint, lan)


def is_code(text: str) -> bool:
    """Whether this text is meant as a code, not as the name of a file."""
    return _LOOKS_LIKE_CODE.fullmatch(_normalise(text)) is not None


def parse_code(text: str) -> Code:
    """The code in `text`. Raises `LocalError` (`code-unreadable`), also if a word is not in the lists."""
    without_gaps = re.sub(r"\s*([@,])\s*", r"\1", _normalise(text))
    found = _CODE.fullmatch(without_gaps)
    if found is None:
        reason = "is not a code" if "@" in text else "lacks the address of the machine that created the code"
        raise LocalError("code-unreadable", f"{text.strip()!r} {reason}", _HINT)

    typed = re.split(r"[-\s]+", found["words"])
    is_short = bool(found["number"])
    lists = (FIRST, SECOND) if is_short else _LONG_CODE_LISTS
    if len(typed) != len(lists):
        message = f"{text.strip()!r} is not a code, which has a number and two words, or six words"
        raise LocalError("code-unreadable", message, _HINT)
    for word, words in zip(typed, lists, strict=True):
        if word not in words:
            similar = get_close_matches(word, words, 1)
            suggestion = f" (did you mean {similar[0]}?)" if similar else ""
            raise LocalError("code-unreadable", f"{word!r} is not a word of a code{suggestion}", _HINT)

    default_port = DEFAULT_PORT if is_short else DEFAULT_GOSSIP_PORT
    endpoint, *lan = (_parse_address(each, default_port) for each in found["addresses"].split(","))
    if len(lan) > 1:
        raise LocalError("code-unreadable", f"{text.strip()!r} names more than two addresses", _HINT)
    if is_short:
        return Code(int(found["number"]), "-".join(typed), endpoint, *lan)
    return LongCode(0, "-".join(typed), endpoint, *lan)


def _normalise(text: str) -> str:
    return normalise_pasted(text).strip(_SURROUNDING).lower()


def _parse_address(text: str, default_port: int) -> Endpoint:
    is_bare_ipv6 = text.count(":") > 1 and not text.startswith("[")
    address = f"[{text}]" if is_bare_ipv6 else text
    has_port = re.search(r":[0-9]+\Z", address) is not None
    try:
        return parse_endpoint(address if has_port else f"{address}:{default_port}")
    except RemoteError:
        raise LocalError("code-unreadable", f"{text!r} is neither an address nor a host", _HINT) from None


@dataclass(slots=True)
class ActiveCode:
    words: str = field(repr=False)
    token: bytes = field(repr=False)
    expires_at: float
    attempts_left: int = ATTEMPTS


class ActiveCodes:
    """The valid codes of this machine, which are never written to disk. `wall` returns Unix time."""

    def __init__(self, entropy: Callable[[int], bytes], wall: Callable[[], float]) -> None:
        self._entropy = entropy
        self._wall = wall
        self._codes: dict[int, ActiveCode] = {}
        self._recent_numbers: deque[int] = deque(maxlen=MAX_NUMBER - MAX_CODES)

    def add(self, token: bytes, expires_at: float) -> tuple[int, str]:
        """Create a code for a token. Returns its number and its words. Raises `LocalError` (`too-many-codes`)."""
        if len(self._codes) >= MAX_CODES:
            message = f"there are already {MAX_CODES} valid codes"
            raise LocalError("too-many-codes", message, "wait until some have expired")

        taken = {*self._codes, *self._recent_numbers}
        start = int(self._wall())
        candidates = ((start + step) % MAX_NUMBER + 1 for step in range(MAX_NUMBER))
        number = next(candidate for candidate in candidates if candidate not in taken)
        self._recent_numbers.append(number)

        first, second = self._entropy(2)
        words = f"{FIRST[first]}-{SECOND[second]}"
        self._codes[number] = ActiveCode(words, token, expires_at)
        return number, words

    def attempt(self, number: int, now: float) -> ActiveCode | None:
        """Use up one attempt of this code, and return the code. None if it is not valid."""
        code = self._codes.get(number)
        if code is None or now >= code.expires_at:
            return None
        code.attempts_left -= 1
        if not code.attempts_left:
            del self._codes[number]
        return code

    def remove(self, number: int, code: ActiveCode) -> None:
        """Remove a code that has been used. By now its number may belong to another code, which stays."""
        if self._codes.get(number) is code:
            del self._codes[number]

    def remove_expired(self, schedule: Schedule) -> None:
        self._codes = {number: code for number, code in self._codes.items() if not schedule.is_due(code.expires_at)}


def lan_endpoint(endpoints: list[Endpoint], published: Endpoint) -> Endpoint | None:
    """If a machine publishes its router's address: its own address in the network behind that router."""
    if is_private(published.host):
        return None
    lan = [each for each in endpoints if is_dialable(each.host) and is_private(each.host)]
    is_ipv6 = ":" in published.host
    same_family = (each for each in lan if (":" in each.host) == is_ipv6)
    return next(same_family, None)


def easiest_endpoint(endpoints: list[Endpoint]) -> Endpoint | None:
    """The address of a machine that is easiest to type: a DNS name, else IPv4, else IPv6."""
    usable = [each for each in endpoints if is_dialable(each.host)]
    ipv4 = [each for each in usable if re.fullmatch(r"[0-9.]+", each.host)]
    names = [each for each in usable if each not in ipv4 and ":" not in each.host]
    return next(iter(names or ipv4 or usable), None)
