"""Release 9 would refuse everybody under `non-guests`, so the web UI's first rule keeps `all` while it is a member."""

import pytest

from tests.api.api_service import api_service
from tests.api.pages import open_rules, opened, press, rules_text
from tests.helpers.nodes import control_socket
from tests.released import programs
from tests.released.network import Node, side_by_side, until


@pytest.mark.long
def test_the_first_rule_changes_nobodys_access_and_the_page_says_why(world, browser, tmp_path_factory):
    release = programs.install(9, tmp_path_factory.mktemp("release"))
    admin = Node(world.host("admin"), "dry-run")
    old = Node(world.host("attic"), "dry-run", release)
    side_by_side(admin.start, old.start)
    admin.call("new-mesh", name="home")
    old.join("home", admin)
    until("it is known", lambda: "attic" in admin.members("home"))

    with api_service(control_socket(admin.host)) as api, opened(browser, api) as page:
        open_rules(page)
        page.get_by_role("combobox", name="Source").select_option("attic")
        page.get_by_role("combobox", name="Destination").select_option("admin")
        press(page, "Add rule")
        page.get_by_text("are upgraded or forgotten: attic").wait_for()
        page.get_by_text("Nobody gains or loses access").wait_for()
        assert "\n  - {from: all}\n  - {from: attic, to: admin, ports: ssh}\n" in rules_text(page).input_value()
    side_by_side(admin.stop, old.stop)
