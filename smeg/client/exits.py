"""Makes this host use an exit node, pause that, or become one, with the checks and the permission that this needs.

In the daemon's responses, `withheld` lists the exit nodes that do not advertise their default route for now.
"""

from collections.abc import Sequence

from smeg.client.exit_loops import check_no_loop
from smeg.client.granting import grant_hint, try_grant
from smeg.client.overlay import require_kernel
from smeg.client.polling import poll_for
from smeg.commands.declaration import Ask
from smeg.commands.exits import (
    EXIT_CHECK,
    EXIT_OFFER,
    EXIT_PAUSE,
    EXIT_USE,
    EXITS,
    Advertiser,
    ExitList,
    ExitNode,
    ExitRow,
    ExitTest,
    UseExitRequest,
)
from smeg.commands.node import STATUS
from smeg.commands.values import SHORT_ID_LENGTH, Changed, ProblemRow, problem_row
from smeg.errors import LocalError, Problem
from smeg.model.membership.name_resolution import Candidate, NameResolver
from smeg.problems.routes import IPV4_CLASH

EXIT_CHECK_SECONDS = 20.0
_CHECK_TIMED_OUT = Problem("exit-no-answer", "the test of the exit node timed out", "allow more time with --timeout")


class UsedExits(Changed):
    exits: list[str]
    """The names of the exit nodes that this host may use."""
    used: list[str]
    """The names of those that carry its traffic now."""
    standby: list[str]
    """The names of the others that are online."""
    or_direct: bool  # Whether the kill switch is off.
    local_names: bool  # Whether queries to the LAN's DNS server bypass the exit node.
    exceptions: list[str]
    """The networks, and the users as `user:ID`, that bypass the exit node."""
    removed_exceptions: list[str]
    """Those that did so before this request, and no longer do."""
    works: bool | None
    """Whether the exit has answered; null if that cannot be tested."""
    problem: ProblemRow | None
    """Why it does not work. The setting stays all the same."""
    notes: list[ProblemRow]


def use_exit(
    ask: Ask,
    node: str | None,
    or_direct: bool,
    local_names: bool = False,
    seconds: float = EXIT_CHECK_SECONDS,
    exceptions: Sequence[str] = (),
) -> UsedExits:
    """Use the exit node `node`, or any if it is None, and wait up to `seconds` for it to work. `or_direct` turns off
    the kill switch, and `local_names` keeps using the LAN's DNS server. `exceptions` replaces the list of networks
    and users that bypass the exit node. Raises `LocalError`."""
    exit_list = ask(EXITS({}))
    check_not_withheld(exit_list, node)
    require_kernel(ask, "using an exit node")
    matching = _matching_exits(exit_list, node)
    chosen = [row for row in matching if not row["denied"]]  # If none is left, the daemon refuses, and says why.

    ipv6_only = " and ".join(row["name"] for row in chosen if not row["ipv4"])
    if ipv6_only and not or_direct:
        hint = "run `smeg-cli exit offer` there; or add --or-direct to let IPv4 bypass the exit node"
        raise LocalError("exit-ipv6-only", f"{ipv6_only} would carry only IPv6", hint)
    if exit_list["offers"]:
        hint = "choose an exit node that does not route through this host, or run `smeg-cli exit offer --stop` first"
        check_no_loop(exit_list, str(ask(STATUS({}))["node"]), [row["node"] for row in chosen], hint)

    request = UseExitRequest(use=True, node="", or_direct=or_direct, local_names=local_names)  # "" is any exit node.
    if node:
        request["node"] = matching[0]["node"]
        request["name"] = matching[0]["name"]
    if exceptions:
        request["exceptions"] = list(exceptions)
    saved = ask(EXIT_USE(request))

    test = _wait_until_it_works(ask, seconds)
    after = ask(EXITS({}))
    # The daemon has replaced the names of users with their ids. For an operator, it has kept root's options.
    in_force = after["exceptions"]
    names = {row["name"] for row in chosen}
    used = names & {row["name"] for row in after["exits"] if row["used"]}
    online = names & {row["name"] for row in after["exits"] if row["state"] != "pruned"}
    return {
        "exits": sorted(names),
        "used": sorted(used),
        "standby": sorted(online - used),
        "or_direct": or_direct or after["or_direct"],
        "local_names": local_names or after["local_names"],
        "exceptions": in_force,
        "removed_exceptions": [each for each in exit_list["exceptions"] if each not in in_force],
        "works": test["works"],
        "problem": test["problem"],
        "notes": test["notes"],
        "changed": saved["changed"],
    }


