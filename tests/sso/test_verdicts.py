"""How the answers of successive rounds are judged. Each letter is one person."""

import pytest

from smeg.errors import Problem
from smeg.sso.people import Person
from smeg.sso.provider import GRANT_REFUSED, REFRESH_CRASHED, REFRESH_REJECTED
from smeg.sso.verdicts import Answer, Judge

CODES = {"g": GRANT_REFUSED, "4": REFRESH_REJECTED, "5": REFRESH_CRASHED, "-": "provider-failed"}


@pytest.mark.parametrize(
    ("rounds", "last"),
    [
        ("gg+", "FFC"), ("44+", "FFC"), ("gg++", "RRCC"), ("g", "R"),  # After a start.
        ("+++ gg+", "RRC"), ("+++ 44+ 44+", "SSC"), ("+++ 555 555", "UUU"), ("4 4", "U"),  # Without an outage.
        ("+++ --- gg+", "FFC"), ("+++ asleep ggg", "FFF"), ("+++ --- g++", "RCC"), ("--+++ gg+++", "RRCCC"),
        ("--g", "UUU"), ("--g ggg", "FFF"), ("-gg g", "F"), ("--g --g", "UUR"),  # It ends within a round.
    ],
)  # fmt: skip
def test_the_verdicts_of_the_last_round(rounds, last):
    judge = Judge(now := 1000)
    for letters in rounds.split():
        now += 9000 if letters == "asleep" else 900
        if letters != "asleep":
            errors = (Problem(CODES[each], "", "") if each in CODES else None for each in letters)
            answers = [Answer(Person("i", str(n), "", 0, {}, {}, "token"), error) for n, error in enumerate(errors)]
            judge.begin(now, interval=900)
            verdicts = judge.judge(answers, now)
    assert "".join(each.name[0] for each in verdicts.values()) == last
