"""Implements a port mapping client for UPnP IGD, versions 1 and 2 (UPnP Device Architecture 1.1).

SSDP discovers the router, an XML description lists its services, and SOAP calls manage the mappings. Only responses
from this host's default router are accepted, and no request goes to any other address that it names.
"""

import socket
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from html import escape
from ipaddress import IPv4Address
from itertools import chain, islice
from json import detect_encoding
from urllib.parse import urljoin, urlsplit
from xml.etree import ElementTree

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.edges.port_mapping.router import InternalPort, Lease, own_address
from smeg.edges.system.http_messages import HttpError, HttpRequest, receive_by, seconds_until, send_by
from smeg.errors import RemoteError
from smeg.util.text_decoding import short_line

MAX_PORTS_TRIED = 16
"""Consecutive external ports to try, because other hosts behind the router may hold the first ones."""
_ERROR_NOT_ALLOWED = "606"
_ERROR_NO_SUCH_ENTRY = "714"
SEARCHES = 2
SEARCH_TIMEOUT = 1.0
"""Seconds to wait for a response to each SSDP search."""
HTTP_TIMEOUT = 5.0
"""Seconds for one HTTP request, including the whole response."""
OPEN_TIMEOUT = 30.0
"""Seconds for all requests that find the router and open one port."""
SSDP_PORT = 1900
_SSDP_GROUP = "239.255.255.250"
_GATEWAY = "urn:schemas-upnp-org:device:InternetGatewayDevice:1"
_SERVICE_TYPES = "urn:schemas-upnp-org:service:WANIPConnection:", "urn:schemas-upnp-org:service:WANPPPConnection:"
_SOAP_ENVELOPE = (
    '<?xml version="1.0"?>\r\n<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/"'
    ' s:encodingStyle="http://schemas.xmlsoap.org/soap/encoding/"><s:Body>'
    '<u:{action} xmlns:u="{service}">{arguments}</u:{action}></s:Body></s:Envelope>\r\n'
)
_MAX_RESPONSE_BYTES = 256 * 1024
_MAX_SSDP_RESPONSES = 64
"""Per search. Other devices may respond too."""
_MAX_SERVICES_TRIED = 8
_MAX_LEASE = 2**32 - 1
"""In seconds. UPnP has four bytes for a lease."""
_MAX_ERROR_CHARACTERS = 100


