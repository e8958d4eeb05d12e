"""Tells the user of `smeg-cli exit use` that an exit has withdrawn, and why."""

from __future__ import annotations

from smeg.cli.tables import Row, rows_of
from smeg.dns_labels import label_or_text
from smeg.errors import LocalError


def refuse_withheld(known: Row, node: str | None) -> None:
    """Raises `LocalError` if `node` names only exits that have withdrawn, or if it is None and all have. `known` is the
    daemon's answer to `exits`."""
    label = label_or_text(node or "")
    working, withheld = (
        [row for row in rows_of(known, part) if label == row["name"] or row["node"].startswith(label)]
        for part in ("exits", "withheld")
    )
    others = [row for row in withheld if row["state"] != "self"]
    if others and not working:
        name, reason = others[0]["name"], others[0]["reason"]
        hint = f"run `smeg-cli status` on {name}, and this command again when that is fixed"
        raise LocalError("no-exit", f"{name} does not offer its exit at the moment: {reason}", hint)
