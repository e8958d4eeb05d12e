"""Gives the one verdict of `why SOURCE DESTINATION` and its sentences, for the CLI and the REST API alike.

`allowed` means that the rules allow the connection, and that no obstacle was seen. It never means that it works.
"""

from typing import Literal, TypedDict

from smeg.commands.declaration import Ask
from smeg.commands.rules import ALLOWED, AccessVerdict, Allowed, Connection

Outcome = Literal["refused", "blocked", "allowed"]
_WORST_FIRST: tuple[Outcome, ...] = ("refused", "blocked", "allowed")


class Explanation(TypedDict):
    verdict: Outcome
    """`refused` by the rules, `blocked` by something else, or `allowed` with no obstacle seen."""
    summary: str
    """The two ends, and the reason for the verdict."""
    remarks: list[str]
    remedy: str


class Explained(Allowed):
    verdict: Outcome
    """The worst verdict in `explanations`."""
    explanations: list[Explanation]
    """One for each of `machines`, or else just one."""


def check_connection(ask: Ask, connection: Connection) -> Explained:
    """Raises `SmegError`."""
    # With a port, even an empty one, the daemon evaluates the rules, and does not trace a packet.
    return explained(ask(ALLOWED({**connection, "port": connection.get("port") or ""})))


def explained(answer: Allowed, path_remark: str = "") -> Explained:
    """`path_remark` says what the source has reported of its path."""
    explanations = [_explain(each, answer, path_remark) for each in answer["machines"] or [answer]]
    worst = min((each["verdict"] for each in explanations), key=_WORST_FIRST.index)
    return {**answer, "verdict": worst, "explanations": explanations}


def describe_path(source: str, to: str, kind: str, relay: str, reason: str) -> str:
    how = {"relay": f"relayed by {relay}", "tcp": "over TCP"}.get(kind, kind)
    return f"the path from {source} to {to} is {how}" + (f": {reason}" if reason else "")


def _explain(pair: AccessVerdict, answer: Allowed, path_remark: str) -> Explanation:
    ends = f"{pair['from']} to {pair['to']}"
    reason = _reason_in_rules(pair, answer)
    if pair["allowed"] and pair.get("blocked"):
        summary = f"{ends}, because {pair['blocked']}"
        remarks = [f"otherwise it is allowed, {reason}", *pair["notes"]]
        return {"verdict": "blocked", "summary": summary, "remarks": remarks, "remedy": pair.get("remedy", "")}

    remarks = [*pair["notes"]]
    is_limited = bool(answer["version"]) or pair["services"] != "everything"  # A guest is, even without rules.
    if is_limited and not pair.get("unserved"):
        remarks.append(f"{pair['from']} may reach {pair['services']} there")
    path_remark = path_remark or _path_remark(pair)
    if pair["allowed"] and path_remark:
        remarks.append(path_remark)
    verdict: Outcome = "allowed" if pair["allowed"] else "refused"
    return {"verdict": verdict, "summary": f"{ends}, {reason}", "remarks": remarks, "remedy": ""}


def _reason_in_rules(pair: AccessVerdict, answer: Allowed) -> str:
    if pair["reason"]:
        return f"because {pair['reason']}"
    if not answer["version"]:
        return f"because {answer['mesh']} has no rules"
    if pair["allowed"]:
        return f"by line {pair['line']} of the rules: {pair['rule']}"
    return "because no rule allows it"


def _path_remark(pair: AccessVerdict) -> str:
    if path := pair.get("own_path"):
        return describe_path(
            "this host", path["to"]["name"], path["path"], path.get("relay", ""), path.get("reason", "")
        )
    source = pair.get("source_node")
    carriers = [each["node"] for each in pair.get("via", ())]
    if source and carriers and source not in carriers:
        return f"the path was not checked; an admin can ask for it with `--on {pair['from']}`"
    return ""


class ConnectAttempt(TypedDict):
    address: str
    port: int
    result: Literal["answers", "refused", "no answer", "failed"]
    error: str
    """The `strerror` text if the result is `failed`, such as "No route to host"."""


class PortProbeResult(Explained):
    tried: list[ConnectAttempt]
    """One attempt for each address of the destination. Empty if nothing was sent."""
    problem: str
    """Why packets do not reach the destination through the mesh, regardless of the access rules."""
    hint: str


def without_probe(verdict: Explained) -> PortProbeResult:
    return {**verdict, "tried": [], "problem": "", "hint": ""}
