"""The web UI shows an error at its field, in words that name no option, command or route, and names as typed."""

import re

import pytest

from smeg.problems.catalogue import KINDS
from tests.api.api_service import api_service
from tests.api.pages import choose, open_rules, open_tab, opened, press, rules_text
from tests.helpers.loopback import daemon_factory, form_mesh

pytestmark = pytest.mark.long
FOREIGN = re.compile(r"--[a-z]|smeg-cli|/api/|Bearer|publicEndpoint|`")
REFUSED = (400, 401, 404, 405, 409, 422)


@pytest.fixture(scope="module")
def api(tmp_path_factory):
    folder = tmp_path_factory.mktemp("words")
    with daemon_factory() as make:
        ada, cy = make(folder / "ada"), make(folder / "cy")
        ada.start()
        cy.start()
        form_mesh("home", ada, cy)
        with api_service(ada.socket) as api:
            yield api


@pytest.fixture
def page(browser, api):
    with opened(browser, api, refused=REFUSED) as page:
        yield page


def check_refused(page, name, value, button, words):
    """Type the value into the input with that name, and check the error that stands below it."""
    field = page.locator(f".field:has(input:is([name={name}], [data-field={name}])):visible").last
    field.locator("input").fill(value)
    press(page, button)
    error = field.locator("xpath=following-sibling::*[1][@role='alert']").filter(has_text=words)
    assert not FOREIGN.search(error.inner_text())
    assert page.locator("[aria-invalid=true]:visible").input_value() == value


def test_the_errors_of_a_dns_record_stand_at_their_fields(page):
    open_tab(page, "DNS")
    page.locator("select[name=type]").select_option("host")
    page.locator("input[name=name]").fill("wiki")
    check_refused(page, "target", "192.168.1.999", "Add", "is not an IPv4 address")
    check_refused(page, "target", "192.168.1.20", "Add", "in no shared subnet")
    check_refused(page, "name", "a/b", "Add", "is not a name")
    check_refused(page, "name", "a b", "Add", "a b")


def test_the_errors_of_a_machine_stand_at_their_fields(page):
    choose(page, "cy")
    page.get_by_role("button", name="Rename…").click()
    check_refused(page, "name", "my nas!", "Show the command", "only letters and digits")
    check_refused(page, "name", "Ada", "Show the command", "the name of another machine")
    press(page, "Cancel")
    page.get_by_role("button", name="Tags and permissions…").click()
    check_refused(page, "prefixes", "192.168.1.20", "Save", "192.168.1.0/24")
    check_refused(page, "tags", "my_db", "Save", "did you mean my-db?")
    press(page, "Cancel")

    choose(page, "ada")
    page.get_by_role("button", name="Rename…").click()
    check_refused(page, "name", "cy", "Rename", "the name of another machine")


def test_the_errors_of_a_guest_stand_at_their_fields(page):
    open_tab(page, "People")
    press(page, "Add a person…")
    dialog = page.locator("dialog")
    dialog.locator("[name=owner]").fill("priya")
    dialog.get_by_role("combobox", name="Destination").select_option("cy")
    dialog.get_by_role("combobox", name="Ports").select_option("Other ports…")
    check_refused(page, "reach", "eighty", "Add", "the port is 'eighty'")

    dialog.get_by_label("Access lasts").select_option("Until a date…")
    dialog.get_by_label("Last day").fill("2207-01-01")
    assert dialog.locator("[type=date]:out-of-range").count() == 1


def test_an_error_of_a_devices_file_names_its_field_and_not_the_option(api):
    status, answer = api.ask("POST", "/api/v2/meshes/home/device-files", {"name": "phone", "endpoint": "a b"})
    assert (status, list(answer["error"]["fields"])) == (400, ["endpoint"])
    assert not FOREIGN.search(answer["error"]["fields"]["endpoint"])


def test_the_remarks_on_a_devices_file_name_the_fields_of_its_form(page):
    page.locator("#add-phone").click()
    dialog = page.get_by_role("dialog")
    dialog.locator("[name=name]").fill("tablet")
    dialog.get_by_text("host name with the field 'Endpoint'").wait_for()
    assert "publicEndpoint" not in dialog.inner_text()
    dialog.get_by_text("Subnets, DNS and MTU").click()
    dialog.locator("[name=dns]").fill("none")
    press(page, "Add")
    dialog.get_by_text("with the field 'DNS servers'").wait_for()
    assert not FOREIGN.search(dialog.inner_text())


def test_the_web_uis_own_hints_are_for_problems_that_exist_and_name_no_command(page):
    hints = page.evaluate("import('./problem_words.js').then((module) => module.HINTS)")
    assert hints.keys() <= KINDS.keys()
    assert not FOREIGN.search(" ".join(hints.values()))


def test_a_token_with_a_typographic_dash_is_called_invalid(browser, api):
    with browser.new_context() as context:
        page = context.new_page()
        page.goto(api.url)
        page.locator("[name=token]").fill("abc\N{EN DASH}def")
        press(page, "Sign in")
        assert not FOREIGN.search(page.get_by_role("alert").filter(has_text="token is not valid").inner_text())


def test_the_rules_show_a_person_as_typed(page, api):
    api.does("POST", "/api/v2/meshes/home/grants", {"node": "cy", "owner": "zoë-müller"})
    api.does(
        "PUT", "/api/v2/meshes/home/rules", {"text": "allow:\n  - {from: ada}\n  - {from: user:zoë-müller, to: ada}\n"}
    )
    open_rules(page)
    assert "user:zoë-müller" in rules_text(page).input_value()
    rules_text(page).fill("allow:\n  - {from: ada}\n  - {from: zoë-müller}\n")
    press(page, "Check")
    page.get_by_text("did you mean user:zoë-müller?").wait_for()
    assert "xn--" not in page.locator("body").inner_text()
