"""Gives the bench the programs of another checkout, so that a figure can be shown as a ratio from one run."""

from pathlib import Path

from scenarios.real.installed import path
from smeg.errors import LocalError
from tests.released.programs import Environment, compile_sources


def checked_out(checkout: Path) -> Environment:
    """The environment variables with which a host finds the programs of a checkout that has its own `.venv`. They
    start like today's, so the costs of their starts are comparable. Raises `LocalError`."""
    programs = checkout.absolute() / ".venv/bin"
    if not (programs / "smeg-node").exists():
        raise LocalError("not-installed", f"{programs} has no smeg-node", f"run `make .venv/installed` in {checkout}")
    compile_sources(checkout)
    return {"PATH": f"{programs}:{path()}"}


def compared(today: float, other: float, form: str, name: str) -> str:
    """Both figures and their ratio. `form` shows one figure, like `{:.2f} s`. `name` is that of the other checkout."""
    ratio = f"{today / other:.2f}" if other else "none"
    return f"{form.format(today)}; {name}: {form.format(other)}; ratio {ratio}"
