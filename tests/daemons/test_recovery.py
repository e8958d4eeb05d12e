"""Daemons come back by themselves, with the same keys and memberships, after a damaged database, a kill or malformed
messages. A join that was interrupted is either complete or has left nothing behind."""

from __future__ import annotations

import random
import re
import select
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from smeg.errors import LocalError
from tests.daemons.malformed import curve_key, send_malformed
from tests.loopback import Daemon, daemon_factory, form_mesh
from tests.nodes import PATIENCE, all_at_once, wait_for

KILLS = 3
ASIDE = re.compile(r"\.left-|\.damaged-")
"""The mark of folders of meshes in which the node no longer is."""
NOT_RUNNING = ("daemon-not-running", "daemon-stopped")
Pair = tuple[Daemon, Daemon]


@pytest.fixture(scope="module")
def make() -> Iterator[Callable[..., Daemon]]:
    with daemon_factory() as made:
        yield made


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("d")


@pytest.fixture(scope="module")
def pair(make: Callable[..., Daemon], folder: Path) -> Pair:
    """Two members of `paris` and `rome`. Each has made one of these meshes."""
    first, second = (make(folder / name) for name in ("first", "second"))
    all_at_once(daemon.start for daemon in (first, second))
    form_mesh("paris", first, second)
    form_mesh("rome", second, first)
    wait_for("they know each other", lambda: all_alive((first, second)), 15)
    return first, second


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
    second.start()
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
    assert second.stop() == 0
    second.start()
    wait_for("the next start finds nothing wrong", lambda: second.is_healthy_in("paris", "rome"), 10)


def test_the_first_answers_after_a_start_know_all_members(pair: Pair) -> None:
    first, _ = pair
    address = addresses(first, "paris")["second"]
    first.kill9()
    first.launch()
    with ThreadPoolExecutor() as pool:
        members = pool.submit(first_answer, first, "members", mesh="pa")
        why = pool.submit(first_answer, first, "why", destination=address)
    assert {row["name"] for row in members.result()["members"]} == {"first", "second"}
    assert "second" in why.result()["name"]


@pytest.fixture(scope="module")
def killed_while_joining(pair: Pair, make: Callable[..., Daemon], folder: Path) -> list[tuple[Daemon, str]]:
    """Nodes that were killed at a random moment during a join or just after it, and run again. Each comes with its
    token."""
    chance = random.Random(17)
    moments = [0.0, *(chance.uniform(0.0, 0.08) for _ in range(KILLS - 2)), 0.5]
    victims = [make(folder / f"victim{number}") for number in range(KILLS)]
    tokens = [pair[0].invite("paris") for _ in victims]

    def kill(victim: Daemon, token: str, moment: float) -> None:
        victim.start()
        with ThreadPoolExecutor(1) as beside:
            joining = beside.submit(victim.ask, "join-mesh", token=token)
            select.select([], [], [], moment)
            victim.kill9()
            refused = joining.exception(10 * PATIENCE)
            assert refused is None or isinstance(refused, LocalError)
        victim.start()
        # A node whose join was acknowledged is a member.
        assert refused is not None or victim.meshes().keys() == {"paris"}

    all_at_once(partial(kill, *each) for each in zip(victims, tokens, moments, strict=True))
    return list(zip(victims, tokens, strict=True))


def test_kill_9_during_a_join_leaves_the_node_in_the_mesh_or_not_at_all(
    pair: Pair, killed_while_joining: list[tuple[Daemon, str]]
) -> None:
    first = pair[0]
    for victim, token in killed_while_joining:
        if not victim.meshes():
            assert victim.is_healthy_in()
            # The token is valid for one node only. The same node may use it again after the crash.
            victim.ask("join-mesh", token=token)
        wait_for("it works", lambda victim=victim: victim.is_healthy_in("paris"), 10)  # type: ignore[misc]
    names = {victim.name for victim, _ in killed_while_joining}
    wait_for("all are known", lambda: names <= first.members("paris").keys(), 15)
    states = {row["state"] for name, row in first.members("paris").items() if name in names}
    assert "quarantined" not in states
    assert first.problems() == []


def test_kill_9_while_a_mesh_is_made_or_left(killed_while_joining: list[tuple[Daemon, str]]) -> None:
    daemon, _ = killed_while_joining[-1]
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
