"""A state becomes that of its new machine after a week of running without a duplicate."""

from functools import partial

from actors.node.machine_adoption import HOUR, MachineAdoption
from smeg import messages as m
from smeg.model.storage.machine import HOURS_UNTIL_ADOPTION, MachineChange
from smeg.util.schedule import act_until_settled

NEARLY_ADOPTED = MachineChange("original", is_other_machine=True, hours_alone=HOURS_UNTIL_ADOPTION - 2)


def test_the_hours_of_earlier_daemons_count_towards_the_week() -> None:
    adoption = MachineAdoption(NEARLY_ADOPTED, 0.0)
    act = partial(adoption.act, has_duplicate=False)
    assert act_until_settled(act, HOUR) == ([m.SaveHoursAlone(HOURS_UNTIL_ADOPTION - 1)], 2 * HOUR)
    assert adoption.original_host == "original"
    assert act_until_settled(act, 2 * HOUR)[0] == [m.SaveHoursAlone(HOURS_UNTIL_ADOPTION)]
    assert adoption.original_host is None


def test_the_week_begins_again_when_a_duplicate_is_gone() -> None:
    adoption = MachineAdoption(NEARLY_ADOPTED, 0.0)
    act = partial(adoption.act, has_duplicate=True)
    assert act_until_settled(act, 1.0)[0] == [m.SaveHoursAlone(0)]
    assert act_until_settled(act, 1000 * HOUR)[0] == []
    assert act_until_settled(partial(adoption.act, has_duplicate=False), 1001 * HOUR)[0] == [m.SaveHoursAlone(1)]
