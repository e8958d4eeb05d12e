"""Makes this host a subnet router (`smeg-cli share`), after checking for conflicts and getting the permission."""

import re
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from ipaddress import ip_network
from typing import NamedTuple, NotRequired, TypedDict

from smeg.client.disk_failures import disk_failures
from smeg.client.granting import grant_hint, try_grant
from smeg.client.member_reports import find_member
from smeg.client.network_namespace import shares_namespace_with_daemon
from smeg.client.overlay import require_kernel
from smeg.client.polling import poll_for
from smeg.client.share_warnings import share_warnings
from smeg.commands.declaration import Ask
from smeg.commands.members import MemberRow
from smeg.commands.node import STATUS
from smeg.commands.shares import (
    SHARE,
    SHARES,
    MeshOfShare,
    ServiceAddressRow,
    ShareList,
    ShareRequest,
    ShareRow,
    SharesRequest,
    WithheldShare,
)
from smeg.commands.values import Changed, MeshName, ProblemRow, problem_row
from smeg.documents.endpoints import Endpoint
from smeg.edges.netlink.route_listing import routes_to
from smeg.edges.underlay.addresses import source_address
from smeg.errors import LocalError, Problem
from smeg.model.routes.local_shares import read_mapped_subnet
from smeg.model.routes.shares import check_shareable
from smeg.problems.routes import CONTAINERS_BLOCKED
from smeg.util.dns_labels import label_or_text

PUBLISH_TIMEOUT = 10.0
"""Seconds to wait until a new share is published."""
WITHHELD_TIMEOUT = 2.0
"""Seconds to keep waiting while the daemon withholds the advertisement, because its reason may be stale."""
_ANY_PORT = 9  # For a route lookup by `connect`. No packet is sent.


class RouterRoute(TypedDict):
    mesh: str
    to: str
    """The network of the mesh, or a subnet of another site."""
    via: str
    """The address of this host in the shared network. Empty if it is not known."""
    site: NotRequired[str]
    """The other site, or its subnet router if it has no name. Missing for the network of the mesh."""


class SharedSubnet(Changed):
    shares: list[ShareRow]
    problems: list[ProblemRow]
    """Empty if the members reach the network. The setting stays anyway."""
    warnings: list[ProblemRow]
    """Signs that this is the wrong machine, the other members' shares with the same addresses, and containers that
    Docker's firewall keeps from the members."""
    router_routes: list[RouterRoute]
    """With `both_ways` or without source NAT: the static routes that the network's router needs, unless it is
    this host."""


class SharePreview(TypedDict):
    network: str
    """The subnet, without host bits."""
    range: str
    """The mapped subnet that was asked for, likewise. Empty if it is automatic."""
    site: str
    warnings: list[ProblemRow]
    """Signs that this is the wrong machine, and the other members' shares with the same addresses."""


class _Plan(NamedTuple):
    router: str
    """The id of the subnet router."""
    site: str
    meshes: list[MeshOfShare]
    existing: list[ShareRow]
    warnings: list[Problem]
    is_new: bool


def preview_share(
    ask: Ask, net: str, site: str | None, mapped_subnet: str, mesh: str | None = None, node: str | None = None
) -> SharePreview:
    """Check a share of this node, or of the member `node` of `mesh`, and change nothing. Raises `LocalError`."""
    if bool(mesh) != bool(node):
        raise LocalError("bad-argument", "mesh and node belong together", "give both, or neither for this node")
    other = find_member(ask, mesh, node) if mesh and node else None
    plan = _plan(ask, net, site, mapped_subnet, other)
    return {"network": net, "range": mapped_subnet, "site": plan.site, "warnings": [*map(problem_row, plan.warnings)]}


