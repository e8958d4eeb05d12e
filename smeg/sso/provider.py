"""Speaks OpenID Connect with the provider, through Authlib: the authorization code flow with PKCE, and refreshes.

All methods raise `LocalError`. Its code is `provider-failed`, unless the token endpoint has rejected a code or a token.
"""

import re
import secrets
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any
from urllib.parse import urlsplit

import msgspec
import requests
from authlib.common.errors import AuthlibBaseError
from authlib.integrations.requests_client import OAuth2Session
from authlib.oidc.core import CodeIDToken
from joserfc import jwt
from joserfc.errors import JoseError
from joserfc.jwk import KeySet
from joserfc.jws import JWSRegistry
from msgspec import Struct

from smeg.edges.system.trust_store import ca_bundle
from smeg.errors import LocalError, suppress_codes
from smeg.sso.settings import Settings

GRANT_REFUSED = "grant-refused"
"""The error `invalid_grant`."""
REFRESH_REJECTED, REFRESH_CRASHED = "token-rejected", "token-endpoint-failed"
"""Any other error that may be about the person, with a status of 4xx, or of 500."""
_TRANSIENT = ("temporarily_unavailable", "slow_down", "too_many_requests", "rate_limit_exceeded")
_TIMEOUT = 15.0
_METADATA_SECONDS = 3600.0
_CLOCK_SKEW = 120
_ALGORITHMS = [f"{family}{bits}" for family in ("RS", "PS", "ES") for bits in (256, 384, 512)]
_GOOGLE = "https://accounts.google.com"
_ABOUT_CLIENT = re.compile("client", re.IGNORECASE)
"""Matches `invalid_client`, `unauthorized_client`, and the sentences that some providers send instead."""
_RETRY_HINT = "try again; if it lasts, an admin has to check the provider and `smeg-sso status`"


class _Metadata(Struct, frozen=True):
    issuer: str
    authorization_endpoint: str
    token_endpoint: str
    jwks_uri: str
    userinfo_endpoint: str = ""
    scopes_supported: tuple[str, ...] = ("profile", "email", "offline_access")
    token_endpoint_auth_methods_supported: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, repr=False)
class Attempt:
    """The secrets of one sign-in."""

    state: str = field(default_factory=secrets.token_urlsafe)
    nonce: str = field(default_factory=secrets.token_urlsafe)
    verifier: str = field(default_factory=secrets.token_urlsafe)
    asks_consent: bool = False
    """OpenID Connect Core, section 11, requires that for offline access. Most providers do without it."""


@dataclass(frozen=True, slots=True, repr=False)
class Tokens:
    access_token: str
    id_token: str | None = None
    refresh_token: str | None = None