class Upnp:
    """The client for one router, given by its IPv4 address. Its methods block."""

    def __init__(self, router: str) -> None:
        self._router = router
        self._service: Service | None = None
        self._mapped: set[tuple[str, int]] = set()
        """The protocols and external ports that the router forwards to this host, as far as is known."""
        self._lost_mappings = False
        """Whether the router has dropped a mapping of this client, as after a restart."""
        self._deadline = 0.0
        """The monotonic time at which the current call of `open` or `close` has to end."""

    def open(self, port: InternalPort, external: int, seconds: int) -> Lease | None:
        """Create or renew a mapping. Returns None if the router does not respond. Raises `RemoteError` on a refusal."""
        self._deadline = time.monotonic() + OPEN_TIMEOUT
        if (connected := self._find_connected_service()) is None:
            return None
        service, external_address = connected
        try:
            mapped_port, lifetime = self._map_first_free_port(service, port, external, seconds)
        except OSError:
            return None
        return Lease(Endpoint(external_address, mapped_port), lifetime)

    def close(self, port: InternalPort, external: int) -> bool:
        """Delete a mapping. Returns whether the router responded, even with a refusal."""
        protocol, _ = port
        self._mapped.discard((protocol, external))
        if self._service is None:
            return False
        self._deadline = time.monotonic() + HTTP_TIMEOUT
        try:
            self._service.call("DeletePortMapping", self._deadline, **_mapping_key(protocol, external))
        except (ServiceError, OSError) as error:
            return isinstance(error, ServiceError)
        return True

    def take_lost_flag(self) -> bool:
        """Whether the router has dropped one of this client's mappings since the last call."""
        lost, self._lost_mappings = self._lost_mappings, False
        return lost

    def _find_connected_service(self) -> tuple[Service, str] | None:
        """Find and cache the service that has an external address. Returns it with that address, or None.
        A disconnected service may report 0.0.0.0, so that address is the last choice."""
        cached = [self._service] if self._service is not None else []
        self._service = None
        found = None
        # This is lazy: no discovery starts if the cached service is still connected.
        discovered = islice(find_services(self._router, self._deadline), _MAX_SERVICES_TRIED)
        for service in chain(cached, discovered):
            with suppress(OSError, ServiceError, ValueError):
                response = service.call("GetExternalIPAddress", self._deadline)
                address = IPv4Address(response.get("NewExternalIPAddress", ""))
                self._service = service
                found = (service, str(address))
                if not address.is_unspecified:
                    break
        return found

    def _map_first_free_port(self, service: Service, port: InternalPort, wanted: int, seconds: int) -> tuple[int, int]:
        """Returns the external port, `wanted` if possible, and the lifetime. Raises `RemoteError` or `OSError`."""
        protocol, internal = port
        own_target = own_address(self._router), str(internal)
        problem = "other hosts have them"
        alternatives = range(internal, min(internal + MAX_PORTS_TRIED, 65536))
        for external in dict.fromkeys((wanted, *alternatives)):
            target = self._check_mapping(service, protocol, external)
            is_taken = target is not None and target != own_target
            if is_taken:
                continue
            try:
                return external, self._add_mapping(service, port, external, seconds)
            except ServiceError as error:
                problem = str(error)
                if error.code == _ERROR_NOT_ALLOWED:
                    break
        raise RemoteError("port-refused", f"the router opens no port for {protocol} {internal}: {problem}")

    def _check_mapping(self, service: Service, protocol: str, external: int) -> tuple[str, str] | None:
        """The host and port to which an external port is forwarded, if any. Notices the loss of an own mapping."""
        try:
            entry = service.call("GetSpecificPortMappingEntry", self._deadline, **_mapping_key(protocol, external))
        except ServiceError as error:
            if error.code == _ERROR_NO_SUCH_ENTRY and (protocol, external) in self._mapped:
                self._lost_mappings = True
            # Some routers lack this query. They refuse `AddPortMapping` instead if the port is taken.
            return None
        return entry.get("NewInternalClient", ""), entry.get("NewInternalPort", "")

    def _add_mapping(self, service: Service, port: InternalPort, external: int, seconds: int) -> int:
        """Add a mapping. Returns its lifetime in seconds; 0 if it does not expire."""
        protocol, internal = port
        mapping: dict[str, object] = {
            **_mapping_key(protocol, external),
            "NewInternalPort": internal,
            "NewInternalClient": own_address(self._router),
            "NewEnabled": 1,
            "NewPortMappingDescription": "smegmesh",
        }
        try:
            service.call("AddPortMapping", self._deadline, **mapping, NewLeaseDuration=seconds)
        except ServiceError:
            # Some routers support only permanent mappings, and not all of them return the specific error code.
            service.call("AddPortMapping", self._deadline, **mapping, NewLeaseDuration=0)
            seconds = 0
        self._mapped.add((protocol, external))

        with suppress(ServiceError, ValueError):
            entry = service.call("GetSpecificPortMappingEntry", self._deadline, **_mapping_key(protocol, external))
            granted = int(entry.get("NewLeaseDuration", seconds))
            if 0 <= granted <= _MAX_LEASE:
                return granted
        return seconds


def _mapping_key(protocol: str, external: int) -> dict[str, object]:
    """The arguments that identify a mapping, in the order that routers expect."""
    return {"NewRemoteHost": "", "NewExternalPort": external, "NewProtocol": protocol}


class ServiceError(Exception):
    """The router refuses a request. `code` is an error code of UPnP, or else the HTTP status."""

    def __init__(self, code: str, reason: str) -> None:
        code = short_line(code, _MAX_ERROR_CHARACTERS)
        reason = short_line(reason, _MAX_ERROR_CHARACTERS)
        super().__init__(f"{reason or 'no reason given'} (UPnP error {code})")
        self.code = code


class Service(Struct, frozen=True):
    router: str
    kind: str
    url: str

    def call(self, action: str, deadline: float, **arguments: object) -> dict[str, str]:
        """Make a SOAP call, and return the response's values by name. Raises `ServiceError`, or `OSError` if there is
        no valid response by the monotonic time `deadline`."""
        argument_xml = "".join(f"<{name}>{escape(str(value))}</{name}>" for name, value in arguments.items())
        body = _SOAP_ENVELOPE.format(action=action, service=self.kind, arguments=argument_xml)
        headers = {"Content-Type": 'text/xml; charset="utf-8"', "SOAPAction": f'"{self.kind}#{action}"'}
        status, response = _request(self.router, "POST", self.url, deadline, body.encode(), **headers)
        values = {_local_name(each): (each.text or "").strip() for each in response.iter()}
        if status != 200:
            raise ServiceError(values.get("errorCode", str(status)), values.get("errorDescription", ""))
        return values