def _plan(
    ask: Ask, net: str, site: str | None, mapped_subnet: str, other: tuple[MeshName, MemberRow] | None = None
) -> _Plan:
    """Make all checks that need no permission. The routes and `exportRoutes` of an `other` member are not known."""
    networks = [net, mapped_subnet] if mapped_subnet else [net]
    status = ask(STATUS({}))
    router = other[1]["node"] if other else str(status["node"])
    label = label_or_text(other[1]["name"] if other else status["name"])
    # A subnet that is shared again keeps its site, because rules and its mapped subnet depend on that.
    chosen_site = label_or_text(site) if site else _present_site(ask, router, net)
    site_label = chosen_site or label
    check_shareable(ip_network(net), site_label)
    if mapped_subnet:
        read_mapped_subnet(mapped_subnet, ip_network(net))

    def shares_at(site: str) -> ShareList:
        request = SharesRequest(networks=networks, site=site)
        return ask(SHARES({**request, "node": router} if other else request))

    is_site_explicit = site is not None or site_label != label
    existing = shares_at(site_label)
    if other:
        meshes = [mesh for mesh in existing["meshes"] if mesh["id"] == other[0]["id"]]
    else:
        meshes = _exporting_meshes(existing["meshes"], net)
    _check_no_conflict(existing["shares"], router, net, mapped_subnet, site_label, is_site_explicit=is_site_explicit)
    if ip_network(net).version == 4:  # IPv6 subnets have no site.
        _check_is_no_service(existing["service_addresses"], meshes, site_label)
        site_label = chosen_site or existing.get("default_site", label)
        if not chosen_site and site_label != label:  # The conflicts depend on the site.
            existing = shares_at(site_label)
    meshes, conflicts = _without_conflicts(meshes, existing.get("conflicts", {}))

    mesh_names = {mesh["name"] for mesh in meshes}
    in_meshes = [row for row in existing["shares"] if row["mesh"] in mesh_names]
    other_rows = [row for row in in_meshes if row["node"] != router]
    own_rows = [row for row in in_meshes if row["node"] == router and row["network"] == net]
    knows_routes = not other and shares_namespace_with_daemon(status["meshes"])
    routes = routes_to([ip_network(net)]) if knows_routes else []
    warnings = [*conflicts, *share_warnings(networks, site_label, other_rows, routes)]
    is_new = not any(row["site"] == site_label or not row["site"] for row in own_rows)  # IPv6 subnets have no site.
    return _Plan(router, site_label, meshes, existing["shares"], warnings, is_new)


def share_network(
    ask: Ask,
    net: str,
    site: str | None,
    translate: bool,
    mapped_subnet: str,
    both_ways: bool = False,
    warn: Callable[[Sequence[Problem], bool], None] = lambda warnings, is_new: None,
) -> SharedSubnet:
    """Share a subnet in all meshes that allow it. Raises `LocalError`.

    `site` tells equal subnets at different locations apart, `translate` turns on source NAT, `mapped_subnet` is the
    prefix for 1:1 NAT (`range` in the JSON), and `both_ways` lets the subnet's hosts open connections into the mesh.

    Before anything is changed, `warn` gets the warnings, and whether the share is new. It may raise to abort.
    """
    own_id, site_label, meshes, existing, warnings, is_new = _plan(ask, net, site, mapped_subnet)
    warn(warnings, is_new)

    networks = [net, mapped_subnet] if mapped_subnet else [net]
    require_kernel(ask, "a subnet router")
    permitted = _obtain_permission(ask, meshes, own_id, networks)
    is_newly_permitted = any(not mesh["may_share"] for mesh in permitted)
    request = ShareRequest(network=net, site=site_label, translated=translate, range=mapped_subnet, both_ways=both_ways)
    changed = ask(SHARE(request))["changed"] or is_newly_permitted

    published, withheld = _await_rows(ask, _expected_fields(request, own_id), len(permitted))
    problems = _why_unpublished(ask, net, withheld) if len(published) < len(permitted) else []
    to_route = []
    if both_ways or not translate:  # Only then do the subnet's hosts send packets to addresses outside their LAN.
        published_in = {row["mesh"] for row in published}
        to_route = [mesh for mesh in permitted if mesh["name"] in published_in]
    return {
        "shares": published,
        "problems": problems,
        "warnings": [*map(problem_row, warnings), *_container_problems(ask, net)],
        "router_routes": _router_routes(request, to_route, existing, own_id),
        "changed": changed,
    }


def _present_site(ask: Ask, own_id: str, net: str) -> str | None:
    own_rows = (row for row in ask(SHARES({}))["shares"] if row["node"] == own_id and row["network"] == net)
    return next((row["site"] for row in own_rows if row["site"]), None)


