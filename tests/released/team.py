"""Makes a small mesh with what is new in release 8: limits, owners, and the files of the sign-on service.

`admin` runs the service, at which one person has signed in, added a phone, and got a token. `laptop` belongs to `bob`,
has an expiry, and has lost the right to be an exit node.
"""

import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from smeg.sso.app import make_app
from smeg.sso.checks import read_report
from smeg.sso.policy import load_policy
from smeg.sso.service import open_accounts
from smeg.sso.settings import Folders, load_settings
from tests.helpers.loopback import Daemon, daemon_factory, form_mesh
from tests.released.describing import plain
from tests.released.folders import get_state
from tests.released.network import answers, side_by_side, until
from tests.sso.provider import adapt_to_authlib
from tests.sso.site import Site, Visitor

NAMES = ("founder", "admin", "laptop")
RULES = "allow: [{from: 'user:bob', to: admin}, {from: 'tag:dev', to: 'user:self'}]"
POLICY = """
allow: {groups: [staff], emails: [Ada@example.org], googleDomains: [example.org]}
tags: {developers: [dev]}
machines: 3
lease: 30d
grace: 2h
checkInterval: 10m
groupsClaim: groups
"""
TOUR = (
    ("members", "home"), ("show", "laptop"), ("list-tokens", "home"), ("device", "list"),
    ("grant", "laptop", "--lasts", "3000d"), ("evict-owner", "nobody"),
)  # fmt: skip


class _Commands:
    """Lets `network.answers` ask a daemon on loopback."""

    def __init__(self, daemon: Daemon) -> None:
        self.run_all = lambda *commands: [daemon.cli(*argv)[:2] for argv in commands]


def play(folder: Path) -> dict[str, Any]:
    with daemon_factory() as make, ExitStack() as stack, pytest.MonkeyPatch.context() as patch:
        founder, admin, laptop = daemons = [make(folder / name) for name in NAMES]
        side_by_side(*(daemon.start for daemon in daemons))
        form_mesh("home", founder, admin)
        founder.does("admin", "add", "admin")
        # Without rules, the command line would ask for --reach.
        for_bob = founder.ask("invite", mesh="home", owner="bob", lasts=3650 * 86400, exit=True)
        laptop.ask("join-mesh", token=for_bob["token"])
        founder.does("converge", "--wait")
        founder.does("revoke", "laptop", "--exit")
        founder.does("rules", "apply", "-", input=RULES)
        founder.does("converge", "--wait")
        until("it is an admin", lambda: admin.cli("invite")[0] == 0)
        adapt_to_authlib(patch)
        site = Site(folder, admin, stack)
        patch.setenv("SSL_CERT_FILE", site.ca_file)
        patch.setenv("no_proxy", "*")
        _sign_in(site)
        kept = {"answers": answers([_Commands(admin)], TOUR), "service": read_service(site.folders)}
        admin.does("converge", "--wait")
        kept["machines"] = admin.ask("owned-machines", mesh="home")["machines"]
        side_by_side(*(daemon.stop for daemon in daemons))
        return kept | {
            "states": {daemon.name: get_state(daemon.state) for daemon in daemons},
            "folders": {name: get_state(path) for name, path in site.folders._asdict().items()},
            "wall": int(time.time()),
        }


def _sign_in(site: Site) -> None:
    done = site.setup()
    assert done.exit_code == 0, done.output
    with site.serving(site.folders.state):
        site.folders.policy.write_text(POLICY)
        person = Visitor(site, groups=("staff", "developers"))
        person.add_phone()
        person.redeem()
        assert site.check().problems == []


def read_service(folders: Folders) -> dict[str, Any]:
    """The service's parsed files, and its routes."""
    settings = load_settings(folders.settings)
    accounts = open_accounts(settings, folders)
    routes = make_app(settings, accounts).routes
    return {
        "settings": plain(settings),
        "policy": plain(load_policy(folders.policy)),
        "people": {id_: plain(accounts.people.get(id_)) for id_ in accounts.people.ids()},
        "report": plain(read_report(folders.state)),
        "routes": {f"{method} {route.path}": True for route in routes for method in route.methods},
    }
