"""Adds and renews devices, and builds their wg-quick config files.

A device connects to the peer that added it, and can have a spare peer, in the same file or a second one.
Error codes call a device "static".
"""

import os
import socket
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import contextmanager, suppress
from ipaddress import IPv6Address
from typing import NotRequired

from smeg.client.denials import denial_of_internet
from smeg.client.device_file_names import SPARE_SUFFIX, file_name
from smeg.client.device_peers import DevicePeer, choose_peer
from smeg.client.device_plan import FilePlan, plan_files
from smeg.client.device_removal import (
    _canonical_identifier,
    locate_device,
    zones_of,
)
from smeg.client.device_warnings import endpoint_warnings, notes, other_warnings
from smeg.client.granting import may_be_admin
from smeg.client.guests import (
    add_reach,
    check_newcomer,
    destination_text,
    device_tags,
    guest_destinations,
    guest_routes,
)
from smeg.client.polling import poll_for, poll_with_backoff
from smeg.client.rules_wait import await_guests_left_out
from smeg.client.wg_quick import DeviceFile
from smeg.commands.declaration import Ask
from smeg.commands.devices import (
    ADD_DEVICE,
    DELETE_DEVICE,
    DEVICE_HOST,
    DEVICE_TEMPLATE,
    PREPARE_DEVICE,
    PREPARE_MOVE,
    RENEW_DEVICE,
    AddDeviceRequest,
    AddedDevice,
    Destination,
    DeviceOptions,
    DevicePeersRequest,
    FileTemplate,
    GuestRoutes,
    PrepareDeviceRequest,
    PreparedMove,
)
from smeg.commands.exits import EXITS
from smeg.commands.invitations import GUEST_INHERITED, CheckedNewcomer, NewcomerOptions
from smeg.commands.values import Changed, Delivered, ProblemRow, problem_row
from smeg.documents.addresses import overlay_address
from smeg.documents.endpoints import MAX_ENDPOINTS, parse_endpoint
from smeg.documents.keys import Secret, base64, from_wireguard_text, new_secret, wireguard_text, x25519_public
from smeg.errors import LocalError, Problem, SmegError, suppress_codes
from smeg.model.devices.expected_key import check_expected_key
from smeg.model.devices.files import best_endpoint
from smeg.model.devices.proofs import create_proof, device_key
from smeg.model.routes.load_balancing import part_of
from smeg.model.settings.owners import GUEST
from smeg.util.domains import without_zone
from smeg.util.prefixes import parse_networks
from smeg.util.replacing import replace

GUEST_TAG_SECONDS = 20.0
"""How long a guest's file waits for its peer to have the tag."""
READY_SECONDS = 10.0
"""How long a file waits for its peer to set up forwarding and DNS."""
MAX_NOTED_DESTINATIONS = 10


class NewDeviceFields(Changed):
    name: str
    address: str
    expires: int


class NewFiles(NewDeviceFields, Delivered):
    ipv4: str
    via: str
    """The name of the device's peer."""
    has_private_key: bool
    configuration: str
    """The file for the WireGuard app."""
    spare: NotRequired[str]
    """The name of the spare peer."""
    spare_configuration: NotRequired[str]
    """The second file. With `failover` there is none."""
    remarks: list[str]
    """Limits of these files, for their user."""
    warnings: list[str]
    """The `remarks` that need attention first."""
    dns_name: str
    """The name by which members reach the device."""
    endpoint: str
    port: int
    """The UDP port that has to be open on the peer."""
    file_name: str
    """A name for the file that wg-quick and the apps accept."""
    spare_file_name: NotRequired[str]
    ends: NotRequired[int | None]
    """When the access ends unless an admin extends it, in seconds since 1970. A permanent device lacks this field."""
    destinations: list[Destination]
    """What a guest's device may reach in this mesh. Empty for any other device."""


