"""`make test-kernel`: runs each part of `parts.py` on a kernel with WireGuard, and adds up the results."""

import os
import platform
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, as_completed
from functools import partial
from pathlib import Path
from queue import SimpleQueue
from tempfile import TemporaryDirectory
from xml.etree import ElementTree

import click

from scenarios.real.hosts import World
from smeg.errors import LocalError
from tests.kernel import emulated
from tests.kernel.debian import NoGuestError
from tests.kernel.guest import BUILD, LAPTOP, Boot, run_in_guest
from tests.kernel.parts import DEBIAN, PARTS, RANDOM_HOSTS, Part
from tests.kernel.user_mode import user_mode
from tests.machines import packages
from tests.machines.bed import why_no_bed

PART_SECONDS = 3600
"""Seconds of the host after which a guest is ended."""
REAL_CLOCK_PATIENCE = 3
"""In User-Mode Linux, system calls and new processes are slow. With the real clock the tests notice that."""
_PLUGINS = ("--disable-plugin-autoload", "-p", "pytest_timeout", "-p", "no:cacheprovider")
"""The other installed plugins would take each guest many seconds to load."""

Runner = Callable[[Part, list[str], int], tuple[int, str]]
"""Runs the command of a part on a processor. Returns its exit status and its output."""


def _on_this_kernel(part: Part, argv: list[str], processor: int) -> tuple[int, str]:
    done = subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    return done.returncode, done.stdout


def _in_user_mode(part: Part, argv: list[str], processor: int) -> tuple[int, str]:
    boot = user_mode(quick_clock=not part.real_clock, processor=processor)
    return _in_guest(boot, part, argv, REAL_CLOCK_PATIENCE if part.real_clock else 1)


def _in_qemu(part: Part, argv: list[str], processor: int) -> tuple[int, str]:
    return _in_guest(emulated.emulated(), part, argv, emulated.PATIENCE)


def _in_guest(boot: Boot, part: Part, argv: list[str], patience: int) -> tuple[int, str]:
    output = bytearray()
    patient = ["env", f"SMEG_PATIENCE={patience}", *argv, f"--override-ini=timeout={600 * patience}"]
    if part.laptop:
        patient.insert(0, str(LAPTOP))
    try:
        return run_in_guest(boot, patient, output.extend, PART_SECONDS * patience), output.decode(errors="replace")
    except NoGuestError as error:
        return 1, f"{output.decode(errors='replace')}\n{error}"


def _this_kernel_has_wireguard() -> bool:
    try:
        with World() as world:
            return os.geteuid() == 0 and world.wireguard() == "kernel"
    except LocalError:
        return False


def _choose(kernel: str | None) -> tuple[Runner, int]:
    """The runner, and how many parts may run at the same time. Raises `NoGuestError`."""
    if kernel == "host" or (kernel is None and _this_kernel_has_wireguard()):
        click.echo(f"The kernel: this machine's, Linux {platform.release()}.")
        # Some parts allow no lost packet, and here they have the real clock.
        return _on_this_kernel, 1
    processors = len(os.sched_getaffinity(0))
    if kernel != "qemu":
        try:
            user_mode(quick_clock=True, processor=0)
        except NoGuestError as error:
            if kernel is not None:
                raise
            click.echo(f"User-Mode Linux cannot be used: {error}\nFalling back to QEMU, which is much slower.")
        else:
            click.echo("The kernel: Debian's User-Mode Linux.")
            return _in_user_mode, processors
    emulated.emulated()
    click.echo("The kernel: Debian's, in QEMU.")
    return _in_qemu, processors


def _run(runner: Runner, processors: SimpleQueue[int], part: Part) -> tuple[Counter[str], str]:
    """The outcomes of the tests of a part, and the text to show. A skipped test counts as failed."""
    processor, began = processors.get(), time.monotonic()
    try:
        with TemporaryDirectory(dir=BUILD) as folder:
            results = Path(folder, "results.xml")
            options = ["--kernel", "--quiet", *_PLUGINS, f"--junit-xml={results}", *part.options]
            status, output = runner(part, [sys.executable, "-m", "pytest", *options, part.file], processor)
            outcomes = Counter(map(_outcome, ElementTree.parse(results).iter("testcase") if results.exists() else ()))
    finally:
        processors.put(processor)
    if (status or not outcomes) and not outcomes["failed"]:
        outcomes["failed"] = 1
    line = (
        f"{part.file}: {', '.join(f'{n} {each}' for each, n in outcomes.items())} in {time.monotonic() - began:.0f} s"
    )
    return outcomes, f"{output}\n{line}" if outcomes["failed"] else line


def _outcome(test: ElementTree.Element) -> str:
    if test.find("skipped[@type='pytest.xfail']") is not None:
        return "failed as expected"
    return "failed" if any(each.tag in ("failure", "error", "skipped") for each in test) else "passed"


def _parts(only: tuple[str, ...], smoke: bool) -> list[Part]:
    by_file = {part.file: part for part in PARTS}
    chosen = [by_file.get(test.partition("::")[0], Part(test))._replace(file=test) for test in only]
    quickest = [part._replace(options=part.options + part.smoke_options) for part in PARTS if part.smoke]
    return chosen or (quickest if smoke else list(PARTS))


def _prepared(parts: list[Part]) -> list[Part]:
    """The parts that can run here. A guest cannot download, so whole machines are built before it boots."""
    with_machines = [part.file for part in parts if part.machines]
    if not with_machines:
        return parts
    if reason := why_no_bed():
        click.echo(f"{', '.join(with_machines)}: left out, because {reason}")
        return [part for part in parts if not part.machines]
    packages.deb(DEBIAN)
    return parts


@click.command()
@click.option("--smoke", is_flag=True, help="Run only the quickest parts.")
@click.option("--kernel", type=click.Choice(["host", "user-mode", "qemu"]), help="Default: the first one that works.")
@click.argument("only", nargs=-1)
def main(smoke: bool, kernel: str | None, only: tuple[str, ...]) -> None:
    """Run the tests on a kernel with WireGuard. ONLY are files or tests, as pytest names them."""
    try:
        runner, at_once = _choose(kernel)
    except NoGuestError as error:
        raise click.ClickException(f"no kernel with WireGuard can be had: {error}") from error
    parts = _prepared(_parts(only, smoke))
    BUILD.mkdir(exist_ok=True)
    os.environ.setdefault("SMEG_HOSTS_COUNT", str(RANDOM_HOSTS))
    processors: SimpleQueue[int] = SimpleQueue()
    for processor in sorted(os.sched_getaffinity(0)):
        processors.put(processor)
    total: Counter[str] = Counter()
    pool = ThreadPoolExecutor(at_once)
    try:
        for done in as_completed(map(partial(pool.submit, _run, runner, processors), parts)):
            outcomes, text = done.result()
            total += outcomes
            click.echo(text)
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
    click.echo(f"{total['passed']} passed, {total['failed']} failed")
    sys.exit(1 if total["failed"] or not parts else 0)


if __name__ == "__main__":
    main()
