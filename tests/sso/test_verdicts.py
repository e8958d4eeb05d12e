"""How the answers of successive rounds are judged. Each letter is one person."""

import pytest

from smeg.errors import Problem
from smeg.sso.people import Person
from smeg.sso.provider import GRANT_REFUSED, REFRESH_CRASHED, REFRESH_REJECTED
from smeg.sso.verdicts import Answer, Judge
from smeg.util.replacing import replace

CODES = {"g": GRANT_REFUSED, "4": REFRESH_REJECTED, "5": REFRESH_CRASHED, "-": "provider-failed"}


@pytest.mark.parametrize(
    ("rounds", "last"),
    [
        ("gg+", "FFC"), ("44+", "FFC"), ("gg++", "RRCC"), ("g", "R"),  # After a start.
        ("+++ gg+", "RRC"), ("+++ 44+ 44+", "SSC"), ("+++ 555 555", "UUU"), ("4 4", "U"),  # Without an outage.
        ("+++ --- gg+", "FFC"), ("+++ asleep ggg", "FFF"), ("+++ --- g++", "RCC"), ("--+++ gg+++", "RRCCC"),
        ("--g", "UUU"), ("--g ggg", "FFF"), ("-gg g", "F"), ("--g --g", "UUR"),  # It ends within a round.
        ("+++ ggg", "DDD"), ("++++ 555+", "DDDC"), ("++++++ ggg+++", "RRRCCC"),  # The user directory fails.
        ("++++ -+++ ggg+", "DDDC"),  # One missing answer is no outage.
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


HISTORIES = {
    "a": {},  # Accepted.
    "n": {"signed_in": 1500},  # Has signed in since the last round.
    "f": {"is_frozen": True, "rejected_since": 500},
    "t": {"thawed": 600},  # Has passed with her old token since that freeze.
    "e": {"thawed": 400},  # The same after an earlier freeze.
}


def judged(judge, histories, letters):
    answers = []
    for number, (history, letter) in enumerate(zip(histories, letters, strict=True)):
        person = replace(Person("i", str(number), "", 0, {}, {}, "token"), **HISTORIES[history])
        answers.append(Answer(person, Problem(CODES[letter], "", "") if letter in CODES else None))
    return "".join(each.name[0] for each in judge.judge(answers, 1900).values())


@pytest.mark.parametrize(
    ("histories", "letters", "verdicts"),
    [
        ("ttff", "++g5", "CCRR"), ("ttfff", "++ggg", "CCFFF"),  # Half of them have to pass.
        ("ffff", "gg++", "FFCC"), ("ttfff", "+++gg", "CCCRR"),  # The directory returns within a round.
        ("ttf", "ggg", "FFF"), ("ttf", "++-", "CCF"),  # It fails again, or there is no answer.
        ("nnf", "++g", "CCF"), ("eef", "++g", "CCF"),  # These say nothing about the old tokens.
    ],
)  # fmt: skip
def test_a_frozen_person_is_refused_once_half_of_the_frozen_have_passed(histories, letters, verdicts):
    assert judged(Judge(1000), histories, letters) == verdicts


def test_a_failed_directory_freezes_a_person_who_has_just_signed_in():
    assert judged(Judge(1000), "aan", "ggg") == "FFD"


@pytest.mark.parametrize(("letters", "verdicts"), [("ggggg", "FFFDD"), ("+++g+", "CCCRC")])
def test_a_rejection_right_after_a_freeze_joins_it_only_while_the_fault_lasts(letters, verdicts):
    judge = Judge(1000)
    judged(judge, "aaaaa", "+++++")
    assert judged(judge, "aaaaa", "ggg++") == "DDDCC"
    assert judged(judge, "fffaa", letters) == verdicts


def test_a_missed_answer_is_no_excuse_while_the_others_are_doubted():
    judge = Judge(1000)
    judged(judge, "aaaaa", "+++++")
    assert judged(judge, "aaaaa", "ggg-+") == "DDDUC"
    assert judged(judge, "fffaa", "gggg+") == "FFFDC"
