"""The details of a machine do not contradict themselves."""

import pytest

from tests.api.api_service import api_service
from tests.api.canned_meshes import team
from tests.api.pages import choose, opened
from tests.helpers.canned_daemon import canned_daemon

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def page(browser, tmp_path_factory):
    with canned_daemon(tmp_path_factory.mktemp("daemon") / "run" / "control.sock") as daemon:
        team(4).serve(daemon)
        with api_service(daemon.path) as api, opened(browser, api, refused=[404, 409]) as page:
            yield page


@pytest.mark.parametrize(
    ("name", "path", "term"), [("workstation-3", "direct", "Fallback relay"), ("nas-2", "relayed via paris", "Relay")]
)
def test_the_relay_of_a_direct_path_is_called_a_fallback(page, name, path, term):
    choose(page, name)
    page.locator("#detail h2", has_text=name).wait_for()
    lines = page.locator("#detail .connection").inner_text().splitlines()
    assert lines[:4] == ["Path", path, term, "paris"]