@contextmanager
def new_device(
    ask: Ask,
    options: DeviceOptions,
    public_key: str | None,
    renew: bool = False,
    warn: Callable[[list[str]], None] = lambda warnings: None,
    lasts: int | None = None,
    reach: list[str] | None = None,
    later_tags: Collection[str] = (),
    move: PreparedMove | None = None,
    replaces: str | None = None,
) -> Iterator[NewFiles]:
    """Add or `renew` a device, and yield its config files. Without `public_key`, the files hold the only copy of a new
    private key, so a new device is removed again if the `with` block raises.

    Before anything is changed, `warn` gets the reasons why the device may be unable to connect. It may raise to abort.
    `lasts` is an expiry that an admin can extend, in seconds.
    `reach` is added to that of the owner after the `with` block. A guest's file routes the subnets in her reach, or a
    warning says why it cannot.
    `later_tags` are those that the `with` block gives the device, so that the access rules cannot be checked before.
    A renewal with a `move` from `prepare_move` takes the device to another peer.
    With `replaces`, it is refused unless the device has that public WireGuard key.
    """
    mesh = options["mesh"]
    if options.get("spare") and options.get("failover"):
        raise LocalError("bad-argument", "a device has only one spare", "give either --spare or --failover")
    if lasts:
        _check_may_limit(ask, options, renew)
    newcomer = NewcomerOptions(mesh=mesh) if renew else _newcomer_options(options, lasts, reach)
    checked = check_newcomer(ask, newcomer)
    if checked["uses_exit"]:
        options = {"exit": True, **options}

    if move is not None:
        move = _with_warning_of_lost_spare(move, options)
    peer, options = _peer_and_options(ask, options, renew, move)
    with peer.parsing():
        plan = _plan(peer, options, renew, move)
        old_key = move["moved"]["wireguard"] if move and "moved" in move else plan.device.get("wireguard")
        check_expected_key(options["name"], old_key, replaces)
        tags = device_tags(ask, options, checked, plan.device.get("wireguard"), move["tags"] if move else ())
        routes = guest_routes(ask, mesh, checked, tags)
        plan = replace(plan, is_guest=routes is not None or GUEST in later_tags)
        plan, unrouted = _with_reach(plan, routes)
        if plan.has_failover:
            plan.check_failover()
        private_key, arguments = _request_with_key(options, plan, public_key)

    spare_remarks = _spare_peer_remarks(ask, plan)
    if warnings := list(endpoint_warnings(plan)):
        warn(warnings)

    if move is not None and "moved" in move:
        added = peer.ask(ADD_DEVICE({**arguments, "moved": move["moved"]}))
    elif renew:
        added = peer.ask(RENEW_DEVICE({**arguments, "replaces": plan.device.get("wireguard")}))
    else:
        added = peer.ask(ADD_DEVICE({**arguments, **newcomer}))

    try:
        with peer.parsing():
            files = _build_files(plan, added, private_key)
        files["warnings"] += unrouted
        files["remarks"] += [*unrouted, *spare_remarks]
        _add_remarks(files, [*checked["warnings"], *added["access_warnings"]])
        if added.get("guest"):
            await_guest_tag(peer, mesh, added["name"])
            if not renew:
                _add_remarks(files, map(problem_row, await_guests_left_out(ask, mesh)))
        _add_remarks(files, _await_ready(peer, plan, added))
        if plan.is_guest:
            _add_destinations(ask, files, plan, checked, {*tags, *later_tags}, arguments["wireguard"])
        if not later_tags:
            _add_remarks(files, _internet_denial(ask, mesh, plan, added, checked))
        if reach:  # The device's name may have made a destination ambiguous.
            check_newcomer(ask, newcomer)
        yield files
        add_reach(ask, newcomer)
    except BaseException as error:
        if not renew:
            undo_add(peer.ask, mesh, added["name"], arguments["wireguard"])
        elif isinstance(error, SmegError | OSError):
            message = f"the old key of {added['name']} is revoked, but its new file could not be delivered: {error}"
            raise LocalError("file-failed", message, "run `smeg-cli device renew` again") from error
        raise


def prepare_move(ask: Ask, mesh: str, name: str, peer: str) -> PreparedMove:
    """Raises `LocalError`. This changes nothing."""
    return ask(PREPARE_MOVE({"mesh": mesh, "name": _canonical_identifier(ask, mesh, name), "peer": peer}))


def _peer_and_options(
    ask: Ask, options: DeviceOptions, renew: bool, move: PreparedMove | None
) -> tuple[DevicePeer, DeviceOptions]:
    """The peer that will hold the device, and the options with the name that an existing device has there."""
    if move is not None:
        return DevicePeer(ask, move["peer"]), _with_spare_of(move, {**options, "name": move["name"]})
    if renew:
        peer, name = locate_device(ask, options["mesh"], options["name"], options.get("peer"))
        return peer, {**options, "name": name}
    request = DevicePeersRequest(mesh=options["mesh"], peer=options.get("peer"), spare=_spare_in(options))
    request["has_endpoint"] = bool(options.get("endpoint"))
    return choose_peer(ask, request, options.get("exit", False)), options


