"""Daemons come back by themselves, with the same keys and memberships, after a damaged database, a kill or malformed
messages. A join that was interrupted is either complete or has left nothing behind."""

import random
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from functools import partial
from typing import Any

import pytest

from smeg.errors import LocalError
from tests.daemons.malformed import curve_key, send_malformed
from tests.helpers.loopback import Daemon, daemon_factory, form_mesh
from tests.helpers.nodes import PATIENCE, all_at_once, wait_for

pytestmark = pytest.mark.slow

ASIDE = re.compile(r"\.left-|\.damaged-")
"""The mark of folders of meshes in which the node no longer is."""
NOT_RUNNING = ("daemon-not-running", "daemon-stopped")
Pair = tuple[Daemon, Daemon]


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    """Two members of `paris` and `rome`. Each has made one of these meshes."""
    folder = tmp_path_factory.mktemp("d")
    with daemon_factory() as make:
        first, second = (make(folder / name) for name in ("first", "second"))
        all_at_once(daemon.start for daemon in (first, second))
        form_mesh("paris", first, second)
        form_mesh("rome", second, first)
        wait_for("they know each other", lambda: all_alive((first, second)), 15)
        yield first, second


def all_alive(pair: Pair) -> bool:
    """Whether both daemons know exactly these two members in both meshes, and both as alive."""
    alive = {daemon.name: "alive" for daemon in pair}
    return all(
        {name: row["state"] for name, row in daemon.members(mesh).items()} == alive
        for daemon in pair
        for mesh in ("paris", "rome")
    )


def addresses(daemon: Daemon, mesh: str) -> dict[str, str]:
    return {name: row["address"] for name, row in daemon.members(mesh).items()}


def first_answer(daemon: Daemon, command: str, **arguments: object) -> dict[str, Any]:
    """The first answer of a daemon that has just been launched."""
    answers: list[dict[str, Any]] = []

    def answered() -> bool:
        try:
            answers.append(daemon.ask(command, **arguments))
        except LocalError as error:
            if error.problem.code not in NOT_RUNNING:
                raise
        return bool(answers)

    wait_for("it answers", answered, 20)
    return answers[0]


def test_malformed_messages_of_a_member_on_every_channel_change_nothing(pair: Pair) -> None:
    first, second = pair
    second.kill9()
    send_malformed(first, first.meshes()["paris"]["id"], curve_key(second))
    assert first.is_healthy_in("paris", "rome")


def test_the_first_answers_after_a_start_know_all_members(pair: Pair) -> None:
    first, second = pair
    address = addresses(first, "paris")["first"]
    second.kill9()
    second.launch()
    with ThreadPoolExecutor() as pool:
        members = pool.submit(first_answer, second, "members", mesh="pa")
        why = pool.submit(first_answer, second, "why", destination=address)
    assert {row["name"] for row in members.result()["members"]} == {"first", "second"}
    assert "first" in why.result()["name"]
    wait_for("both are alive", lambda: all_alive(pair), 15)
    assert all(daemon.is_healthy_in("paris", "rome") for daemon in pair)


def test_a_damaged_database_costs_no_key_and_no_membership(pair: Pair) -> None:
    first, second = pair
    before = addresses(first, "paris")
    keys = {path: path.read_bytes() for path in second.state.rglob("*.key")}
    assert second.stop() == 0
    (second.state / "state.db").write_bytes(random.Random(1).randbytes(8192))
    second.start()
    assert "database-damaged" in second.problems()
    problem = second.ask("status")["problems"][0]
    assert str(second.state / "state.db") in problem["message"]
    assert "keys are intact" in problem["hint"]
    assert second.meshes().keys() == {"paris", "rome"}
    wait_for("the members come back by themselves", lambda: all_alive(pair), 30)
    assert [addresses(daemon, "paris") for daemon in pair] == [before] * 2
    assert {path: path.read_bytes() for path in second.state.rglob("*.key")} == keys
    assert first.problems() == []


def test_kill_9_during_a_join_leaves_the_node_in_the_mesh_or_not_at_all(pair: Pair) -> None:
    first, second = pair
    form_mesh("oslo", first)
    token = first.invite("oslo")
    with ThreadPoolExecutor(1) as pool:
        joining = pool.submit(second.ask, "join-mesh", token=token)
        # The folder of the mesh is written before the join is complete.
        while len(second.mesh_folders()) == 2 and not joining.done():
            wait([joining], 0.002)
        second.kill9()
        refused = joining.exception(10 * PATIENCE)
    assert refused is None or isinstance(refused, LocalError)

    second.start()
    if "oslo" not in second.meshes():
        assert refused is not None, "a node whose join was acknowledged is a member"
        wait_for("its other meshes work", lambda: second.is_healthy_in("paris", "rome"), 10)
        # The token is valid for one node only. The same node may use it again after the crash.
        second.ask("join-mesh", token=token)
    wait_for("it works, and no earlier damage is reported", lambda: second.is_healthy_in("paris", "rome", "oslo"), 10)
    wait_for("it is a member", lambda: first.members("oslo").get("second", {}).get("state") == "alive", 15)
    assert first.problems() == []


@pytest.mark.long
def test_kill_9_while_a_mesh_is_made_or_left(pair: Pair) -> None:
    _, daemon = pair
    with ThreadPoolExecutor(1) as pool:
        pool.submit(daemon.ask, "new-mesh", name="own")
        wait_for("the mesh is begun", lambda: "own" in daemon.meshes(), 10)
        daemon.kill9()
    daemon.start()
    wait_for("it is made, or was not", partial(settled_or_gone, daemon), 10)
    with ThreadPoolExecutor(1) as pool:
        wait([pool.submit(daemon.ask, "leave-mesh", mesh="paris")], 0.05)
        daemon.kill9()
    daemon.start()
    wait_for("it is left, or was not", partial(settled_or_gone, daemon), 10)
    wait_for("it leaves all meshes", partial(leaves_all, daemon), 10)
    assert set(daemon.problems()) <= {"mesh-damaged", "authority-kept"}
    wait_for("its folders are put aside", lambda: all(map(ASIDE.search, daemon.mesh_folders())), 10)


def leaves_all(daemon: Daemon) -> bool:
    """False while the actors of a mesh are still starting or stopping."""
    try:
        for mesh in daemon.meshes():
            daemon.ask("leave-mesh", mesh=mesh)
    except LocalError as error:
        if error.problem.code not in ("mesh-not-ready", "unknown-mesh"):
            raise
        return False
    return daemon.meshes() == {}


def settled_or_gone(daemon: Daemon) -> bool:
    try:
        return all(row["state"] == "active" for row in daemon.meshes().values())
    except LocalError:
        return False
