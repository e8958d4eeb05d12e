"""`make fuzz`: runs `fuzzer.py` for one target after another, and reports what each has found."""

import re
import subprocess
import sys
from pathlib import Path

import click

from tests.fuzzing.targets import TARGETS

MAX_INPUT_BYTES = 4096
HANG_SECONDS = 60


def _fuzz(name: str, seconds: int) -> bool:
    """Returns whether no fault was found."""
    folder = Path("build/fuzz", name)
    (folder / "inputs").mkdir(parents=True, exist_ok=True)
    command = [sys.executable, "-m", "tests.fuzzing.fuzzer", name]
    limits = [f"-max_total_time={seconds}", f"-max_len={MAX_INPUT_BYTES}", f"-timeout={HANG_SECONDS}"]
    with (folder / "log").open("w") as log:
        argv = [*command, folder / "inputs", *limits, f"-artifact_prefix={folder}/"]
        status = subprocess.run(argv, stdout=log, stderr=log, check=False).returncode
    said = (folder / "log").read_text(errors="replace")
    if status == 0 and (done := re.search(r"^Done (\d+) runs", said, re.MULTILINE)):
        click.echo(f"{name}: no fault in {int(done[1]):,} inputs")
        return True
    click.echo("\n".join([f"{name}: failed. The end of {folder}/log:", *said.splitlines()[-60:]]))
    if written := re.search(r"Test unit written to (\S+)", said):
        click.echo(f"repeat: {' '.join(command)} {written[1]}")
    return False


@click.command()
@click.option("--minutes", default=5.0, type=click.FloatRange(0.1), show_default=True, help="For each target.")
@click.argument("only", nargs=-1, type=click.Choice(list(TARGETS)))
def main(minutes: float, only: tuple[str, ...]) -> None:
    """Fuzz these targets, or all targets."""
    results = [_fuzz(name, round(60 * minutes)) for name in only or TARGETS]
    click.echo(f"{results.count(True)} passed, {results.count(False)} failed")
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
