"""Reads the options of `name add --served-by`, and describes what `--replace` has changed.

`kept` is the service that is being replaced, if any. An option that is not given keeps its value there.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence

from smeg.acl.services import read_service
from smeg.commands.names import AddServiceAddressRequest
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError
from smeg.model.settings.health_checks import HealthCheck, parse_check
from smeg.model.settings.service_addresses import MAX_PORT_RANGES, PortRange, Selection, ServiceAddress

_PORT_HINT = "give a port such as 8080, 7000/udp or 8000-8010/tcp"
_SELECTIONS = {
    Selection.ANY: "keep any provider",
    Selection.ORDERED: "keep the first healthy provider",
    Selection.FAILBACK: "fail back",
    Selection.BALANCE: "spread over the providers",
}


def read_ports(texts: Sequence[str] | None, kept: ServiceAddress | None) -> tuple[PortRange, ...]:
    if not texts and kept is not None:
        return kept.ports
    ports: list[PortRange] = []
    for text in texts or ():
        if "," in text:
            hint = "repeat the option, as in --port 80 --port 443"
            raise LocalError("bad-argument", f"{text[:60]!r} is a list, but --port takes one port or range", hint)
        try:
            ranges = read_service(text)
        except ValueError as error:
            raise LocalError("bad-argument", f"the port {error}", _PORT_HINT) from None
        for each in ranges:
            # An access rule may name a whole protocol, which would expose every port of the provider.
            if each.protocol == "icmp" or each.first == 0:
                raise LocalError("bad-argument", f"{text.strip()} is a protocol, not a port", _PORT_HINT)
            ports.append(PortRange(each.protocol, each.first, each.last))

    distinct = tuple(dict.fromkeys(ports))
    if not 0 < len(distinct) <= MAX_PORT_RANGES:
        message = f"a service needs 1 to {MAX_PORT_RANGES} ports or port ranges, counting TCP and UDP separately"
        raise LocalError("bad-argument", message, _PORT_HINT)
    return distinct


def read_check(text: str | None, ports: Iterable[PortRange], kept: ServiceAddress | None) -> HealthCheck:
    if not text and kept is not None:
        text = str(kept.check)
    try:
        check = parse_check(text or "")
    except ValueError as error:
        hint = "give /healthz, https://:443/healthz, tcp or none; a path has at most 256 ASCII characters and no spaces"
        raise LocalError("bad-argument", f"the check {str(text)[:60]!r} {error}", hint) from None
    if check.path and check.port is None and all(each.protocol != "tcp" for each in ports):
        hint = "add one, name it as in --check http://:8080/healthz, or give --check none"
        raise LocalError("bad-argument", "an HTTP check needs a TCP port", hint)
    return check


def read_selection(arguments: AddServiceAddressRequest, current: ServiceAddress | None) -> Selection:
    """A service from 1.9.0 keeps `Selection.ANY` until one of the options is given, even as false."""
    given = {Selection.FAILBACK: arguments.get("failback"), Selection.BALANCE: arguments.get("balance")}
    wanted = [selection for selection, is_wanted in given.items() if is_wanted]
    if len(wanted) > 1:
        raise LocalError("bad-argument", "--balance excludes --failback", "give only one of them")
    if wanted:
        return wanted[0]
    if current is None:
        return Selection.ORDERED
    if current.selection is Selection.ANY:
        return Selection.ORDERED if False in given.values() else Selection.ANY
    is_kept = arguments.get("replace") and given.get(current.selection) is None
    return current.selection if is_kept else Selection.ORDERED


def describe_changes(old: ServiceAddress, new: ServiceAddress, name_of: Callable[[NodeKey], str]) -> Iterator[str]:
    is_reordered = new.is_ordered and new.providers != old.providers
    if is_reordered or set(new.providers) != set(old.providers):
        now, before = (", ".join(map(name_of, each.providers)) for each in (new, old))
        yield f"the providers are now {now}, instead of {before}"
    if new.address != old.address:
        yield f"the address is now {new.address}, instead of {old.address}"
    if new.ports != old.ports:
        yield f"the ports are now {', '.join(new.port_texts)}, instead of {', '.join(old.port_texts)}"
    if new.check != old.check:
        yield f"the check is now {str(new.check) or 'tcp'}, instead of {str(old.check) or 'tcp'}"
    if new.selection is not old.selection:
        yield f"users now {_SELECTIONS[new.selection]}, and no longer {_SELECTIONS[old.selection]}"