def _check_no_conflict(
    rows: Sequence[ShareRow], own_id: str, net: str, mapped_subnet: str, site: str, *, is_site_explicit: bool
) -> None:
    """Raise `LocalError` if the default site name collides with another node's, or if the mapped subnet is taken."""
    for row in rows:
        is_same_network = (row["network"], row["site"]) == (net, site)
        is_namesake = row["site"] == site and row["node"] != own_id and not is_site_explicit
        if is_namesake and ip_network(net).overlaps(ip_network(row["network"])):
            message = f"another node called {site} already shares {row['network']}"
            hint = f"if it is the same network, add `--site {site}`; otherwise, choose another site"
            raise LocalError("site-unclear", message, hint).about("site")
        if not is_same_network and mapped_subnet and mapped_subnet in (row["network"], row["range"]):
            message = f"{mapped_subnet} already leads to {row['network']} at {row['site'] or row['name']}"
            raise LocalError("range-taken", message, "choose other addresses with --as").about("as")


def _without_conflicts(
    meshes: Sequence[MeshOfShare], conflicts: Mapping[str, ProblemRow]
) -> tuple[list[MeshOfShare], list[Problem]]:
    """The meshes in which the subnet would be offered, and why not in the others. Raises `LocalError` if in none."""
    usable = []
    problems = []
    for mesh in meshes:
        if row := conflicts.get(mesh["id"]):
            problems.append(Problem(row["code"], f"in {mesh['name']}, {row['message']}", row["hint"]))
        else:
            usable.append(mesh)
    if not usable:
        raise LocalError(problems[0].code, problems[0].message, f"{problems[0].hint}, then run this again")
    return usable, problems


def _check_is_no_service(services: Sequence[ServiceAddressRow], meshes: Sequence[MeshOfShare], site: str) -> None:
    mesh_names = {mesh["name"] for mesh in meshes}
    for service in services:
        if service["name"] == site and service["mesh"] in mesh_names:
            message = f"{site} is a service in {service['mesh']}, so it cannot also be the site of a subnet"
            raise LocalError("name-taken", message, "choose another site with --site").about("site")


def _exporting_meshes(meshes: list[MeshOfShare], net: str) -> list[MeshOfShare]:
    """The meshes into which `exportRoutes` lets this node advertise the subnet. Raises `LocalError` if none does."""
    if not meshes:
        raise LocalError("no-mesh", "this node is not in a mesh", "join one with `smeg-cli up CODE`")
    if exporting := [row for row in meshes if row["exported"]]:
        return exporting
    hint = "change that key in the configuration, and run `smeg-cli reload`"
    raise LocalError("share-not-exported", f"exportRoutes keeps {net} out of every mesh", hint)


def _obtain_permission(ask: Ask, meshes: list[MeshOfShare], own_id: str, networks: list[str]) -> list[MeshOfShare]:
    """Grant this node the networks where it is an admin. Returns the meshes that now allow them, at least one.
    Their `may_share` keeps its value from before the grant."""
    allowed = []
    for mesh in meshes:
        if mesh["may_share"] or try_grant(ask, mesh["id"], own_id, networks):
            allowed.append(mesh)
    if allowed:
        return allowed

    options = " ".join(f"--prefix {each}" for each in networks)
    hint = grant_hint(ask, meshes[0]["id"], meshes[0]["name"], own_id, options)
    raise LocalError("share-not-allowed", f"this node may not share {networks[0]} yet", hint)


def _expected_fields(request: ShareRequest, own_id: str) -> dict[str, object]:
    """The fields of the new share's rows. They include the options, because an earlier share may still be listed."""
    fields: dict[str, object] = {"node": own_id, **request}
    if not request["range"]:
        del fields["range"]
    if ip_network(request["network"]).version == 6:  # IPv6 subnets have no site and no NAT.
        del fields["site"], fields["translated"]
    return fields


