"""At a terminal, no command changes a member unasked that only a short prefix of its id has matched."""

from collections.abc import Iterator

import pytest

from tests.cli.commands import LONG, process
from tests.cli.questions import at_terminal
from tests.helpers.loopback import Daemon, daemon_factory, form_mesh

pytestmark = pytest.mark.slow

QUESTION = "but one id begins with it"


@pytest.fixture(scope="module")
def admin(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Daemon]:
    folder = tmp_path_factory.mktemp("prefixes")
    with daemon_factory() as make:
        daemons = [make(folder / name) for name in ("admin", "n1")]
        for daemon in daemons:
            daemon.start()
        form_mesh("home", *daemons)
        yield daemons[0]


def prefix(admin: Daemon, length: int = 3) -> str:
    return admin.members("home")["n1"]["node"][:length]


@pytest.mark.parametrize(
    "typed",
    [
        "evict {}",
        "forget {}",
        "grant {} --exit",
        "revoke {} --exit",
        "admin add {}",
        "admin remove {}",
        "upgrade {}:22",
    ],
)
def test_enter_alone_changes_nothing(admin: Daemon, typed: str) -> None:
    status, said = at_terminal(admin, typed.format(prefix(admin)), b"\n")
    assert (status != 0, QUESTION in said, "n1 (" in said, "done" in said) == (True, True, True, False), said


def test_yes_a_name_a_longer_prefix_and_a_script_go_on(admin: Daemon) -> None:
    for tag, text, asks in (("a", prefix(admin), True), ("b", "N1", False), ("c", prefix(admin, 4), False)):
        status, said = at_terminal(admin, f"grant {text} --tag {tag}", b"y\n")
        assert (status, QUESTION in said) == (0, asks), said
    with process(admin.socket, "grant", prefix(admin), "--tag", "d") as script:
        script.communicate(timeout=LONG)
    assert sorted(admin.members("home")["n1"]["tags"]) == ["a", "b", "c", "d"]
