"""Talks to a sign-on service (`smeg/sso/`) over HTTPS, for `smeg-cli up URL`."""

import secrets
import ssl
from contextlib import closing, suppress
from http.client import HTTPException, HTTPSConnection
from urllib.parse import urlsplit

import msgspec

from smeg.commands.sign_on import JOIN_PATH, LINK_PATH, SERVICE_NAME, JoinRequest, JoinResponse, challenge_of
from smeg.documents.endpoints import Endpoint
from smeg.edges.system.trust_store import ca_bundle
from smeg.edges.underlay.http_proxy import HttpProxy, connect_through
from smeg.errors import LocalError
from smeg.util.untrusted_json import parse_json

_CONNECT_TIMEOUT = 10.0
_TIMEOUT = 60.0
_MAX_ANSWER_BYTES = 64 * 1024


def service_url(text: str) -> str:
    """The origin of an HTTPS URL, as browsers write it. Raises `LocalError`."""
    with suppress(ValueError):
        url = urlsplit(text.strip())
        is_only_origin = url.username is None and url.path in ("", "/")
        if url.scheme == "https" and url.hostname and is_only_origin:
            host = f"[{url.hostname}]" if ":" in url.hostname else url.hostname.encode("idna").decode()
            return f"https://{host}" if url.port in (None, 443) else f"https://{host}:{url.port}"
    message = "the address of a sign-on service begins with https://, and has no path"
    raise LocalError("bad-argument", message, "write it like https://vpn.example.com")


class SignOnClient:
    """One sign-in: the user opens `link` in a browser, and gets a code for `redeem`. As in PKCE (RFC 7636), the link
    has the hash of a secret *verifier*, which is sent with the code. All methods raise `LocalError`."""

    def __init__(self, url: str, proxy: HttpProxy | None = None) -> None:
        self._proxy = proxy
        self._url = service_url(url)
        self._verifier = secrets.token_urlsafe(32)
        self.link = f"{self._url}{LINK_PATH}/{challenge_of(self._verifier)}"

    def check(self) -> None:
        """Raise unless a sign-on service answers at the URL."""
        if self._request(body=None).get("service") != SERVICE_NAME:
            raise self._no_service("its answer does not name one")

    def redeem(self, code: str, node: str) -> JoinResponse:
        """Exchange the code for what the node with this id needs to join."""
        try:
            answer = self._request({"verifier": self._verifier, "code": code, "node": node})
            return msgspec.convert(answer, JoinResponse)
        except msgspec.ValidationError as error:
            raise self._no_service(str(error)) from error

    def _request(self, body: JoinRequest | None) -> dict[str, object]:
        """POST `body`, or GET without one. Returns the JSON answer, or raises the error that it describes."""
        data = None if body is None else msgspec.json.encode(body)
        url = urlsplit(self._url)
        headers = {"Content-Type": "application/json", "User-Agent": "smeg-cli"}
        server = Endpoint(url.hostname or "", url.port or 443)
        try:
            tls = ssl.create_default_context(cafile=ca_bundle())
            with closing(HTTPSConnection(server.host, server.port, context=tls)) as http:
                tcp = connect_through(self._proxy, server, _CONNECT_TIMEOUT)
                http.sock = tls.wrap_socket(tcp, server_hostname=server.host)
                http.sock.settimeout(_TIMEOUT)
                http.request("GET" if data is None else "POST", JOIN_PATH, data, headers)
                with http.getresponse() as response:
                    status = response.status
                    content = response.read(_MAX_ANSWER_BYTES)
        except (OSError, HTTPException) as error:
            message = f"cannot reach {self._url}: {error}"
            raise LocalError("sign-on-unreachable", message, "check whether a browser opens that address") from error

        with suppress(ValueError):
            match parse_json(content):
                case {"error": {"code": str(code), "message": str(message), "hint": str(hint)}}:
                    raise LocalError(code, message, hint)
                case dict(answer) if status == 200:
                    return answer
        raise self._no_service(f"HTTP status {status}")

    def _no_service(self, reason: str) -> LocalError:
        message = f"no sign-on service answered at {self._url}: {reason}"
        return LocalError("sign-on-unreachable", message, "check the address, or ask an admin whether smeg-sso runs")