def _wait_until_it_works(ask: Ask, seconds: float) -> ExitTest:
    """Poll the daemon's connectivity check until it passes, cannot pass, or the time is up. Raises `LocalError`."""
    result: ExitTest = {"works": None, "problem": None, "notes": []}
    for _ in poll_for(seconds):
        try:
            result = ask(EXIT_CHECK({}))
        except LocalError as error:
            if error.problem.code != "timeout":
                raise
            result = {"works": False, "problem": problem_row(_CHECK_TIMED_OUT), "notes": []}
        problem = result["problem"]
        is_lasting = problem is not None and problem["code"] == IPV4_CLASH.code
        if result["works"] is not False or is_lasting:
            break
    return result


def _matching_exits(exit_list: ExitList, node: str | None) -> list[ExitRow]:
    """The rows of the exit node `node`, or all rows if it is None. Raises `LocalError` if none or several match."""
    rows = exit_list["exits"]
    if not rows:
        hint = f"run `smeg-cli exit offer` on {node or 'the machine that should be the exit node'}, then run this again"
        raise LocalError("no-exit", "no member offers to be an exit node", hint)
    if node is None:
        return rows
    named_ids = _exit_ids_named(exit_list, node)
    found = [row for row in rows if row["node"] in named_ids]
    if len({row["node"] for row in found}) == 1:
        return found
    names = ", ".join(sorted({f"{row['name']} ({str(row['node'])[:SHORT_ID_LENGTH]})" for row in rows}))
    message = f"several exit nodes are called {node}" if found else f"{node} is not an exit node"
    raise LocalError("no-exit", message, f"the exit nodes are {names}")


def _exit_ids_named(exit_list: ExitList, text: str) -> list[str]:
    """The ids of the exit nodes that match a name or id, including withheld ones."""
    rows: list[Advertiser] = [*exit_list["exits"], *exit_list["withheld"]]
    return NameResolver(Candidate(row["node"], id=row["node"], names=(row["name"],)) for row in rows).meanings(text)


def pause_exit(ask: Ask, seconds: int) -> ExitList:
    """Bypass the exit node for `seconds`. Returns the new response to `exits`. Raises `LocalError`."""
    exit_list = ask(EXITS({}))
    if not exit_list["uses"] and not exit_list["paused_until"]:
        message = "this host uses no exit node, so there is nothing to pause"
        raise LocalError("no-exit-used", message, "to use one, run `smeg-cli exit use`")
    ask(EXIT_PAUSE({"use": False, "for": seconds}))
    return ask(EXITS({}))


def advertise_exit(ask: Ask) -> bool:
    """Make this node an exit node in all meshes that allow it. Returns whether anything has changed. Raises
    `LocalError` if no mesh allows it, or if it would form a loop."""
    exit_list = ask(EXITS({}))
    meshes = exit_list["meshes"]
    if not meshes:
        raise LocalError("no-mesh", "this node is not in a mesh", "join one with `smeg-cli up CODE`")
    require_kernel(ask, "an exit node")
    node = str(ask(STATUS({}))["node"])
    hint = "run `smeg-cli exit off` here or on one of these first"
    check_no_loop(exit_list, node, exit_list["uses_exits"], hint)

    grant_results = [try_grant(ask, mesh["id"], node, exit_=True) for mesh in meshes if not mesh["may_offer"]]
    if not any(grant_results) and not any(mesh["may_offer"] for mesh in meshes):
        hint = grant_hint(ask, meshes[0]["id"], meshes[0]["name"], node, "--exit")
        raise LocalError("exit-not-allowed", "this node may not be an exit node yet", hint)
    return ask(EXIT_OFFER({"offer": True}))["changed"] or any(grant_results)


def check_not_withheld(exit_list: ExitList, node: str | None) -> None:
    """Raises `LocalError` if every allowed exit node that matches `node` (None matches all) withholds its route."""
    named_ids = _exit_ids_named(exit_list, node or "")

    def matches(row: ExitNode) -> bool:
        is_named = not node or row["node"] in named_ids
        return is_named and not row["denied"]

    if any(matches(row) for row in exit_list["exits"]):
        return
    for row in exit_list["withheld"]:
        if row["state"] != "self" and matches(row):
            hint = f"run `smeg-cli status` on {row['name']}, and this command again when that is fixed"
            raise LocalError("no-exit", f"{row['name']} is not available as an exit node: {row['reason']}", hint)
