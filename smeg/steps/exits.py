"""Uses, pauses or offers an exit, with the checks and the grant that this needs."""

from __future__ import annotations

from smeg.commands.declaration import Ask
from smeg.commands.exits import (
    EXIT_CHECK,
    EXIT_OFFER,
    EXIT_PAUSE,
    EXIT_USE,
    EXITS,
    Advertiser,
    ExitList,
    ExitRow,
    ExitTest,
    UseExitRequest,
)
from smeg.commands.node import STATUS
from smeg.commands.values import SHORT_ID_LENGTH, Changed, ProblemRow, problem_row
from smeg.errors import LocalError, Problem
from smeg.model.membership.name_resolution import Named, Naming
from smeg.steps.exit_loops import check_no_loop
from smeg.steps.granting import grant_hint, try_grant
from smeg.steps.polling import poll_for

EXIT_CHECK_SECONDS = 20.0
"""Seconds that `exit use` waits for the exit to answer."""
_NOT_IN_TIME = Problem("exit-no-answer", "the test of the exit node timed out", "allow more time with --timeout")


class UsedExits(Changed):
    exits: list[str]
    """Names."""
    or_direct: bool
    local_names: bool
    works: bool | None
    """Whether the exit has answered; null if that cannot be tested."""
    problem: ProblemRow | None
    """Why it does not work. The setting stays all the same."""
    notes: list[ProblemRow]


def use_exit(
    ask: Ask, node: str | None, or_direct: bool, local_names: bool = False, seconds: float = EXIT_CHECK_SECONDS
) -> UsedExits:
    """Use the exit `node`, or all exits, and wait so many `seconds` for that to work. Returns their names, and the
    result of the test. Raises `LocalError`."""
    known = ask(EXITS({}))
    check_not_withdrawn(known, node)
    chosen = _matching_exits(known, node)
    ipv6_only = " and ".join(str(row["name"]) for row in chosen if not row.get("ipv4"))
    if ipv6_only and not or_direct:
        hint = "run `smeg-cli exit offer` there; or add --or-direct to let IPv4 bypass the exit node"
        raise LocalError("exit-ipv6-only", f"{ipv6_only} would carry only IPv6", hint)
    if local_names:
        _refuse_older_daemon(known, "--local-names")
    if known.get("offers"):
        hint = "choose an exit node that does not route through this host, or run `smeg-cli exit offer --stop` first"
        check_no_loop(known, str(ask(STATUS({}))["node"]), [row["node"] for row in chosen], hint)
    choice: UseExitRequest = {"use": True, "node": "", "or_direct": or_direct, "local_names": local_names}
    saved = ask(EXIT_USE({**choice, "node": chosen[0]["node"], "name": chosen[0]["name"]} if node else choice))
    test = _wait_until_it_works(ask, seconds)
    return {
        "exits": sorted({row["name"] for row in chosen}),
        "or_direct": or_direct,
        "local_names": local_names,
        "works": test["works"],
        "problem": test.get("problem"),
        "notes": test.get("notes", []),
        "changed": saved.get("changed", True),
    }


def _wait_until_it_works(ask: Ask, seconds: float) -> ExitTest:
    """The last result of the daemon's test (`actors/control/exit_check.py`). Raises `LocalError`."""
    result: ExitTest = {"works": None, "problem": None, "notes": []}
    for _ in poll_for(seconds):
        try:
            result = ask(EXIT_CHECK({}))
        except LocalError as error:
            if error.problem.code == "unknown-command":
                # The daemon is of release 3.
                break
            if error.problem.code != "timeout":
                raise
            result = {"works": False, "problem": problem_row(_NOT_IN_TIME), "notes": []}
        if result["works"] is not False or result.get("lasting"):
            break
    return result


def _refuse_older_daemon(known: ExitList, option: str) -> None:
    """A daemon of release 3 would ignore the option. `known` is its answer to `exits`. Raises `LocalError`."""
    if "paused_until" not in known:
        message = f"the running smeg-node is too old for {option}"
        raise LocalError("daemon-outdated", message, "run `smeg-cli service restart`")


def _matching_exits(known: ExitList, node: str | None) -> list[ExitRow]:
    """The rows of the exit that `node` names, or all rows if it is None. Raises `LocalError` if there is none."""
    rows = known["exits"]
    if not rows:
        hint = f"run `smeg-cli exit offer` on {node or 'the machine that should be the exit node'}, then run this again"
        raise LocalError("no-exit", "no member offers to be an exit node", hint)
    if node is None:
        return rows
    meant = _exits_called(known, node)
    found = [row for row in rows if row["node"] in meant]
    if len({row["node"] for row in found}) == 1:
        return found
    names = ", ".join(sorted({f"{row['name']} ({str(row['node'])[:SHORT_ID_LENGTH]})" for row in rows}))
    message = f"several exit nodes are called {node}" if found else f"{node} is not an exit node"
    raise LocalError("no-exit", message, f"the exit nodes are {names}")


def _exits_called(known: ExitList, text: str) -> list[str]:
    """The ids of the exits that a text may mean, whether they have withdrawn or not."""
    rows: list[Advertiser] = [*known["exits"], *known.get("withheld", ())]
    return Naming(Named(row["node"], row["node"], (row["name"],)) for row in rows).meanings(text)


def pause_exit(ask: Ask, seconds: int) -> ExitList:
    """Let traffic leave directly for so many seconds from now. Returns the answer to `exits`. Raises `LocalError`."""
    known = ask(EXITS({}))
    _refuse_older_daemon(known, "--for")
    if not known["uses"] and not known["paused_until"]:
        message = "this host uses no exit node, so there is nothing to pause"
        raise LocalError("no-exit-used", message, "to use one, run `smeg-cli exit use`")
    ask(EXIT_PAUSE({"use": False, "for": seconds}))
    return ask(EXITS({}))


def offer_exit(ask: Ask) -> bool:
    """Let this node be an exit in all meshes that allow it. Returns whether anything has changed. Raises `LocalError`
    if none does, or if that would be a loop."""
    known = ask(EXITS({}))
    meshes = known["meshes"]
    if not meshes:
        raise LocalError("no-mesh", "this node is not in a mesh", "join one with `smeg-cli up CODE`")
    node = str(ask(STATUS({}))["node"])
    check_no_loop(known, node, known.get("uses_exits", ()), "run `smeg-cli exit off` here or on one of these first")
    refused = [
        mesh for mesh in meshes if not mesh["may_offer"] and not try_grant(ask, str(mesh["id"]), node, exit_=True)
    ]
    if len(refused) == len(meshes):
        hint = grant_hint(ask, str(refused[0]["id"]), refused[0]["name"], node, "--exit")
        raise LocalError("exit-not-allowed", "this node may not be an exit node yet", hint)
    has_granted = any(not mesh["may_offer"] and mesh not in refused for mesh in meshes)
    return ask(EXIT_OFFER({"offer": True})).get("changed", True) or has_granted


def check_not_withdrawn(known: ExitList, node: str | None) -> None:
    """Raises `LocalError` if `node` names only exits that have withdrawn, or if it is None and all have. `known` is the
    daemon's answer to `exits`."""
    meant = _exits_called(known, node or "")

    def is_named(row: Advertiser) -> bool:
        return not node or row["node"] in meant

    others = [row for row in known.get("withheld", ()) if is_named(row) and row["state"] != "self"]
    if others and not any(map(is_named, known["exits"])):
        name, reason = others[0]["name"], others[0]["reason"]
        hint = f"run `smeg-cli status` on {name}, and this command again when that is fixed"
        raise LocalError("no-exit", f"{name} is not available as an exit node: {reason}", hint)
