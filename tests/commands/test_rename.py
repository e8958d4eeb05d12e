"""`smeg-cli rename` and `PUT /name`, with real daemons."""

from pathlib import Path

import pytest

from tests.api.api_service import api_service
from tests.helpers.loopback import daemon_factory, form_mesh
from tests.helpers.nodes import wait_for


@pytest.mark.long
def test_a_new_name_reaches_the_members_and_lasts_until_the_configuration_has_another(tmp_path: Path) -> None:
    with daemon_factory() as make:
        one, two = make(tmp_path / "one"), make(tmp_path / "two")
        one.start()
        two.start()
        form_mesh("home", one, two)
        two.ask("put-alias", mesh="home", alias="web")
        wait_for("the alias is known", lambda: one.members("home").get("two", {}).get("alias") == "web", 20)
        with api_service(one.socket) as api:
            for taken in ("Two", "web"):
                assert api.refuses("PUT", "/api/v2/name", {"name": taken}) == (409, "name-taken")
            assert api.refuses("PUT", "/api/v2/name", {"name": "a b"}) == (422, "bad-request")
            renamed = api.does("PUT", "/api/v2/name", {"name": "Oslo"})
        assert renamed == {"name": "oslo", "former": "one", "replaces": "one", "changed": True}
        assert one.does("rename", "bern") == {"name": "bern", "former": "oslo", "replaces": "one", "changed": True}
        wait_for("the other knows", lambda: set(two.members("home")) == {"bern", "two"}, 20)

        assert one.ask("reload")["changed"] == []
        one.stop()
        one.start()
        assert one.ask("status")["name"] == "bern"
        for configured in ("rome", "one"):
            one.configure(name=configured)
            assert one.ask("reload")["changed"] == ["name"]
            assert one.ask("status")["name"] == configured