def _with_warning_of_lost_spare(move: PreparedMove, options: DeviceOptions) -> PreparedMove:
    if not move["loses_spare"] or _spare_in(options) is not None:
        return move
    return {**move, "warnings": [*move["warnings"], f"{move['name']} has no spare any more; see --failover"]}


def _with_spare_of(move: PreparedMove, options: DeviceOptions) -> DeviceOptions:
    """The options with the spare that a moved device keeps, unless they name another one, or none."""
    if _spare_in(options) is not None:
        return options
    return {**options, "failover": move["spare"]} if move["failover"] else {**options, "spare": move["spare"]}


def _spare_in(options: DeviceOptions) -> str | None:
    """None keeps the spare of a renewed device, and an empty text removes it."""
    spare = options.get("spare")
    return options.get("failover") if spare is None else options.get("failover") or spare


def _await_ready(peer: DevicePeer, plan: FilePlan, added: AddedDevice) -> list[ProblemRow]:
    """Wait until the device's first packets would pass. Returns a warning if that was not seen."""
    name = plan.peer["name"]
    reason = f"that takes more than {READY_SECONDS:g} s"
    try:
        for _ in poll_with_backoff(READY_SECONDS):
            host = peer.ask(DEVICE_HOST({"mesh": plan.peer["mesh"]["id"], "device": added["address"]}))
            if host.get("is_ready", True):
                return []
    except LocalError as error:  # The file may hold the only copy of a key that is valid already.
        reason = error.problem.message
    message = f"{name} may not have set up forwarding and DNS for the device yet: {reason}"
    return [problem_row(Problem("device-not-ready", message, f"see `smeg-cli status` on {name}"))]


def _internet_denial(
    ask: Ask, mesh: str, plan: FilePlan, added: AddedDevice, checked: CheckedNewcomer
) -> list[ProblemRow]:
    """A warning if the file routes the internet, and the access rules deny it."""
    gets_internet_by_reach = checked["uses_exit"]  # The reach is signed only after the file is delivered.
    if not plan.uses_exit or gets_internet_by_reach:
        return []
    denial = denial_of_internet(ask, mesh, added["name"], added["address"], is_guest=plan.is_guest)
    return [problem_row(denial)] if denial else []


def _add_destinations(
    ask: Ask, files: NewFiles, plan: FilePlan, checked: CheckedNewcomer, tags: Collection[str], key: str
) -> None:
    try:
        found = guest_destinations(ask, plan.peer["mesh"]["id"], checked, tags, key, plan.allowed_ips)
    except LocalError as error:  # The file may hold the only copy of a key that is valid already.
        message = f"the addresses that the guest may reach are not known: {error.problem.message}"
        _add_remarks(files, [problem_row(Problem(error.problem.code, message, "see `smeg-cli members`"))])
        return
    files["destinations"] = found
    files["remarks"] += (f"the device reaches {destination_text(each)}" for each in found[:MAX_NOTED_DESTINATIONS])
    if len(found) > MAX_NOTED_DESTINATIONS:
        files["remarks"].append(f"the device reaches {len(found) - MAX_NOTED_DESTINATIONS} more destinations")


def _with_reach(plan: FilePlan, routes: GuestRoutes | None) -> tuple[FilePlan, list[str]]:
    """The plan for a guest's reach, if there is one, and a warning for each of its subnets that it cannot route."""
    if routes is None:
        return plan, []
    plan = replace(plan, reach=parse_networks(routes["networks"]))
    warnings = []
    for network in parse_networks(routes["subnets"]):
        try:
            plan = plan.with_route(network)
        except LocalError as error:
            warnings.append(f"{error.problem.message}; {error.problem.hint}")
    return plan, warnings


def _newcomer_options(options: DeviceOptions, lasts: int | None, reach: list[str] | None) -> NewcomerOptions:
    newcomer = NewcomerOptions(mesh=options["mesh"], owner=options.get("owner"), tags=options.get("tags", []))
    if lasts:
        newcomer["lasts"] = lasts
        newcomer["never_expires"] = False  # That is about `expires` then.
    if reach is not None:
        newcomer["reach"] = reach
    return newcomer


def _add_remarks(files: NewFiles, problems: Iterable[ProblemRow]) -> None:
    for problem in problems:
        remark = f"{problem['message']}; {problem['hint']}"
        files["remarks"].append(remark)
        if problem["code"] != GUEST_INHERITED:
            files["warnings"].append(remark)


