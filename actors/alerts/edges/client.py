"""Posts an alert to a webhook, or only connects to it. Both block for a limited time, and return every failure.

No error repeats what the server has sent, because that may quote the URL. Redirects are not followed. `http.client` is
not used: its errors quote the path, and its timeout applies to each read, so a server could trickle bytes forever.
"""

import re
import socket
import ssl
import time
from base64 import b64encode
from email.utils import mktime_tz, parsedate_tz
from functools import partial
from http import HTTPStatus

from actors.alerts.edges.connecting import Route, connect_to_webhook
from smeg import __version__
from smeg.edges.system.http_messages import HttpRequest, header_value, receive_by, send_by
from smeg.edges.system.trust_store import ca_bundle
from smeg.errors import LocalError
from smeg.model.alerts.alert import Alert
from smeg.model.alerts.formats import CONTENT_TYPES, alert_body
from smeg.model.alerts.webhook import Attempt, BodyFormat, WebhookUrl

EXCHANGE_SECONDS = 10.0
"""For the TLS handshake, and again for the request with its response."""
_DEFAULT_ROUTE = Route()
_PHRASES = {status.value: status.phrase for status in HTTPStatus}


def reach(url: WebhookUrl, route: Route = _DEFAULT_ROUTE) -> Attempt:
    """Connect, with the TLS handshake but without a request."""
    try:
        _open(url, route).close()
    except (OSError, LocalError) as error:
        return _not_connected(url, error)
    return Attempt()


def post(url: WebhookUrl, body_format: BodyFormat, alert: Alert, route: Route = _DEFAULT_ROUTE) -> Attempt:
    """Any 2xx status is a success."""
    try:
        request = _request(url, CONTENT_TYPES[body_format], alert_body(alert, url, body_format))
        connection = _open(url, route)
    except (OSError, LocalError) as error:
        return _not_connected(url, error)

    with connection:
        deadline = time.monotonic() + EXCHANGE_SECONDS
        try:
            send_by(connection, request.data, deadline)
            response = request.read_response(partial(receive_by, connection, deadline))
        except OSError as error:
            return Attempt(f"no answer from {url.host}: {_reason(error)}", has_host_answered=True)

    status = response.status_code
    if status // 100 == 2:
        return Attempt(status=status)
    described = f"{status} {_PHRASES.get(status, '')}".strip()
    return Attempt(f"{url.host} answered {described}", status, _retry_after(header_value(response, "Retry-After")))


def _open(url: WebhookUrl, route: Route) -> socket.socket:
    if not url.uses_tls:
        return connect_to_webhook(url.endpoint, route)
    context = _tls_context()
    # The TLS socket takes over the descriptor, so this closes it only after a failure.
    with connect_to_webhook(url.endpoint, route) as connection:
        connection.settimeout(EXCHANGE_SECONDS)
        return context.wrap_socket(connection, server_hostname=url.endpoint.host.removesuffix("."))


def _tls_context() -> ssl.SSLContext:
    path = ca_bundle()
    try:
        return ssl.create_default_context(cafile=path)
    except OSError as error:
        raise LocalError("no-ca-certificates", f"cannot load the CA certificates {path}: {_reason(error)}") from error


def _request(url: WebhookUrl, content_type: str, body: bytes) -> HttpRequest:
    headers = {
        "Host": url.host,
        "User-Agent": f"smegmesh/{__version__}",
        "Content-Type": content_type,
        "Content-Length": str(len(body)),
        "Connection": "close",
    }
    if url.login:
        headers["Authorization"] = f"Basic {b64encode(url.login).decode()}"
    return HttpRequest("POST", url.target, headers, body)


def _retry_after(value: str) -> float:
    """The header has seconds or a date (RFC 9110, 10.2.3). 0 if it is empty or malformed."""
    return float(value) if re.fullmatch(r"\d+(\.\d+)?", value) else _seconds_until(value)


def _seconds_until(date: str) -> float:
    try:
        parts = parsedate_tz(date)
        return max(mktime_tz(parts) - time.time(), 0.0) if parts else 0.0
    except ValueError, OverflowError:
        return 0.0


def _not_connected(url: WebhookUrl, error: OSError | LocalError) -> Attempt:
    if isinstance(error, LocalError):
        return Attempt(str(error), is_blocked=error.problem.code == "blocked")
    # A failure of TLS proves nothing, because a captive portal causes one too.
    is_refused = isinstance(error, ConnectionRefusedError)
    return Attempt(f"cannot connect to {url.host}: {_reason(error)}", has_host_answered=is_refused)


def _reason(error: OSError) -> str:
    match error:
        case ssl.SSLCertVerificationError():
            return f"its certificate is not valid ({error.verify_message})"
        case ssl.SSLError():
            return f"TLS failed ({error.reason or type(error).__name__})"
        case TimeoutError():
            return "timed out"
        case _:
            return error.strerror or str(error)
