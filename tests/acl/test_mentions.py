"""Following the advice for a line that names a person takes nobody else's access away, and gives nobody any."""

from smeg.acl.mentions import mentions

RULES = """\
groups:
  eng: [user:ada, user:bo]
  leads:
    - User:Ada
allow:
  - {from: eng, to: server}  # also for user:ada
  - {from: [user:ada, user:adam], to: nas}
  - to: nas
    from: user:ada
tests:
  - {from: user:ada, to: nas, reach: yes}
"""


def test_only_the_lines_that_spell_her_name_are_found_each_with_its_advice():
    assert [(each.line, each.text, each.advice) for each in mentions(RULES, ["user:ada"])] == [
        (2, "eng: [user:ada, user:bo]", "take only this person, or their machine, out of that list"),
        (4, "User:Ada", "replace this person in that group, which has nobody else"),
        (7, "{from: [user:ada, user:adam], to: nas}", "take only this person, or their machine, out of that list"),
        (9, "from: user:ada", "remove that whole rule"),
        (11, "{from: user:ada, to: nas, reach: yes}", "remove that test"),
    ]