def await_guest_tag(peer: DevicePeer, mesh: str, name: str) -> None:
    """Wait until a device's peer has its tag `guest`. Before that, it counts as a non-guest. Raises `LocalError`."""
    if not peer.node:
        return  # This node has signed the tag.
    for _ in poll_for(GUEST_TAG_SECONDS):
        device = peer.ask(PREPARE_DEVICE({"mesh": mesh, "name": name, "renew": True, "spare": ""}))
        if device.get("guest"):
            return
    message = f"the peer of {name} does not have its tag `guest` after {GUEST_TAG_SECONDS:g} s, so its file is withheld"
    raise LocalError("peer-unanswered", message, "see `smeg-cli status` on that peer, and try again")


def check_options(ask: Ask, options: DeviceOptions) -> None:
    """Raises `LocalError` if the peer in `options` cannot make such a file now. This changes nothing."""
    peer = choose_peer(ask, {"mesh": options["mesh"], "peer": options.get("peer")})
    with peer.parsing():
        _plan(peer, options, renew=False)


def _check_may_limit(ask: Ask, options: DeviceOptions, renew: bool) -> None:
    if options.get("expires") or renew:
        message = "--lasts is only for a new device without --expires"
        hint = "leave one out; `smeg-cli grant NAME --lasts DURATION` changes an existing device"
        raise LocalError("bad-argument", message, hint)
    if not may_be_admin(ask, options["mesh"]):
        error = LocalError("not-an-admin", "only an admin can use --lasts", "run this on an admin, or use --expires")
        raise error.about("lasts", "only an admin can choose this")


def _plan(peer: DevicePeer, options: DeviceOptions, renew: bool, move: PreparedMove | None = None) -> FilePlan:
    mesh = options["mesh"]
    template = peer.ask(DEVICE_TEMPLATE({"mesh": mesh}))
    if spare := _spare_in(options):
        spare = without_zone(spare, zones_of(template))
    request = PrepareDeviceRequest(mesh=mesh, name=options["name"], renew=renew, spare=spare)
    if options.get("failover"):
        request["failover"] = spare
    if move is not None and "moved" in move:
        device = peer.ask(PREPARE_DEVICE({**request, "renew": False, "moved": move["moved"]}))
        device |= {"options": move["options"], "exit": move["exit"], "warnings": move["warnings"] + device["warnings"]}
    else:
        device = peer.ask(PREPARE_DEVICE(request))
    if options.get("failover") and not device.get("failover"):
        message = f"{template['name']} needs version 2.1 for automatic failover"
        raise LocalError("bad-spare", message, f"upgrade {template['name']}, or use --spare")
    return plan_files(options, device, template, peer.ask(DEVICE_HOST({"mesh": mesh})), _resolve, bool(peer.node))


def _request_with_key(
    options: DeviceOptions, plan: FilePlan, public_key: str | None
) -> tuple[str | None, AddDeviceRequest]:
    """The private key, if it is generated here, and the request for the peer."""
    if public_key is not None:
        return None, _add_request(options, plan, _checked_key(public_key))
    seed = _seed_in_bucket_of_peer(plan.peer)
    key = device_key(seed)
    arguments = _add_request(options, plan, wireguard_text(x25519_public(key)))
    # This signature binds the key to this peer, so that no other peer can claim the device.
    arguments["proof"] = base64(create_proof(seed, plan.peer["mesh"]["id"], plan.peer["id"]))
    return wireguard_text(key.reveal()), arguments


def undo_add(ask: Ask, mesh: str, name: str, public_key: str) -> None:
    try:
        with suppress_codes("unknown-static", "device-changed"):  # Somebody has removed or renewed it meanwhile.
            ask(DELETE_DEVICE({"mesh": mesh, "name": name, "wireguard": public_key}))
    except LocalError as error:
        problem = error.problem
        message = f"{name} was added, but a later step failed, and so did its removal: {problem.message}"
        hint = "; then ".join(filter(None, (problem.hint, f"run `smeg-cli device remove {mesh} {name}`")))
        raise LocalError(problem.code, message, hint) from error


def _resolve(host: str) -> list[str]:
    """The addresses of a host name. Empty if it does not resolve, which `endpoint_warnings` reports."""
    with suppress(OSError):
        found = socket.getaddrinfo(host, None, type=socket.SOCK_DGRAM)
        return sorted({str(address[0]) for *_, address in found})[:MAX_ENDPOINTS]
    return []