def find_services(router: str, deadline: float) -> Iterator[Service]:
    """The router's WAN connection services. There may be several, of which only one is connected."""
    # A malformed URL raises `ValueError`.
    with suppress(OSError, ValueError):
        for location in _discover_locations(router):
            _, description = _request(router, "GET", location, deadline)
            bases = (each.text for each in description.iter() if _local_name(each) == "URLBase" and each.text)
            base = next(bases, location)
            for each in description.iter():
                values = {_local_name(value): (value.text or "").strip() for value in each}
                if values.get("serviceType", "").startswith(_SERVICE_TYPES) and "controlURL" in values:
                    yield Service(router, values["serviceType"], urljoin(base, values["controlURL"]))


def _discover_locations(router: str) -> list[str]:
    """Search by SSDP. Returns the URLs of the router's description, or none if it does not respond."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        udp.bind((own_address(router), 0))
        for _ in range(SEARCHES):
            # Many host firewalls allow only responses to unicast, and some routers respond only to multicast.
            for address in (router, _SSDP_GROUP):
                udp.sendto(_search().data, (address, SSDP_PORT))
            deadline = time.monotonic() + SEARCH_TIMEOUT
            with suppress(TimeoutError):
                for _ in range(_MAX_SSDP_RESPONSES):
                    udp.settimeout(seconds_until(deadline))
                    response, (sender, _) = udp.recvfrom(_MAX_RESPONSE_BYTES)
                    if sender == router and (found := _locations_in(response)):
                        return found
    return []


def _search() -> HttpRequest:
    headers = {"HOST": f"{_SSDP_GROUP}:{SSDP_PORT}", "MAN": '"ssdp:discover"', "MX": "1", "ST": _GATEWAY}
    return HttpRequest("M-SEARCH", "*", headers)


def _locations_in(datagram: bytes) -> list[str]:
    pieces = iter([datagram + b"\r\n\r\n"])  # The empty line may be missing.
    try:
        response = _search().read_response(lambda: next(pieces, b""))
    except HttpError:
        return []
    return [value.decode("latin-1") for name, value in response.headers if name == b"location"]


def _request(
    router: str, method: str, url: str, deadline: float, body: bytes = b"", **headers: str
) -> tuple[int, ElementTree.Element]:
    """Returns the HTTP status and the parsed XML. Raises `OSError`, also for a malformed response."""
    try:
        parts = urlsplit(url)
        if parts.scheme != "http" or parts.hostname != router:
            raise ConnectionError(f"{url} is not on the router")
        to = Endpoint(router, parts.port or 80)
        path = parts._replace(scheme="", netloc="").geturl() or "/"
        length = {"Content-Length": str(len(body))} if body else {}
        headers = {"Host": str(to).removesuffix(":80"), "Accept-Encoding": "identity", **length, **headers}
        request = HttpRequest(method, path, headers, body)
        status, data = _exchange(to, request, min(deadline, time.monotonic() + HTTP_TIMEOUT))
        # The encoding that the XML declares is ignored, because routers name encodings that do not exist.
        text = data.decode(detect_encoding(data), "replace")
        if "<!DOCTYPE" in text:
            # A DTD could define exponentially expanding entities ("billion laughs"). No router needs one.
            raise ConnectionError("the router's answer has a document type")
        return status, ElementTree.fromstring(text)
    except (HttpError, ElementTree.ParseError, ValueError, OverflowError) as error:
        raise ConnectionError(f"the router's answer is malformed: {error}") from error


def _exchange(to: Endpoint, request: HttpRequest, deadline: float) -> tuple[int, bytes]:
    with _connect(to, deadline) as connection:
        send_by(connection, request.data, deadline)
        receive = partial(receive_by, connection, deadline)
        return request.read_response(receive).status_code, request.read_body(receive, _MAX_RESPONSE_BYTES)


def _connect(to: Endpoint, deadline: float) -> socket.socket:
    return socket.create_connection((to.host, to.port), seconds_until(deadline))


def _local_name(element: ElementTree.Element) -> str:
    """The tag without its `{namespace}`."""
    return element.tag.rpartition("}")[2]
