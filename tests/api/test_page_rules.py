"""The tab Rules writes rules that a real daemon accepts, asks before it changes who has access, and can undo that."""

import pytest

from tests.api.api_service import api_service
from tests.api.pages import open_rules, opened, press, rules_text
from tests.helpers.loopback import daemon_factory, form_mesh
from tests.helpers.nodes import wait_for

pytestmark = pytest.mark.long


def add_rule(page, source, destination, ports):
    page.locator("[name=source]").select_option(source)
    page.locator("[name=destination]").select_option(destination)
    page.get_by_role("combobox", name="Ports").select_option("custom")
    page.get_by_label("Port numbers").fill(ports)
    press(page, "Add rule")


def confirm(page, button, reason):
    """Press a button, and then the one of the same name in the dialog that gives this reason for asking."""
    press(page, button)
    page.get_by_role("dialog").get_by_text(reason).first.wait_for()
    press(page, button)


def test_the_form_offers_exit_nodes_for_the_internet_and_keeps_via(browser, tmp_path):
    with daemon_factory() as make:
        ada = make(tmp_path / "ada")
        ada.start()
        form_mesh("home", ada)
        limited = "{from: ada, to: internet, via: tag:public}"
        with api_service(ada.socket) as api, opened(browser, api) as page:
            open_rules(page)
            assert not page.locator("[name=via]").is_visible()
            rules_text(page).fill(f"allow:\n  - {limited}\n")
            add_rule(page, "all", "internet", "443")
            assert page.locator("[name=via]").is_visible()
            added = "{from: all, to: internet, ports: 443, via: all}"
            wait_for("the rule is added", lambda: added in rules_text(page).input_value(), 5)
            assert limited in rules_text(page).input_value()


def test_the_form_adds_rules_and_keeps_the_text(browser, tmp_path):
    with daemon_factory() as make:
        ada, other = make(tmp_path / "ada"), make(tmp_path / "all")
        ada.start()
        other.start()
        form_mesh("home", ada, other)
        node = ada.members("home")["all"]["node"]
        with api_service(ada.socket) as api, opened(browser, api, refused=[400]) as page:
            open_rules(page)
            # Non-guests keep their access, and a member that is called `all` does not stand for everybody.
            add_rule(page, node, "ada", "22, 8000 - 8100")
            page.get_by_text("keeps the access that all machines have without rules").wait_for()
            rules = [line for line in rules_text(page).input_value().splitlines() if line.startswith("  -")]
            assert rules == ["  - {from: non-guests}", f"  - {{from: {node}, to: ada, ports: [22, 8000-8100]}}"]

            mine = "groups:\n  büro: ada  # <b>mine</b>\nallow:\n- from: ada\n"
            rules_text(page).fill(mine)
            rules_text(page).blur()
            add_rule(page, "büro", "internet", "70000")
            page.get_by_role("alert").get_by_text("70000").wait_for()
            add_rule(page, "büro", "internet", "443")
            page.get_by_text("What would change").wait_for()
            assert page.locator(".lockout").count() == 0
            confirm(page, "Apply", "will lose")
            page.get_by_text("Version 1 by ada").wait_for()
            added = "- {from: büro, to: internet, ports: 443}\n"
            assert ada.ask("rules", mesh="home")["text"] == f"{mine}{added}# version: 1\n"