class Provider:
    """The OpenID Connect client (relying party) of one identity provider. It caches the discovery document."""

    def __init__(self, settings: Settings) -> None:
        self.issuer = settings.issuer
        self._settings = settings
        self._cached: tuple[float, _Metadata] | None = None
        """The monotonic time at which the metadata expires, and the metadata."""

    def check(self) -> None:
        """Test the metadata, the keys and the client's secret. Providers reject a made-up code in many ways."""
        self._keys()
        with suppress_codes(GRANT_REFUSED, REFRESH_REJECTED, REFRESH_CRASHED):
            self.exchange(secrets.token_urlsafe(), Attempt())

    def scope(self) -> str:
        if self._settings.scope:
            return self._settings.scope
        wanted = ("profile", "email", "groups", "offline_access")
        supported = self._metadata().scopes_supported
        return " ".join(["openid", *(scope for scope in wanted if scope in supported)])

    def authorization_url(self, attempt: Attempt) -> str:
        # Google has no scope for offline access.
        extra: dict[str, Any] = {"access_type": "offline", "prompt": "consent"} if self.issuer == _GOOGLE else {}
        if attempt.asks_consent:
            extra["prompt"] = "consent"
        with self._session("starting a sign-in") as session:
            endpoint = self._metadata().authorization_endpoint
            scope = self.scope()
            url, _ = session.create_authorization_url(
                endpoint, attempt.state, attempt.verifier, nonce=attempt.nonce, scope=scope, **extra
            )
            return str(url)

    def exchange(self, code: str, attempt: Attempt) -> Tokens:
        with self._session("redeeming a code", self._auth_method()) as session:
            endpoint = self._metadata().token_endpoint
            answer = session.fetch_token(endpoint, code=code, code_verifier=attempt.verifier, verify=ca_bundle())
            return msgspec.convert(dict(answer), Tokens)

    def refresh(self, token: str) -> Tokens:
        with self._session("refreshing a session", self._auth_method()) as session:
            answer = session.refresh_token(self._metadata().token_endpoint, token, verify=ca_bundle())
            return msgspec.convert(dict(answer), Tokens)

    def id_claims(self, tokens: Tokens, *, nonce: str | None = None, subject: str | None = None) -> Mapping[str, Any]:
        """Verify the ID token: of a sign-in with its `nonce`, or of a refresh with its `subject`."""
        with _explained("verifying the ID token"):
            registry = JWSRegistry(algorithms=_ALGORITHMS, strict_check_header=False)
            token = jwt.decode(tokens.id_token or "", self._keys(), registry=registry)
            expected = {"nonce": nonce, "client_id": self._settings.client_id, "access_token": tokens.access_token}
            claims = CodeIDToken(token.claims, token.header, {"iss": {"value": self.issuer}}, expected)
            claims.validate(leeway=_CLOCK_SKEW)

            stated_subject = claims["sub"]
            has_subject = isinstance(stated_subject, str) and bool(stated_subject)
            if not has_subject or subject not in (None, stated_subject):
                raise ValueError("it has the wrong subject")
            return claims

    def user_info(self, tokens: Tokens, subject: str) -> Mapping[str, Any]:
        if not (endpoint := self._metadata().userinfo_endpoint):
            return {}
        with _explained("reading UserInfo"):
            info: dict[str, Any] = self._get(endpoint, Authorization=f"Bearer {tokens.access_token}")
            if info.get("sub") != subject:
                raise ValueError("it has the wrong subject")
            return info

    def _keys(self) -> KeySet:
        with _explained("reading the provider's keys"):
            return KeySet.import_key_set(self._get(self._metadata().jwks_uri))

    def _auth_method(self) -> str:
        """Authelia allows only one method for each client, by default this one."""
        offered = self._metadata().token_endpoint_auth_methods_supported
        return "client_secret_basic" if "client_secret_basic" in offered or not offered else "client_secret_post"

    def _metadata(self) -> _Metadata:
        if self._cached is None or self._cached[0] < time.monotonic():
            with _explained("reading the provider's metadata"):
                url = f"{self.issuer.rstrip('/')}/.well-known/openid-configuration"
                found = msgspec.convert(self._get(url), _Metadata)
                if found.issuer != self.issuer:
                    raise ValueError(f"its issuer is {found.issuer}, not {self.issuer}")
                _require_https(found.authorization_endpoint)
                _require_https(found.token_endpoint)
            self._cached = time.monotonic() + _METADATA_SECONDS, found
        return self._cached[1]

    def _get(self, url: str, **headers: str) -> Any:
        _require_https(url)
        response = requests.get(url, headers=headers, timeout=_TIMEOUT, verify=ca_bundle(), allow_redirects=False)
        if response.status_code != 200:
            raise ValueError(f"{url} has the HTTP status {response.status_code}")
        return msgspec.json.decode(response.content, type=dict[str, Any])

    @contextmanager
    def _session(self, action: str, auth_method: str | None = None) -> Iterator[OAuth2Session]:
        settings = self._settings
        options: dict[str, Any] = {"code_challenge_method": "S256", "default_timeout": _TIMEOUT}
        options |= {"redirect_uri": settings.redirect_uri, "token_endpoint_auth_method": auth_method}
        with _explained(action), OAuth2Session(settings.client_id, settings.client_secret, **options) as session:
            session.register_compliance_hook("access_token_response", partial(_checked, action, is_refresh=False))
            session.register_compliance_hook("refresh_token_response", partial(_checked, action, is_refresh=True))
            yield session


class _TokenError(Struct):
    error: str = ""
    error_description: str | None = None


def _checked(action: str, response: requests.Response, is_refresh: bool) -> requests.Response:
    """Classify an error of the token endpoint. Authlib would lose either its HTTP status or its body."""
    status = response.status_code
    body = _TokenError()
    with suppress(ValueError):  # A reverse proxy answers with HTML.
        body = msgspec.json.decode(response.content, type=_TokenError)
    if status < 400 and not body.error:
        return response

    is_endpoint_unavailable = status in (404, 405, 408, 429) or status > 500 or body.error in _TRANSIENT
    may_be_about_token = is_refresh and bool(body.error)
    is_about_client = bool(_ABOUT_CLIENT.search(body.error)) or (status == 401 and not may_be_about_token)

    code = "provider-failed"
    hint = _RETRY_HINT
    if is_endpoint_unavailable:
        pass
    elif body.error == "invalid_grant":
        code = GRANT_REFUSED
    elif is_about_client:
        hint = "run `smeg-sso setup` with a valid client id and secret"
    elif status == 500:
        code = REFRESH_CRASHED
    elif body.error:
        code = REFRESH_REJECTED
    reason = ": ".join(filter(None, (f"HTTP status {status}", body.error, body.error_description)))
    raise LocalError(code, f"{action} failed: {reason[:400]}", hint)


def _require_https(url: str) -> None:
    parts = urlsplit(url)
    if parts.scheme != "https" and (parts.scheme, parts.hostname) != ("http", "localhost"):
        raise ValueError(f"{url} does not use HTTPS")


@contextmanager
def _explained(action: str) -> Iterator[None]:
    try:
        yield
    except (AuthlibBaseError, JoseError, OSError, ValueError, KeyError, TypeError, RecursionError) as error:
        raise LocalError("provider-failed", f"{action} failed: {str(error)[:400]}", _RETRY_HINT) from error
