"""The sign-on service with HTTPS on loopback, beside a real daemon, and its visitors."""

import re
import socket
import subprocess
import time
from contextlib import ExitStack, contextmanager
from functools import cache
from itertools import count
from threading import Thread
from urllib.parse import urljoin

import requests
import trustme
from click.testing import CliRunner

from smeg.client.sign_on_client import SignOnClient
from smeg.sso.checks import Checks
from smeg.sso.main import main
from smeg.sso.service import http_server, open_accounts
from smeg.sso.settings import Folders, load_settings
from tests.helpers.nodes import GENEROUS
from tests.sso.provider import MockProvider

POLICY = "allow: {groups: [staff]}\ntags: {developers: [dev], operators: [ops]}\nmachines: 2\n"
_SERVE = """
import pathlib, socket
from smeg.sso import service, settings
folders = settings.Folders(pathlib.Path("config").absolute(), pathlib.Path("state").absolute())
loaded = settings.load_settings(folders.settings)
service.http_server(loaded, service.open_accounts(loaded, folders)).run([socket.socket(fileno=0)])
"""
_numbers = count(1)
_authority = cache(trustme.CA)


class Site:
    def __init__(self, folder, admin, stack: ExitStack, make_provider=None):
        self.admin, self.folders = admin, Folders(folder / "config", folder / "state")
        self._listening = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        self._listening.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.url = f"https://127.0.0.1:{self._listening.getsockname()[1]}"
        self.ca_file, self._pem = str(folder / "ca.pem"), str(folder / "tls.pem")
        authority = _authority()
        authority.cert_pem.write_to_path(self.ca_file)
        authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path(self._pem)
        redirect_uri = f"{self.url}/callback"
        self.provider = make_provider(redirect_uri) if make_provider else MockProvider(redirect_uri, stack)

    def run(self, *argv, stdin=None, python=None):
        folders = ["--config-dir", str(self.folders.config), "--state-dir", str(self.folders.state)]
        if python:
            command = [python, "-I", "-c", "from smeg.sso.main import main; main()", *folders, *argv]
            return subprocess.run(command, input=stdin, text=True, timeout=GENEROUS)
        return CliRunner().invoke(main, [*folders, *argv], input=stdin, catch_exceptions=False)

    def setup(self, *options, secret=None, python=None):
        client, tls = self.provider.client, ("--certificate", self._pem, "--key", self._pem)
        provider = "--issuer", self.provider.issuer, "--client-id", client["client_id"], "--secret-file", "-"
        argv = "setup", self.url, *provider, *tls, "--socket", str(self.admin.socket), *options
        return self.run(*argv, stdin=secret or f"\ufeff{client['client_secret']}\r\n", python=python)

    @contextmanager
    def serving(self, state):
        self.folders = self.folders._replace(state=state)
        self.folders.policy.write_text(POLICY)
        self.provider.reset()
        settings = load_settings(self.folders.settings)
        server = http_server(settings, open_accounts(settings, self.folders))
        thread = Thread(target=server.run, args=[[self._listening.dup()]])
        thread.start()
        try:
            yield self
        finally:
            server.should_exit = True
            thread.join()

    @contextmanager
    def serving_with(self, python):
        """Run the service in another process, perhaps that of a release."""
        self.folders.policy.write_text(POLICY)
        with subprocess.Popen([python, "-c", _SERVE], stdin=self._listening, cwd=self.folders.config.parent) as service:
            try:
                yield
            finally:
                service.terminate()

    def checks(self, ahead=0):
        """The checks of a service that has just started, with a clock that is so many seconds ahead."""
        accounts = open_accounts(load_settings(self.folders.settings), self.folders, lambda: time.time() + ahead)
        return Checks(accounts, self.folders.state)

    def check(self, ahead=0, rounds=1):
        checks = self.checks(ahead)
        return [checks.check_all() for _ in range(rounds)][-1]


class Visitor:
    """A person with a new account and a browser."""

    def __init__(self, site, groups=("staff",), **claims):
        self.site, self.name = site, f"person{next(_numbers)}"
        self.cookies = requests.cookies.RequestsCookieJar()
        site.provider.set(self.name, groups=groups, **claims)

    def open(self, url, form=None, **options):
        url = self.site.url + url if url.startswith("/") else url
        with requests.Session() as session:
            session.trust_env, session.verify, session.cookies = False, self.site.ca_file, self.cookies
            session.headers["Connection"] = "close"
            return session.request("GET" if form is None else "POST", url, data=form, timeout=GENEROUS, **options)

    def callback(self, link="/sign-in"):
        """The URL to which the provider sends the browser back."""
        for form in (None, {"sub": self.name}):
            page = self.open(link, form, allow_redirects=False)
            assert page.is_redirect, page.text
            link = page.headers["Location"]
        return link

    def sign_in(self):
        """Follows redirects and fills in the provider's forms, until the service shows a page."""
        url, form = "/sign-in", None
        self.cookies.clear()
        for _ in range(30):
            page = self.open(url, form, allow_redirects=False)
            for cookie in self.cookies:
                cookie.secure = False  # Browsers trust http://localhost.
            if not page.is_redirect and page.url.startswith(self.site.url):
                return page
            url, form = (
                (page.headers["Location"], None) if page.is_redirect else self.site.provider.form(page, self.name)
            )
            url = urljoin(page.url, url)
        raise AssertionError(f"the sign-in does not end: {page.text}")

    def code(self, link):
        return re.search('id="code">(.*?)<', self.open(self.callback(link)).text)[1]

    def redeem(self, node="new"):
        command = SignOnClient(self.site.url)
        return command.redeem(self.code(command.link), node)

    def submit(self, path, headers=None, **fields):
        csrf = re.search('name="csrf" value="(.*?)"', self.open("/").text)[1]
        return self.open(path, {"csrf": csrf, **fields}, headers=headers)

    def add_phone(self):
        self.sign_in()
        page = self.submit("/devices", name="phone")
        assert page.ok, page.text
        return self.phone()

    def machines(self):
        return [
            row for row in self.site.admin.ask("owned-machines", mesh="home")["machines"] if row["owner"] == self.name
        ]

    def phone(self):
        return next(row for row in self.machines() if row["name"] == f"{self.name}-phone")
