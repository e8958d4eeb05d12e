"""`rules apply` asks before access is lost, and `rules undo` returns to the previous rules."""

import pytest

from tests.cli.questions import at_terminal
from tests.helpers.loopback import daemon_factory, form_mesh
from tests.helpers.nodes import all_at_once, wait_for

pytestmark = pytest.mark.slow
SSH, BOTH = "allow: [{from: laptop, to: web, ports: 22}]", "allow: [{from: laptop, to: web, ports: [22, 80]}]"


@pytest.fixture(scope="module")
def laptop(tmp_path_factory):
    folder = tmp_path_factory.mktemp("undo")
    with daemon_factory() as make:
        laptop, web = make(folder / "laptop"), make(folder / "web")
        all_at_once([laptop.start, web.start])
        form_mesh("home", laptop, web)
        wait_for("web is known", lambda: "web" in laptop.members("home"), 20)
        yield laptop


def rules_of(daemon):
    return (daemon.ask("rules", mesh="home")["text"] or "").partition("\n")[0]


def test_only_a_loss_needs_a_yes_and_undo_always_does(laptop, tmp_path):
    for name, text in (("ssh", SSH), ("both", BOTH)):
        (tmp_path / name).write_text(text)
    for typed, answer, rules in (
        (f"apply {tmp_path}/ssh", b"n\n", ""),
        (f"apply {tmp_path}/ssh", b"y\n", SSH),
        (f"apply {tmp_path}/both", b"n\n", BOTH),
        ("undo", b"y\n", SSH),
        ("undo", b"n\n", SSH),
    ):
        _, said = at_terminal(laptop, f"rules {typed}", answer)
        assert rules_of(laptop) == rules, said
    assert "laptop gains" in said


def test_a_script_undoes_rules_only_with_yes(laptop):
    laptop.does("rules", "remove")
    laptop.does("rules", "apply", "-", input=SSH)
    assert laptop.refuses("rules", "undo").code == "no-trial"
    for rules in ("", SSH):
        laptop.does("rules", "undo", "--yes")
        assert rules_of(laptop) == rules


def test_a_guest_keeps_only_her_reach_with_all_and_without_rules(laptop):
    laptop.does("grant", "web", "--tag", "guest", "--owner", "priya")
    laptop.does("grant", "--owner", "priya", "--reach", "laptop:80")
    laptop.does("rules", "apply", "-", input="allow: [{from: all}]")
    for _ in range(2):
        assert "the reach of priya has laptop:80" in laptop.cli("why", "web", "laptop", "--port", "80")[1]
        assert "--reach laptop:22" in laptop.cli("why", "web", "laptop", "--port", "22")[1]
        assert "the guest machines of priya reach laptop:80" in at_terminal(laptop, "rules status", b"")[1]
        laptop.does("rules", "remove")
    laptop.does("revoke", "web", "--tag", "guest", "--owner", "priya")


def test_undo_finds_a_renamed_machine_that_only_the_previous_rules_call_by_its_old_name(laptop):
    laptop.does("rules", "apply", "-", input=SSH)
    laptop.does("rename", "desk")
    wait_for("the new name is known", lambda: "desk" in laptop.members("home"), 20)
    laptop.does("rules", "apply", "-", input=BOTH.replace("laptop", "desk"))
    assert "laptop: is now called desk" in at_terminal(laptop, "rules undo", b"y\n")[1]
    assert rules_of(laptop) == SSH
    laptop.does("rename", "laptop")
    wait_for("the old name is back", lambda: "laptop" in laptop.members("home"), 20)
