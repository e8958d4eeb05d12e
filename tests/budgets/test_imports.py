"""How many of the project's modules each program imports. Each module costs time at the start, and then memory."""

import os
import pty
import re
import subprocess
import sys
from collections import Counter
from pathlib import Path

from actors.host.edges import table_holder
from scenarios.real.hosts import World
from tests.budgets.judging import check
from tests.cli.commands import STATUS, process
from tests.cli.complete_answers import CompleteAnswers
from tests.helpers.canned_daemon import canned_daemon
from tests.helpers.nodes import GENEROUS, ask_daemon, daemon_answers, wait_for

HEADROOM = 0.01
VERBOSE = {"PYTHONVERBOSE": "1"}
"""Python then reports each import on standard error."""
OF_THE_DAEMON = {"pyroute2", "smeg.config", "smeg.crdt", "smeg.documents.records", "smeg.messages", "yaml"}
# The helper is a fork of the daemon, so it starts with the modules that are loaded at this call.
UNTIL_THE_FORK = """
import sys
from actors.root_helper import privilege_separation
from actors.program import main
privilege_separation.separate_privileges = lambda *arguments: sys.exit("forked")
main()
"""
LIST_DATACLASSES = """
import sys
import actors.program, actors.daemon
for name, module in sys.modules.items():
    for value in vars(module).values() if name.startswith(("smeg.", "actors.")) else ():
        if isinstance(value, type) and value.__module__ == name and "__dataclass_fields__" in vars(value):
            print(value.__name__)
"""
# The installed service writes /etc/hosts, but has no DNS server.
IMPORT_THE_SERVICE = "import actors.daemon, actors.dns.hosts_actor"
COUNT_YAML_PARSES = """
import sys, yaml
from actors import daemon, program
parses, parse = [], yaml.SafeLoader.get_single_node
yaml.SafeLoader.get_single_node = lambda loader: parses.append(loader) or parse(loader)
daemon.run = lambda *arguments: print(len(parses))
program.main()
"""
# Exits between the imports and the start of the actors.
PRINT_ANNOTATIONS = """
import sys
from actors import program
program.use_one_arena = lambda: sys.exit(repr(sys.modules["actors.daemon"].run.__annotations__))
program.main()
"""


def modules(report: str) -> Counter[str]:
    return Counter(set(re.findall(r"import '((?:smeg|actors|scenarios)(?:\.\w+)*)' #", report)))


def libraries(report: str) -> Counter[str]:
    # The modules before the project's first module depend on the installation.
    _, since_first = re.split(r"import '(?:smeg|actors)' #", report, maxsplit=1)
    packages = set(re.findall(r"import '([a-z]\w*)[\w.]*' #", since_first))
    return Counter(packages - sys.stdlib_module_names - {"smeg", "actors"})


def test_the_root_helper(tmp_path: Path) -> None:
    command = [sys.executable, "-v", "-c", UNTIL_THE_FORK, "--clean-up", "--state-dir", tmp_path]
    report = subprocess.run(command, capture_output=True, text=True, errors="replace", timeout=GENEROUS).stderr
    assert "forked" in report.splitlines(), report
    check({"modules-of-root-helper": modules(report)}, HEADROOM)


def test_the_table_holder() -> None:
    folder = str(Path(table_holder.__file__).parent)
    command = [sys.executable, "-ISBv", "-c", f"import sys; sys.path.append({folder!r}); import table_holder"]
    report = subprocess.check_output(command, stderr=subprocess.STDOUT, text=True, errors="replace", timeout=GENEROUS)
    loaded = set(re.findall(r"import '(\w+)' #", report))
    assert loaded & {"ctypes", "collections", "contextlib", "re", "typing"} == {"ctypes"}


def test_the_dataclasses_of_the_daemon() -> None:
    """A dataclass compiles its methods at each start, which takes longer than loading a module. A struct does not."""
    names = subprocess.check_output([sys.executable, "-c", LIST_DATACLASSES], text=True, timeout=GENEROUS)
    check({"dataclasses-of-daemon": Counter(names.split())}, 0)


