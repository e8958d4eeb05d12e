"""Declares `--reach` of `smeg-cli invite` and `device add`, and reports its effect."""

from collections.abc import Collection, Iterable

import click

from smeg.cli.program import report

reach_option = click.option(
    "--reach", multiple=True, metavar="NAME[:PORTS]",
    help="Make the --owner a guest who reaches only this, such as nas:ssh; can be repeated.",
)  # fmt: skip


def report_reach(owner: str | None, reach: list[str]) -> None:
    report("note", f"the guest {owner} may reach {' and '.join(reach)}")


def reach_text(reach: Iterable[str], void: Collection[str]) -> str:
    """`void` are the destinations whose internet access the rules have ended."""
    return ", ".join(f"{each} (no internet: the rules use `via`)" if each in void else each for each in reach)
