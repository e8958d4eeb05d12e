from contextlib import ExitStack

import pytest

from tests.helpers.loopback import daemon_factory, form_mesh
from tests.helpers.nodes import wait_for
from tests.sso.provider import adapt_to_authlib
from tests.sso.site import Site


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    """The service is set up on `admin`. `founder` has the root key."""
    folder = tmp_path_factory.mktemp("sso")
    with daemon_factory() as make, ExitStack() as stack, pytest.MonkeyPatch.context() as patch:
        founder, admin = daemons = [make(folder / name) for name in ("founder", "admin")]
        for daemon in daemons:
            daemon.launch()
        adapt_to_authlib(patch)
        site = Site(folder, admin, stack)
        site.founder, site.make_daemon = founder, lambda name: make(folder / name)
        patch.setenv("SSL_CERT_FILE", site.ca_file)
        patch.setenv("no_proxy", "*")
        wait_for("the daemons answer", lambda: founder.answers() and admin.answers(), 30)
        form_mesh("home", founder, admin)
        founder.does("admin", "add", "admin")
        founder.does("rules", "apply", "-", input="allow: [{from: tag:dev}]")
        wait_for("the rules arrive", lambda: admin.ask("rules", mesh="home")["text"], 20)
        wait_for("it is an admin", lambda: admin.cli("invite")[0] == 0, 20)
        done = site.setup()
        assert done.exit_code == 0, done.output
        yield site


@pytest.fixture
def site(installed, tmp_path):
    for row in installed.admin.ask("owned-machines", mesh="home", departed=True)["machines"]:
        installed.admin.ask("evict", mesh="home", node=row["id"])  # A new state folder does not know their owners.
    with installed.serving(tmp_path):
        yield installed