def _await_rows(ask: Ask, wanted: Mapping[str, object], count: int) -> tuple[list[ShareRow], list[WithheldShare]]:
    """Poll `shares` until `count` rows have the `wanted` fields. Returns the matching advertised and withheld rows."""

    def matches(row: Mapping[str, object]) -> bool:
        return all(row[key] == value for key, value in wanted.items() if key in row)  # Withheld rows have fewer fields.

    withheld_deadline = time.monotonic() + WITHHELD_TIMEOUT
    for _ in poll_for(PUBLISH_TIMEOUT):
        response = ask(SHARES({}))
        rows = [row for row in response["shares"] if matches(row)]
        withheld = [row for row in response["withheld"] if matches(row)]
        if len(rows) >= count:
            break
        is_rest_withheld = len(rows) + len(withheld) >= count
        if is_rest_withheld and time.monotonic() > withheld_deadline:
            break
    return rows, withheld


def _why_unpublished(ask: Ask, net: str, withheld: Sequence[WithheldShare]) -> list[ProblemRow]:
    """Why the subnet is not advertised. A problem in `status` has no subnet field, so its message is searched."""
    problems = ask(STATUS({}))["problems"]
    about_subnet = [each for each in problems if mentions_subnet(each["message"], net)]
    if causes := about_subnet or disk_failures(problems):
        return causes

    reasons = [f"{net} is not offered in {row['mesh']}: {row['reason']}" for row in withheld]
    if not reasons:
        reasons = [f"{net} is not published yet"]
    hint = "see `smeg-cli status`; the subnet is advertised automatically once that is fixed"
    return [problem_row(Problem("not-published", each, hint)) for each in reasons]


def mentions_subnet(message: str, subnet: str) -> bool:
    """Whether the message names exactly this subnet: 110.0.0.0/24 is not 10.0.0.0/24."""
    return re.search(rf"(?<![\w.:]){re.escape(subnet)}(?!\d)", message) is not None


def _container_problems(ask: Ask, net: str) -> list[ProblemRow]:
    status = ask(STATUS({}))
    if net not in status["blocked_subnets"]:
        return []
    return [each for each in status["problems"] if each["code"] == CONTAINERS_BLOCKED.code]


def _router_routes(
    request: ShareRequest, meshes: Sequence[MeshOfShare], shares: Sequence[ShareRow], own_id: str
) -> list[RouterRoute]:
    """The static routes that the subnet's router needs via this host: into each mesh, and to its other sites."""
    shared = ip_network(request["network"])
    # Skip the subnet's first address, which may be a broadcast address that `connect` refuses.
    some_host = shared[min(1, shared.num_addresses - 1)]
    via = str(source_address(Endpoint(str(some_host), _ANY_PORT)) or "")

    own_subnets = [request["network"], *(row["network"] for row in shares if row["node"] == own_id)]
    routes: list[RouterRoute] = []
    for mesh in meshes:
        mesh_network = mesh["ipv4_network" if shared.version == 4 else "prefix"]
        routes.append({"mesh": mesh["name"], "to": mesh_network, "via": via})
        others = [row for row in shares if row["mesh"] == mesh["name"] and row["node"] != own_id]
        for site, subnet in _remote_subnets(request, others):
            already_routed = [*own_subnets, *(route["to"] for route in routes)]
            if not any(_contains(each, subnet) for each in already_routed):
                routes.append({"mesh": mesh["name"], "to": subnet, "via": via, "site": site})
    return routes


def _remote_subnets(request: ShareRequest, others: Sequence[ShareRow]) -> Iterator[tuple[str, str]]:
    """The subnets at which the shared subnet sees the hosts of other sites, each after the name of its site."""
    version = ip_network(request["network"]).version
    for row in others:
        if ip_network(row["network"]).version != version or row["declined"]:
            continue
        may_connect_here = row["both_ways"] or version == 6  # Members do not publish `both_ways` for IPv6.
        if not request["both_ways"] and not may_connect_here:
            continue
        site = row["site"] or row["name"]
        if row["range"]:
            yield site, row["range"]
        if shows_real_addresses(row):
            yield site, row["network"]


def shows_real_addresses(share: ShareRow) -> bool:
    """Whether other sites see the subnet's hosts at their real addresses, and not in a mapped subnet."""
    return not (share["translated"] and share["range"])


def _contains(outer: str, inner: str) -> bool:
    wide = ip_network(outer)
    narrow = ip_network(inner)
    return narrow.network_address in wide and narrow.prefixlen >= wide.prefixlen
