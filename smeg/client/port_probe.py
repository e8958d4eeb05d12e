"""Probes the TCP port of `why --port` with a real connection, and explains a failure.

The CLI connects with its user's privileges. The daemon never connects, because read-only users could abuse that.
"""

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

from smeg.acl.services import read_service
from smeg.client.network_namespace import shares_namespace_with_daemon
from smeg.client.overlay import Overlay
from smeg.client.verdicts import ConnectAttempt, Explained, PortProbeResult, check_connection, without_probe
from smeg.commands.declaration import Ask
from smeg.commands.meshes import LIST_MESHES
from smeg.commands.routes import WHY, Trace
from smeg.commands.rules import Allowed, Connection
from smeg.documents.endpoints import Endpoint
from smeg.errors import suppress_codes

CONNECT_SECONDS = 5.0
"""TCP sends three SYNs in this time, which lets an idle tunnel complete its handshake."""
_PING_TIMEOUT_SECONDS = 2.0


def probe_port(ask: Ask, connection: Connection, verdict: Explained) -> PortProbeResult:
    """Add the result of a real connection to the verdict of the access rules (ACL), if the source is this machine."""
    result = without_probe(verdict)
    if verdict.get("unserved"):
        return {**result, "hint": "an admin can change the service's ports with `smeg-cli name add --replace`"}
    source = connection.get("source")
    port = connection.get("port")
    if not port or verdict["machines"] or (source and not _is_this_node(_trace(ask, source))):
        return result

    trace = _trace(ask, connection["destination"])
    # `interface` comes from a kernel route lookup. A daemon without interfaces omits it.
    may_need_proxy = trace is not None and "interface" not in trace
    overlay = Overlay(ask if may_need_proxy else None)
    if trace is None or (may_need_proxy and not overlay.proxy_socket):
        return result

    notes = [*result["notes"]]
    number = _single_tcp_port(port)
    if number is None:
        notes.append("nothing was sent, because only a single TCP port can be tested")
    elif not overlay.proxy_socket and not shares_namespace_with_daemon(ask(LIST_MESHES({}))["meshes"]):
        notes.append("nothing was sent, because smeg-cli sees no mesh interface")
    else:
        addresses = trace["addresses"] or [trace["destination"]]
        with ThreadPoolExecutor() as pool:
            result["tried"] = list(pool.map(lambda address: _try_connect(overlay, address, number), addresses))
        # Ask again, because the attempts may have revealed that the tunnel is down, or have brought it up.
        result = {**result, **check_connection(ask, connection)}
        trace = _trace(ask, connection["destination"]) or trace

    if not trace["reached"]:
        return {**result, "notes": notes + trace["notes"], "problem": trace["problem"], "hint": trace.get("hint", "")}
    if all(each["result"] == "answers" for each in result["tried"]):
        return {**result, "notes": notes}

    is_member = all(step["mesh"] for step in trace["steps"])  # No hop leaves the meshes.
    # For a member, a note already names the cause: the kernel routes one of its addresses outside the mesh.
    has_known_cause = is_member and bool(trace["notes"])
    hint = "" if has_known_cause else _failure_hint(overlay, verdict, result["tried"], is_member)
    return {**result, "notes": notes + trace["notes"], "hint": hint}


def _trace(ask: Ask, text: str) -> Trace | None:
    """The daemon's response to `why`. None if the text names no single machine, but a group, a tag or a network."""
    with suppress_codes("unknown-node", "ambiguous-node", "bad-argument"):
        return ask(WHY({"destination": text}))
    return None


def _is_this_node(trace: Trace | None) -> bool:
    return trace is not None and trace["reached"] and not trace["steps"]


def _single_tcp_port(text: str) -> int | None:
    tcp = [each for each in read_service(text) if each.protocol == "tcp"]
    if len(tcp) != 1:
        return None
    ports = tcp[0]
    return ports.first if ports.first == ports.last else None


def _try_connect(overlay: Overlay, address: str, port: int) -> ConnectAttempt:
    attempt = ConnectAttempt(address=address, port=port, result="answers", error="")
    try:
        overlay.connect(Endpoint(address, port), CONNECT_SECONDS, is_probe=True).close()
    except ConnectionRefusedError:
        attempt["result"] = "refused"
    except TimeoutError:
        attempt["result"] = "no answer"
    except OSError as error:
        attempt["result"] = "failed"
        attempt["error"] = error.strerror or str(error)
    return attempt


def _failure_hint(overlay: Overlay, verdict: Allowed, attempts: Sequence[ConnectAttempt], is_member: bool) -> str:
    """The possible causes of the failed attempts. May ping a member, to tell a filtered port from a dead host."""
    # Imported late: they load most of the daemon's model, which takes longer than the rest of `why`.
    from smeg.acl.entities import as_network
    from smeg.acl.parser import INTERNET

    has_name = verdict["to"] != INTERNET and as_network(verdict["to"]) is None  # A member, a device or a service.
    target = verdict["to"] if has_name else attempts[0]["address"]
    results = {each["result"] for each in attempts}
    if not verdict["allowed"]:
        return "an admin can allow the port with `smeg-cli rules edit`"
    if verdict.get("unpublished"):
        return (
            f"add {attempts[0]['port']} to `publish` in the configuration of {target}, and run `smeg-cli reload` there"
        )
    if "unpublished" in verdict and results == {"refused"}:
        return f"{target} forwards that port to localhost, so the service has to listen on 127.0.0.1 or ::1 there"

    if results == {"answers", "refused"}:
        is_by_ipv6 = any(":" in each["address"] for each in attempts if each["result"] == "answers")
        family = 6 if is_by_ipv6 else 4
        other = "0.0.0.0" if is_by_ipv6 else "::"
        return f"the service answers only over IPv{family}; for both addresses, let it listen on `{other}` as well"
    if results == {"refused"}:
        return (
            f"nothing listens on that port at {target}, or a firewall rejects the connection; run `ss -ltn` there: "
            "a service on 127.0.0.1 or ::1 cannot be reached from other machines"
        )
    if "failed" in results and is_member:
        return f"a firewall on {target} or on this host may reject the connection; allow the port for the mesh there"
    if results & {"answers", "refused"}:
        return (
            f"{target} responds at only one of its addresses; a firewall there or on this host may drop packets for "
            "the other"
        )

    ipv6_addresses = (each["address"] for each in attempts if ":" in each["address"])
    if is_member and any(overlay.test_tunnel(address, _PING_TIMEOUT_SECONDS) for address in ipv6_addresses):
        return (
            f"{target} answers pings, so a firewall there or on this host probably drops the packets for this port; "
            "allow the port for the mesh's interface in that firewall"
        )
    return f"{target} may be off, or a firewall on the way may drop the packets; try `smeg-cli ping {target}`"
