"""The web UI shows an error at its field, in the words of the command line, and names as typed."""

import re

import pytest

from smeg.api.advice import with_action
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
    assert "/api/" not in error.inner_text()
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
    page.locator("input[name=prefixes]:visible").fill("")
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
    press(page, "Add another destination")
    dialog.get_by_role("combobox", name="Destination").last.select_option("ada")
    dialog.get_by_role("combobox", name="Ports").last.select_option("Other ports…")
    dialog.get_by_label("Port numbers").first.fill("80")
    check_refused(page, "reach", "ninety", "Add", "the port is 'ninety'")

    dialog.get_by_label("Access lasts").select_option("Until a date…")
    dialog.get_by_label("Last day").fill("2207-01-01")
    assert dialog.locator("[type=date]:out-of-range").count() == 1


def test_an_error_of_a_devices_file_names_its_field_and_not_the_option(api):
    status, answer = api.ask("POST", "/api/v2/meshes/home/device-files", {"name": "phone", "endpoint": "a b"})
    assert (status, list(answer["error"]["fields"])) == (400, ["endpoint"])
    assert not FOREIGN.search(answer["error"]["fields"]["endpoint"])


def test_a_phone_is_added_renewed_and_moved_without_losing_its_details(browser, api):
    with opened(browser, api, width=1280, height=800) as page:
        page.locator("#add-phone").click()
        dialog = page.get_by_role("dialog")
        dialog.locator("[name=name]").fill("tablet")
        dialog.get_by_text("host name with --endpoint").wait_for()
        box = dialog.get_by_role("button", name="Add", exact=True).bounding_box()
        frame = dialog.bounding_box()
        assert box["y"] + box["height"] <= frame["y"] + frame["height"]
        assert dialog.get_by_label("Fail over").is_disabled()
        dialog.get_by_label("Spare peer").select_option(label="cy")
        assert dialog.get_by_label("Fail over").is_enabled()
        press(page, "Add")
        dialog.get_by_text("tablet was added").wait_for()
        press(page, "Close")
        choose(page, "tablet")

        for verb, peer in (("Renew", "ada"), ("Move", "cy")):
            page.locator("#detail").get_by_role("button", name=f"{verb}…", exact=True).click()
            press(page, verb)
            file = dialog.get_by_role("textbox", name="Configuration").input_value()
            assert file.startswith(f"# tablet via {peer}")
            press(page, "Close")
            address = re.search(r"Address = ([0-9a-f:]+)", file)[1]
            page.locator("#detail").get_by_text(address).first.wait_for()


def test_a_warning_that_begins_with_a_name_keeps_its_spelling(page):
    warning = {"message": "tom-phone needs a new file for this"}
    page.evaluate("async (warning) => (await import('./access.js')).finish(() => {}, 'Changed', [warning])", warning)
    assert page.locator("dialog .caution").inner_text() == warning["message"]


def test_the_settings_say_that_the_recovery_code_is_not_saved(page):
    open_tab(page, "Settings")
    page.locator("#panel code", has_text="smeg-cli recovery-code home").wait_for()


def test_a_button_replaces_the_command_of_a_hint(page):
    problem = with_action({"code": "exit-gone", "message": "it is gone", "hint": "run `smeg-cli exit off`"})

    def with_problem(route):
        status = route.fetch(headers=route.request.headers | {"delta-base": "none"}).json()
        route.fulfill(json=status | {"problems": [problem]})

    page.route("**/status", with_problem)
    page.reload()
    page.locator("#attention").get_by_role("button", name="Open Routes").click()
    page.locator("#tabs [aria-current]", has_text="Routes").wait_for()
    assert page.locator("#attention code", has_text="exit off").is_hidden()
    page.unroute_all(behavior="ignoreErrors")


def test_a_token_with_a_typographic_dash_is_called_invalid(browser, api):
    with browser.new_context() as context:
        page = context.new_page()
        page.goto(api.url)
        page.locator("[name=token]").fill("abc\N{EN DASH}def")
        press(page, "Sign in")
        assert not FOREIGN.search(page.get_by_role("alert").filter(has_text="missing or invalid").inner_text())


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
