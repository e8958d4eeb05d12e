"""Describes a webhook's URL, and the result of an attempt to use it.

The URL's login, path and query are a password, so no text or error of this module contains them.
"""

from dataclasses import dataclass, field
from string import punctuation
from typing import Literal
from urllib.parse import quote, unquote_to_bytes, urlsplit

from msgspec import Struct

from smeg.documents.endpoints import Endpoint, parse_endpoint
from smeg.errors import RemoteError

BodyFormat = Literal["text", "json"]
MAX_URL_LENGTH = 2000
_DEFAULT_PORTS = {"http": 80, "https": 443}


@dataclass(frozen=True, slots=True)
class WebhookUrl:
    """Made by `webhook_url`. `str` gives only the host."""

    endpoint: Endpoint
    uses_tls: bool
    secret: str = field(repr=False)
    """The whole URL, for the state file."""

    @property
    def host(self) -> str:
        """The part that may be shown, with the port unless that is the default."""
        default_port = _DEFAULT_PORTS["https" if self.uses_tls else "http"]
        return str(self.endpoint).removesuffix(f":{default_port}")

    @property
    def target(self) -> str:
        """The path and the query, in ASCII. They are secret."""
        parts = urlsplit(self.secret)
        query = f"?{parts.query}" if parts.query else ""
        return quote((parts.path or "/") + query, safe=punctuation)

    @property
    def login(self) -> bytes:
        """`USER:PASSWORD`, or empty. ntfy takes a token as the password of an empty user."""
        parts = urlsplit(self.secret)
        if not parts.username and not parts.password:
            return b""
        return unquote_to_bytes(f"{parts.username}:{parts.password or ''}")

    def __str__(self) -> str:
        return self.host


def webhook_url(value: str) -> WebhookUrl:
    """Raises `ValueError`, whose text continues a sentence such as "the URL ..."."""
    text = value.strip()
    if len(text) > MAX_URL_LENGTH:
        raise ValueError(f"is longer than {MAX_URL_LENGTH} characters")
    if " " in text or not text.isprintable():
        raise ValueError("contains a space or a control character")
    if "#" in text:
        raise ValueError("contains a # (write it as %23)")
    scheme = text.partition("://")[0].lower()
    if scheme not in _DEFAULT_PORTS:
        raise ValueError("does not begin with https:// or http://")
    try:
        endpoint = _endpoint(text, _DEFAULT_PORTS[scheme])
    except ValueError, RemoteError:
        # These errors quote what they took for the host or the port, which may be a part of the password.
        raise ValueError("has no valid host and port (write / and ? in a password as %2F and %3F)") from None
    return WebhookUrl(endpoint, uses_tls=scheme == "https", secret=text)


def _endpoint(url: str, default_port: int) -> Endpoint:
    parts = urlsplit(url)
    host = (parts.hostname or "").encode("idna").decode()
    port = default_port if parts.port is None else parts.port
    return parse_endpoint(str(Endpoint(host, port)))


class Attempt(Struct, frozen=True):
    """The result of connecting to a webhook, or of posting to it."""

    error: str = ""
    """The error message for users, which has only the URL's host. It is empty after a success."""
    status: int = 0
    """The HTTP status; 0 if there was no request or no answer."""
    retry_after: float = 0.0
    """The seconds that the server asks to wait."""
    has_host_answered: bool = False
    """For a failure without a status: whether the host has accepted or refused the connection."""
    is_blocked: bool = False
    """Whether the kill switch was in the way."""
    accepted_format: BodyFormat | None = None
    """Set by `deliver` after a successful post."""

    @property
    def has_succeeded(self) -> bool:
        return not self.error

    @property
    def proves_online(self) -> bool:
        """Whether this node has heard the webhook's host."""
        return self.has_succeeded or bool(self.status) or self.has_host_answered

    @property
    def may_need_other_format(self) -> bool:
        """Services refuse a body with various 4xx statuses. 429 only asks for fewer requests."""
        return self.status // 100 == 4 and self.status != 429
