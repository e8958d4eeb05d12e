"""The name of a former member does not mean the member whose id begins like it, not even after a restart."""

import pytest

from smeg.documents.addresses import node_id
from smeg.errors import LocalError
from tests.mesh.worlds import UntracedWorld

pytestmark = pytest.mark.slow

COMMANDS = {"evict": {}, "forget": {}, "grant": {"tags": ["red"]}, "admin-add": {}, "admin-remove": {}, "identify": {}}


@pytest.mark.parametrize(("ending", "length"), [("evict", 2), ("leave", 4), ("evict", 5)])
def test_a_former_name_is_no_prefix_of_an_id(ending: str, length: int) -> None:
    world = UntracedWorld(7, 3)
    admin, former, other = world.hosts
    stale = former.configured_name = node_id(other.key)[:length]
    world.start()
    world.form()
    if ending == "evict":
        admin.ask("evict", mesh="demo", node=node_id(former.key))
    else:
        former.ask("leave-mesh", mesh="demo")
    for _ in ("at once", "after a restart"):
        world.run(3.0)
        for command, arguments in COMMANDS.items():
            with pytest.raises(LocalError, match="was the name of a former member"):
                admin.ask(command, mesh="demo", node=stale.upper(), **arguments)
        admin.kill()
        admin.start()
    world.run(3.0)
    assert admin.ask("evict", mesh="demo", node=node_id(other.key)[: length + 1])["evicted"] == other.name


def test_a_short_name_of_a_machine_that_has_left_means_that_machine() -> None:
    world = UntracedWorld(7, 3)
    admin, former, other = world.hosts
    former.configured_name = node_id(other.key)[:3]
    world.start()
    world.form()
    former.ask("leave-mesh", mesh="demo")
    world.run(3.0)
    assert admin.ask("evict", mesh="demo", node=former.configured_name)["node"] == node_id(former.key)
