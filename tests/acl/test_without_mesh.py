"""Rules and set-up files are checked without a daemon, and each error has its line."""

import pytest

from smeg.acl.without_mesh import check_without_mesh
from smeg.client.setup import preview
from smeg.client.setup.reading import read_setup

RULES = """allow:
  - {from: [user:ada, mesh:lab], to: tag:db, ports: 5432}
  - {from: laptop, to: [nas, 192.168.1.0/24]}
  - {from: tag:staff, to: internet, via: gate}
  - {from: laptop, to: internet, via: all}
tests:
  - {%s}
"""


@pytest.mark.parametrize(
    ("test", "outcome"),
    [
        ("from: user:ada, to: tag:db, port: 5432, reach: yes", ""),
        ("from: user:ada, to: tag:db, port: 5432, reach: no", "fails"),
        ("from: user:ada, to: tag:db, port: 22, reach: yes", "fails"),
        ("from: laptop, to: 192.168.1.7, reach: yes", ""),
        ("from: laptop, to: nas, reach: no", "fails"),
        ("from: tag:staff, to: internet, via: gate, reach: yes", ""),
        ("from: laptop, to: db1, port: 5432, reach: yes", "undecided"),
    ],
)
def test_a_test_fails_only_if_it_fails_in_every_mesh(test, outcome):
    mistakes, warnings = check_without_mesh(RULES % test)
    found = {"fails": [line for line, _ in mistakes], "undecided": [line for line, _ in warnings]}
    assert {name: lines for name, lines in found.items() if lines} == ({outcome: [7]} if outcome else {})


@pytest.mark.parametrize(
    ("text", "line", "words"),
    [
        ("", 1, "is empty"),
        ("rules:\nrecords: {}", 1, "rules: none"),
        ("records: {}\nallow: []", 2, "under `rules:`"),
        ("splitdns: {}", 1, "did you mean splitDns"),
        ("# x\nrules: |\n  allow:\n    - {ports: htp}\n", 4, "htp"),
        ("records: {}\nrules:\n  # x\n  allow:\n    - {form: a, to: b}\n# y\nservices: {}", 5, "did you mean from"),
        ("records:\n  a b: nas", 2, "not a DNS name"),
        ("records:\n  wiki: {site: x}", 2, "has no target"),
        ("records:\n  wiki: [a, b]", 2, "is a list"),
        ("services:\n  git: {servedBy: a, ports: 22}\nrecords:\n  Git: a", 4, "set twice"),
        ("services:\n  git:\n    servedBy: a, b\n    ports: 22", 3, "[a, b]"),
        ("services:\n  git: {servedBy: a, ports: 80, 443}", 2, "[ ] around"),
        ("services:\n  git: {servedBy: a}", 2, "ports"),
        ("services:\n  a.org: {servedBy: a, ports: 1}", 2, "single label"),
        ("records:\n  wiki: 300.1.1.1", 2, "not an IPv4 address"),
        ("splitDns:\n  lan: x:99999", 2, "not a port"),
        ("services:\n  git: {servedBy: a, ports: 1, failback: yes, balance: yes}", 2, "excludes"),
    ],
)
def test_a_mistake_in_a_setup_names_its_line_and_its_cause(text, line, words):
    (mistake,) = preview.check_without_mesh(text)["mistakes"]
    assert (mistake["line"], words in mistake["message"]) == (line, True), mistake


@pytest.mark.parametrize("ending", ["", "\n", "\n# the names\nrecords: {}\n"])
@pytest.mark.parametrize("line_break", ["\n", "\r\n"])
def test_nested_rules_keep_their_comments(ending, line_break):
    text = f"rules:\n    # first\n    allow:\n      - {{from: a}}  # second{ending}".replace("\n", line_break)
    assert read_setup(text).rules.text == "# first\nallow:\n  - {from: a}  # second"
