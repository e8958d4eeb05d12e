"""A share is checked whole before anything is granted or shared, also for another machine."""

from urllib.parse import urlencode

import pytest

from tests.api.api_service import api_service
from tests.helpers.loopback import daemon_factory, form_mesh

pytestmark = pytest.mark.slow
LAN = "192.168.1.0/24"
MISTAKES = [{"as": "10.201.0.0/16"}, {"site": "Main Office"}, {"network": "0.0.0.0/0"}, {"network": "lan"}]


def test_a_mistake_has_its_field_and_nothing_is_granted(tmp_path):
    with daemon_factory() as make:
        ada, cy = make(tmp_path / "ada"), make(tmp_path / "cy")
        ada.start()
        cy.start()
        form_mesh("home", ada, cy)
        with api_service(ada.socket) as api:

            def preview(**query):
                return api.ask("GET", f"/api/v2/shares/preview?{urlencode({'network': LAN, **query})}")[1]

            for router, site in (({}, "ada"), ({"mesh": "home", "node": "cy"}, "cy")):
                answer = preview(network="192.168.1.10/24", **router)
                assert (answer["network"], answer["site"]) == (LAN, site)
                for mistake in MISTAKES:
                    assert preview(**mistake, **router)["error"]["fields"].keys() == mistake.keys()

        assert ada.members("home")["cy"]["rights"]["prefixes"] == []
        assert ada.ask("shares")["shares"] == []
