"""Runs mutmut on a seeded sample of its mutants, and shows those that survive. `pyproject.toml` selects the code."""

import subprocess
import sys
from hashlib import sha256
from pathlib import Path

import click

MUTMUT = Path(sys.executable).with_name("mutmut")
KILLED = ("killed", "timeout")


def results() -> dict[str, str]:
    lines = subprocess.check_output([MUTMUT, "results", "--all", "true"], text=True).splitlines()
    return dict(line.strip().split(": ") for line in lines)


@click.command()
@click.option("--count", default=200, show_default=True)
@click.option("--seed", default=1, show_default=True)
def main(count: int, seed: int) -> None:
    # mutmut has no command that only generates the mutants, so let it test those of one small function.
    subprocess.run([MUTMUT, "run", "smeg.documents.addresses.x_node_id__*"], check=True)
    # Unlike a shuffle, this order keeps most of the sample when the code changes.
    sample = sorted(results(), key=lambda name: sha256(f"{seed} {name}".encode()).digest())[:count]
    subprocess.run([MUTMUT, "run", *sample], check=True)
    survivors = [name for name, result in results().items() if name in sample and result not in KILLED]
    for name in survivors:
        subprocess.run([MUTMUT, "show", name], check=True)
    click.echo(f"The tests have killed {len(sample) - len(survivors)} of {len(sample)} mutants.")


if __name__ == "__main__":
    main()
