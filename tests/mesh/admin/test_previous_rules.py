"""Which rules an admin keeps for `rules undo`."""

import pytest

from tests.mesh.worlds import quick_mesh, refusal

pytestmark = pytest.mark.slow
SSH, WEB, DNS = (f"allow: [{{from: all, ports: {port}}}]" for port in (22, 80, 53))


def previous(host):
    return host.ask("previous-rules", mesh="demo")["text"]


def test_each_admin_keeps_the_last_rules_outside_a_trial_also_across_a_restart():
    world = quick_mesh(1, 2)
    founder, other = world.hosts
    founder.ask("admin-add", mesh="demo", node=other.name)
    assert refusal(founder, "previous-rules").code == "no-trial"
    for command, arguments, expected in (
        ("rules-apply", {"text": SSH}, None),
        ("rules-apply", {"text": WEB}, SSH),
        ("rules-apply", {"text": DNS, "trial": 2}, SSH),
        ("rules-apply", {"text": DNS, "trial": 60}, SSH),
        ("rules-undo", {}, SSH),
        ("rules-apply", {"text": DNS, "trial": 60}, SSH),
        ("rules-confirm", {}, WEB),
        ("rules-remove", {}, DNS),
    ):
        founder.ask(command, mesh="demo", **arguments)
        world.run(4)
        assert (previous(founder), previous(other)) == (expected, expected), (command, arguments)
    founder.ask("rules-apply", mesh="demo", text=SSH)
    world.run(1)
    other.crash()
    founder.ask("rules-apply", mesh="demo", text=WEB, offline=True)
    other.start()
    world.run(10)
    assert previous(other) == SSH