def test_it_asks_before_a_machine_loses_access_and_undoes_changes(browser, tmp_path):
    with daemon_factory() as make:
        ada, nas, priya = (make(tmp_path / name) for name in ("ada", "nas", "priya"))
        for daemon in (ada, nas, priya):
            daemon.start()
        form_mesh("home", ada, nas, priya)

        def reaches_ada(source):
            return ada.ask("why", source=source, destination="ada", port="80")["allowed"]

        with api_service(ada.socket) as api, opened(browser, api, refused=[409]) as page:
            dialog = page.get_by_role("dialog")
            open_rules(page)
            rules_text(page).fill("allow:\n  - {from: [ada, nas]}\n")
            add_rule(page, "priya", "nas", "22")
            page.get_by_text("What would change").wait_for()
            # A preview is no confirmation.
            press(page, "Apply")
            dialog.get_by_text("priya will lose").first.wait_for()
            press(page, "Cancel")
            page.locator("main button:focus", has_text="Apply").wait_for()
            assert reaches_ada("priya")
            confirm(page, "Apply", "priya will lose")
            page.get_by_text("Version 1 by ada").wait_for()
            assert reaches_ada("nas")
            assert not reaches_ada("priya")

            press(page, "Remove all rules")
            dialog.get_by_text("priya will gain").first.wait_for()
            press(page, "Cancel")
            confirm(page, "Undo", "The mesh had no rules before")
            page.get_by_text("No rules. All traffic").wait_for()
            assert reaches_ada("priya")
            # The previous rules mean the same machine after it was renamed.
            nas.does("rename", "vault")
            wait_for("ada knows the name", lambda: "vault" in ada.members("home"), 20)
            confirm(page, "Undo", "priya will lose")
            page.get_by_text("Version 3 by ada").wait_for()
            assert not reaches_ada("priya")

            # `all` gives a guest nothing.
            ada.does("grant", "priya", "--tag", "guest")
            add_rule(page, "all", "ada", "80")
            page.get_by_text("Nobody gains or loses access").wait_for()
            press(page, "Apply")
            page.get_by_text("Version 4 by ada").wait_for()
            assert not reaches_ada("priya")

            ada.does("rules", "apply", "-", "--yes", "--confirm", "10m", input="allow: [{from: ada}]\n")
            press(page, "Roll back")
            page.get_by_text("The rules were rolled back").wait_for()

            # An undo applies only what its dialog has shown.
            press(page, "Undo")
            dialog.wait_for()
            ada.does("rules", "apply", "-", "--yes", input="allow: [{from: vault}]\n")
            press(page, "Undo")
            dialog.get_by_text("the rules have changed since").wait_for()
            assert not reaches_ada("priya")
            press(page, "Cancel")

            ada.does("rules", "apply", "-", "--yes", input="allow: [{from: ada}]\n")
            ada.does("evict", "vault", "--yes")
            press(page, "Undo")
            dialog.get_by_text("vault: its machine is gone, so it matches nobody").wait_for()


def test_enter_applies_the_preview_is_that_of_rules_diff_and_a_name_is_rebound(browser, tmp_path):
    with daemon_factory() as make:
        ada, old, new = (make(tmp_path / name) for name in ("ada", "nas", "spare"))
        for daemon in (ada, old, new):
            daemon.start()
        form_mesh("home", ada, old, new)
        ada.does("rules", "apply", "-", "--yes", input="allow: [{from: non-guests}]")
        with api_service(ada.socket) as api, opened(browser, api) as page:
            dialog = page.get_by_role("dialog")
            open_rules(page)
            tags = ", ".join(f"tag:{each}" for each in "abcdef")
            rules_text(page).fill(f"allow: [{{from: [ada, nas]}}, {{from: [{tags}], to: ada, ports: 80}}]")
            page.get_by_label("Roll back after").press("Enter")
            dialog.get_by_text("not checked: ").first.wait_for()  # These daemons record no connections.
            dialog.get_by_text("Show all").first.click()
            dialog.locator("details[open]", has_text="tag:f").wait_for()
            press(page, "Apply")
            page.get_by_text("Version 2 by ada").wait_for()

            ada.does("evict", "nas", "--yes")
            wait_for("the name is free", lambda: "nas" not in new.members("home"), 20)
            new.does("rename", "nas")
            rules_text(page).fill("allow: []")
            press(page, "Rebind nas…")
            dialog.get_by_text("nas will gain").first.wait_for()
            press(page, "Rebind")
            page.get_by_text("Version 3 by ada").wait_for()
            assert ada.ask("why", source="nas", destination="ada", port="22")["allowed"]
