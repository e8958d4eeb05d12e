"""An error in work that nobody has asked for is a problem in `status`, and the mesh goes on."""

import pytest

from actors.mesh.admin import invitations
from actors.mesh.admin.invitations import TokenExpiry
from actors.mesh.admin.member_confirmation import MemberConfirmer
from actors.mesh.background_tasks import RETRY_AFTER_SECONDS, BackgroundTasks
from actors.mesh.publisher import Publisher
from smeg.errors import LocalError
from smeg.util.schedule import Schedule
from tests.mesh.worlds import codes, quick_mesh, started_world


@pytest.mark.slow_variations
@pytest.mark.parametrize("worker", [TokenExpiry, MemberConfirmer, Publisher])
def test_an_error_is_a_problem_until_the_work_succeeds(worker: type, monkeypatch: pytest.MonkeyPatch) -> None:
    failures: list[float] = []
    act = worker.act

    def failing_twice(self: object, schedule: Schedule) -> list[object]:
        if len(failures) == 2:
            return act(self, schedule)
        failures.append(schedule.now)
        raise LocalError("too-large", "it does not fit")

    world = quick_mesh(3, 1)
    (admin,) = world.hosts
    monkeypatch.setattr(worker, "act", failing_twice)
    for _ in range(3):
        assert admin.ask("invite", mesh="demo")["token"]
        world.run(RETRY_AFTER_SECONDS / 2)
        assert codes(admin) == {"too-large"}
    assert world.run(RETRY_AFTER_SECONDS, lambda: not codes(admin))


def test_a_bug_is_not_hidden() -> None:
    with pytest.raises(IndexError):
        BackgroundTasks("demo").run(lambda schedule: [][0], Schedule(0.0))


@pytest.mark.slow
@pytest.mark.parametrize(("leaving", "is_ended"), [(2, True), (0, False)])
def test_a_token_expires_that_has_had_more_users_than_a_list_can_hold(
    leaving: int, is_ended: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(invitations, "MAX_LIST_ENTRIES", 2)
    world = started_world(5, 4)
    admin, *users = world.hosts
    admin.ask("new-mesh", name="demo")
    token = admin.ask("invite", mesh="demo", uses=10, expires=60)["token"]
    for host in users:
        host.ask("join-mesh", token=token)
    for host in users[:leaving]:
        host.ask("leave-mesh", mesh="demo")
    world.run(90.0)
    staying = [admin, *users[leaving:]]
    for host in staying:
        assert host.members("demo") == {each.name: "alive" for each in staying}
        assert codes(host) == set()
    assert ("it had expired" in str(admin.ask("history", mesh="demo"))) == is_ended
