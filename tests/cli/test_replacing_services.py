"""`name add --replace` changes single options of a service, and asks before a plain record ends it."""

import pytest

from tests.cli.questions import at_terminal
from tests.helpers.loopback import daemon_factory, form_mesh
from tests.helpers.nodes import wait_for

pytestmark = pytest.mark.slow


def test_an_option_is_changed_alone_and_a_record_ends_the_service_only_after_a_yes(tmp_path):
    with daemon_factory() as make:
        admin = make(tmp_path / "admin")
        admin.start()
        form_mesh("home", admin)

        def selections():
            return [each["selection"] for each in admin.ask("shares")["service_addresses"]]

        admin.ask("add-service-address", mesh="home", name="wiki", providers=["admin"], ports=["53/udp"])
        wait_for("the service is known", lambda: selections() == ["ordered"], 10)
        _, said = at_terminal(admin, "name add wiki --failback --replace --timeout 1", b"")
        assert "users now fail back" in said

        _, said = at_terminal(admin, "name add Wiki.home.smeg admin --replace", b"n\n")
        assert "wiki.home.smeg is a service of admin" in said
        assert selections() == ["failback"]
        at_terminal(admin, "name add wiki admin --replace", b"y\n")
        wait_for("the service has ended", lambda: selections() == [], 10)