def _add_request(options: DeviceOptions, plan: FilePlan, wireguard: str) -> AddDeviceRequest:
    return {
        "mesh": options["mesh"],
        "name": options["name"],
        "expires": options.get("expires"),
        "never_expires": options.get("never_expires", False),
        "tags": options.get("tags", []),
        "owner": options.get("owner"),
        "wireguard": wireguard,
        "exit": plan.uses_exit,
        "spare": plan.device["spare_id"],
        "failover": plan.device["spare_id"] if plan.has_failover else None,
        "domain": plan.peer["domain"],
        "networks": list(map(str, plan.recorded_networks)),
        "endpoint": str(plan.endpoint),
        "endpoint_addresses": [str(each.network_address) for each in plan.endpoint_addresses],
        "options": plan.options.fields(),
    }


def _seed_in_bucket_of_peer(template: FileTemplate) -> Secret:
    """Generate key seeds until the derived address is in the peer's load-balancing bucket (32 tries on average). Other
    meshes choose a bridge by the bucket, and the peer accepts packets only from the bridge for its own bucket."""
    wanted = part_of(IPv6Address(template["address"]))
    while True:
        seed = new_secret(os.urandom)
        address = overlay_address(template["mesh"]["id"], x25519_public(device_key(seed)))
        if part_of(address) == wanted:
            return seed


def _is_spare_an_exit(ask: Ask, plan: FilePlan) -> bool:
    spare = plan.peer["mesh"]["name"], plan.device["spare"]["name"]
    return any((row["mesh"], row["name"]) == spare for row in ask(EXITS({}))["exits"])


def _spare_peer_remarks(ask: Ask, plan: FilePlan) -> list[str]:
    if "spare" not in plan.device or plan.has_failover:
        return []
    spare = plan.device["spare"]["name"]
    advice = f"while {plan.peer['name']} is down, turn on the spare tunnel"
    remarks = [f"the device does not fail over automatically: {advice}"]
    # Members do not publish whether they use an exit node, so only a spare peer that is one is known to work.
    if plan.uses_exit and not _is_spare_an_exit(ask, plan):
        commands = "`smeg-cli exit use` or `exit offer`"
        remarks.append(f"the spare tunnel reaches the internet only if {commands} was run on {spare}")
    return remarks


def _checked_key(text: str) -> str:
    """Validate a public key. The `LocalError` does not quote the text, which may be a private key."""
    with suppress(ValueError):
        key = from_wireguard_text(text.strip())
        is_all_zeros = not any(key)
        if not is_all_zeros:
            return wireguard_text(key)
    hint = "copy the public key from the app: 44 characters, of which the last is ="
    raise LocalError("bad-argument", "this is not a WireGuard public key", hint)


def _build_files(plan: FilePlan, added: AddedDevice, private_key: str | None) -> NewFiles:
    name = added["name"]
    peer = plan.peer
    addresses = (f"{added['address']}/128", f"{added['ipv4']}/32")
    networks = tuple(map(str, plan.allowed_ips))
    file = DeviceFile(name, addresses, plan.dns_servers, plan.search_domains, networks, plan.mtu, private_key)
    warnings = [*endpoint_warnings(plan), *other_warnings(plan)]
    if warning := added.get("warning"):
        warnings.append(warning)

    files: NewFiles = {
        "name": name,
        "dns_name": plan.fqdn,
        "address": added["address"],
        "ipv4": added["ipv4"],
        "expires": added["expires"],
        "via": peer["name"],
        "endpoint": str(plan.endpoint),
        "port": peer["port"],
        "has_private_key": private_key is not None,
        "configuration": file.text(peer["name"], peer["wireguard"], peer["address"], str(plan.endpoint)),
        "file_name": file_name(name),
        "warnings": warnings,
        "remarks": [*warnings, *notes(plan)],
        "destinations": [],
        "changed": True,
    }
    if "ends" in added:
        files["ends"] = added["ends"]
    if "delivered" in added:
        files["delivered"] = added["delivered"]
    if spare := added.get("spare", plan.device.get("spare")):
        files["spare"] = spare["name"]
        if plan.has_failover:
            files["configuration"] = file.with_failover(peer, str(plan.endpoint), spare, str(plan.failover_endpoint))
            return files
        endpoint = best_endpoint(map(parse_endpoint, spare["endpoints"]))
        files["spare_file_name"] = file_name(name, SPARE_SUFFIX)
        files["spare_configuration"] = file.text(spare["name"], spare["wireguard"], spare["address"], endpoint)
    return files