def test_the_libraries_of_the_service() -> None:
    """`cryptography` would take 9 MiB, and dnspython 4 MiB."""
    command = [sys.executable, "-v", "-c", IMPORT_THE_SERVICE]
    report = subprocess.check_output(command, stderr=subprocess.STDOUT, text=True, errors="replace", timeout=GENEROUS)
    check({"libraries-of-service": libraries(report)}, 0)


def test_the_configuration_is_parsed_once(tmp_path: Path) -> None:
    """Each pass over the file of `smeg-cli config init` takes as long as loading thirty modules."""
    (file := tmp_path / "node.yaml").write_text(f"stateDir: {tmp_path}/state\n")
    command = [sys.executable, "-c", COUNT_YAML_PARSES, "--config", file]
    assert subprocess.check_output(command, text=True, timeout=GENEROUS) == "1\n"


def test_the_daemon_keeps_no_annotations_of_functions(tmp_path: Path) -> None:
    """They would take 5 MiB."""
    (file := tmp_path / "node.yaml").write_text(f"stateDir: {tmp_path}/state\n")
    command = [sys.executable, "-c", PRINT_ANNOTATIONS, "--config", file]
    assert subprocess.run(command, capture_output=True, text=True, timeout=GENEROUS).stderr == "{}\n"


def test_the_libraries_of_status_on_a_terminal(tmp_path: Path) -> None:
    """A library such as rich costs more time than all of the project's own modules together."""
    terminal, end = pty.openpty()
    with canned_daemon(tmp_path / "run" / "control.sock") as daemon, open(terminal), open(end) as output:
        daemon.answers = CompleteAnswers(status=STATUS)
        with process(daemon.path, "status", stdout=output, env={**os.environ, **VERBOSE, "COLUMNS": "60"}) as status:
            report = status.communicate(timeout=GENEROUS)[1].decode(errors="replace")
    assert status.returncode == 0
    check({"libraries-of-status": libraries(report)}, 0)


def test_a_daemon_with_a_mesh_and_the_command_status(world: World) -> None:
    host = world.host("one")
    (host.folder / "node.yaml").write_text("stateDir: /run/home/state\nbackend: dry-run\n")
    daemon = host.start(["smeg-node", "--config", "node.yaml"], env=VERBOSE)
    wait_for("the daemon answers", lambda: daemon_answers(host), 10)
    ask_daemon(host, "new-mesh", name="home")
    status = host.run(["smeg-cli", "--timeout", f"{GENEROUS:g}", "status"], env=VERBOSE, timeout=GENEROUS, check=False)
    assert "home" in status.stdout, status.stderr
    daemon.kill9()
    log = (host.folder / "smeg-node.log").read_text(errors="replace")
    assert "import 'pyroute2.iproute'" not in log, "pyroute2's own sockets cost 7 MiB"
    check({"modules-of-daemon": modules(log), "modules-of-status": modules(status.stderr)}, HEADROOM)


def test_commands_that_only_list_leave_the_code_of_the_daemon_alone(world: World) -> None:
    host = world.host("listing")
    (host.folder / "node.yaml").write_text("stateDir: /run/home/state\nbackend: dry-run\n")
    host.start(["smeg-node", "--config", "node.yaml"])
    wait_for("the daemon answers", lambda: daemon_answers(host), 10)
    ask_daemon(host, "new-mesh", name="home")
    lists = ("device list", "name list", "list-tokens", "owners", "history", "shares", "rules show", "why 192.0.2.1")
    for line in (*lists, "status --socket /run/home/none"):
        command = ["smeg-cli", "--timeout", f"{GENEROUS:g}", *line.split()]
        result = host.run(command, env=VERBOSE, timeout=GENEROUS, check=False)
        loaded = set(re.findall(r"import '([\w.]+)' #", result.stderr))
        assert (result.returncode, loaded & OF_THE_DAEMON) == (int("--socket" in line), set()), line
