"""Hosts whose clocks are wrong by years can join and come back after a restart. A message says how to set their
clocks."""

import subprocess

import pytest

from smeg.errors import LocalError
from smeg.problems.clock_check import clock_correction_hint, skew_text
from tests.mesh.worlds import DAY, UntracedWorld, codes, started_world


@pytest.mark.slow
@pytest.mark.parametrize("ahead", [-20_000 * DAY, -400 * DAY, 400 * DAY, 90_000 * DAY])
def test_a_host_joins_and_comes_back_whatever_its_clock_shows(ahead: int) -> None:
    world = started_world(3, 4)
    *right, wrong = world.hosts
    wrong.runtime.wall_error = max(ahead, 1000 - wrong.runtime.wall())
    world.form()
    everybody = dict.fromkeys((host.name for host in world.hosts), "alive")
    assert world.run(60.0, lambda: all(host.members("demo") == everybody for host in world.hosts))
    wrong.kill()
    wrong.start()
    assert world.run(60.0, lambda: all(host.members("demo") == everybody for host in world.hosts))
    assert world.run(60.0, lambda: "clock-differs" in codes(wrong))
    # NTP sets the clock.
    wrong.runtime.wall_error = 0
    assert world.run(60.0, lambda: not codes(wrong))
    assert wrong.members("demo") == everybody
    expires = {row["expires"] // DAY for row in right[0].dashboard.members("demo")["members"] if row["name"] != "host1"}
    assert max(expires) - min(expires) <= 1


def test_an_expired_token_is_named_as_such_where_nobody_answers() -> None:
    world = UntracedWorld(3, 2)
    world.start()
    admin, joiner = world.hosts
    admin.ask("new-mesh", name="demo")
    token = admin.ask("invite", mesh="demo", expires=60)["token"]
    world.run(100.0)
    admin.crash()
    with pytest.raises(LocalError, match="this token expired on"):
        joiner.ask("join-mesh", token=token)


@pytest.mark.parametrize(
    ("ahead", "in_words"), [(-20_000 * DAY, "55 years behind"), (3 * DAY, "3 days ahead"), (-90, "90 seconds behind")]
)
def test_the_command_that_sets_a_clock_is_understood(ahead: int, in_words: str) -> None:
    assert skew_text(ahead) == in_words
    change = clock_correction_hint(ahead).split("'")[1]
    shown = [subprocess.check_output(["date", "--utc", "-d", text, "+%s"]) for text in ("now", change)]
    assert abs(int(shown[1]) - int(shown[0]) + ahead) <= 5
