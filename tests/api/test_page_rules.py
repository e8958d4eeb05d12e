"""The form in the tab Rules writes rules that a real daemon accepts."""

import pytest

from tests.api.api_service import api_service
from tests.api.pages import open_rules, opened, press, rules_text
from tests.helpers.loopback import daemon_factory, form_mesh

pytestmark = pytest.mark.long


def add_rule(page, source, destination, ports):
    page.locator("[name=source]").select_option(source)
    page.locator("[name=destination]").select_option(destination)
    page.locator("[name=service]").select_option("custom")
    page.get_by_label("Port numbers").fill(ports)
    press(page, "Add rule")


def test_the_form_adds_rules_and_keeps_the_text(browser, tmp_path):
    with daemon_factory() as make:
        ada, other = make(tmp_path / "ada"), make(tmp_path / "all")
        ada.start()
        other.start()
        form_mesh("home", ada, other)
        node = ada.members("home")["all"]["node"]
        with api_service(ada.socket) as api, opened(browser, api, refused=[400]) as page:
            open_rules(page)
            # The rule of the example gives way, and a member that is called `all` does not stand for everybody.
            add_rule(page, node, "ada", "22, 8000 - 8100")
            page.get_by_text("What would change").wait_for()
            rules = [line for line in rules_text(page).input_value().splitlines() if line.startswith("  -")]
            assert rules == [f"  - {{from: {node}, to: ada, ports: [22, 8000-8100]}}"]

            mine = "groups:\n  büro: ada  # <b>mine</b>\nallow:\n- from: ada\n"
            rules_text(page).fill(mine)
            rules_text(page).blur()
            add_rule(page, "büro", "internet", "70000")
            page.get_by_role("alert").get_by_text("70000").wait_for()
            add_rule(page, "büro", "internet", "443")
            page.get_by_text("What would change").wait_for()
            assert page.locator(".lockout").count() == 0
            press(page, "Apply")
            page.get_by_text("Version 1 by ada").wait_for()
            added = "- {from: büro, to: internet, ports: 443}\n"
            assert ada.ask("rules", mesh="home")["text"] == f"{mine}{added}# version: 1\n"
