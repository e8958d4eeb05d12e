"""Shows which members enforce the access rules, for `rules status`."""

from smeg.cli.output import print_labelled, show_rows
from smeg.cli.reach import reach_text
from smeg.commands.rules import (
    EnforcingMember,
    RulesInForce,
)
from smeg.model.settings.owners import name_in
from smeg.util.notation import first_few

NO_RULES = "the mesh has no rules; all traffic is allowed, except from guests"


def is_enforced(result: RulesInForce) -> bool:
    """A member that lags only because it is offline does not count."""
    is_failing = any(row["state"] in ("not yet", "cannot") for row in _lagging(result))
    return not is_failing and not _without_tunnels(result)


def _lagging(result: RulesInForce) -> list[EnforcingMember]:
    """Empty if the mesh has neither rules nor guests, and so nothing to enforce."""
    if result["text"] is None and not result["limits_guests"]:
        return []
    return [row for row in result["members"] if row["state"] != "enforced"]


def _without_tunnels(result: RulesInForce) -> list[EnforcingMember]:
    return [row for row in result["members"] if not row["has_tunnels"]]


def show_status(result: RulesInForce) -> None:
    cause = "guests" if result["text"] is None else "rules"
    for row in _without_tunnels(result):
        because = f", because the mesh has {cause}" if row["needs_nftables"] else ""
        print_labelled("problem", f"{row['name']} has no tunnels to non-admins{because}: {row['problem']}", "red")
    if result["text"] is None:
        print_labelled("note", NO_RULES, "yellow")
        _show_conflict(result)
        _show_bindings(result)
        _show_guests(result)
        _show_lagging(result)
        return

    rows = result["members"]
    enforcing = sum(row["state"] == "enforced" for row in rows)
    summary = f"{enforcing} of {len(rows)} members enforce version {result['version']}, signed by {result['by']}"
    if is_enforced(result):
        print_labelled("done", summary, "green")
    else:
        print_labelled("problem", summary, "red")
    if result["trial_until"]:
        choices = "run `smeg-cli rules confirm` to keep them, or `smeg-cli rules undo` to roll back"
        print_labelled("next", f"these rules are on trial; {choices}", "cyan")
    _show_conflict(result)
    _show_bindings(result)
    for spoofing_warning in result["unproven"]:
        print_labelled("note", spoofing_warning, "yellow")
    _show_guests(result)
    _show_lagging(result)


def _show_bindings(result: RulesInForce) -> None:
    for each in result.get("stale", ()):
        print_labelled("note", each["message"], "yellow")
        if each["hint"]:
            print_labelled("hint", each["hint"], "cyan")
    if admins := first_few(result.get("rebinding_admins", ())):
        note = f"these admins run 2.0.0, whose `rules apply` and `--owner` give old rules to namesakes: {admins}"
        print_labelled("note", note, "yellow")


def _show_lagging(result: RulesInForce) -> None:
    if lagging := _lagging(result):
        show_rows(lagging, {"NAME": "name", "STATE": "state", "VERSION": "version", "PROBLEM": "problem"}, ("PROBLEM",))


def _show_guests(result: RulesInForce) -> None:
    for owner, reach in result["reaches"].items():
        destinations = reach_text(reach, result["void_reach"])
        print_labelled("note", f"the guest machines of {name_in(owner)} reach {destinations}", "cyan")
    unconfirmed = [row["name"] for row in result["members"] if row["has_tunnels"] and not row["lists_addresses"]]
    if result["limits_guests"] and unconfirmed:
        note = f"these members have not confirmed that they leave guests out: {first_few(unconfirmed)}"
        print_labelled("note", note, "yellow")


def _show_conflict(result: RulesInForce) -> None:
    for name in result["lost_by"]:
        note = f"{name} signed other rules meanwhile; those rules are not in force"
        print_labelled("note", f"{note}; `smeg-cli rules show --lost` prints them", "yellow")
