"""A mesh whose web UI is opened from other members."""

import json

from tests.daemons.fresh import fresh
from tests.daemons.phones import Phone
from tests.helpers.nodes import GENEROUS, Node, wait_for, wait_for_value

CLOSED = 0
"""The status that curl gives if nothing answers."""


def request(host, url, token="", method="GET", body=None, options=(), seconds=GENEROUS):
    """The status and the text of the answer."""
    argv = ["curl", "-gs", "--noproxy", "*", "-m", f"{seconds:g}", "-X", method, "-w", "\n%{http_code}", *options]
    argv += ["-H", f"Authorization: Bearer {token}"] if token else []
    argv += ["-H", "Content-Type: application/json", "-d", json.dumps(body)] if body is not None else []
    text, _, status = host.run([*argv, url], check=False, timeout=2 * GENEROUS).stdout.rpartition("\n")
    return int(status), text


class Home:
    def __init__(self, world, api=("smeg-api",)):
        self._api_command = api
        self.server = Node(fresh(world, "server"), world.wireguard())
        self.phone = Phone(world)
        self.server.start()
        self.server.call("new-mesh", name="home")
        self.device = self.phone.scan(self.server, "home", "--endpoint", f"{self.server.host.address(4)}:51820")
        self.start_api()
        self.api_token = self.server.host.run(["cat", "/var/lib/smegmesh/api.token"]).stdout.strip()

    def start_api(self):
        self.api = self.server.host.start([*self._api_command, "--timeout", f"{GENEROUS:g}"])
        wait_for("smeg-api answers", lambda: request(self.server.host, "http://localhost:51880/")[0] == 200, 30)

    @property
    def page(self):
        return f"http://[{self.server.address('home')}]:51880/"

    def as_owner(self, method, path):
        """Like `smeg-cli web`, without the cost of starting it."""
        status, text = request(self.server.host, f"http://localhost:51880/api/v2{path}", self.api_token, method)
        assert status in (200, 201), text
        return json.loads(text)

    def link(self):
        link = self.as_owner("POST", "/meshes/home/web-links")["link"]
        self.wait_for_page()
        return link

    def wait_for_page(self):
        wait_for_value("the page opens", lambda: request(self.phone.host, self.page, seconds=3)[0], 200, 30)

    def sign_in(self):
        body = {"secret": self.link().partition("#link=")[2]}
        status, text = request(self.phone.host, f"{self.page}api/v2/sign-in", method="POST", body=body)
        assert status == 201, text
        return json.loads(text)["token"]

    def status(self, token, method="GET", path="/meshes", **more):
        return request(self.phone.host, f"{self.page}api/v2{path}", token, method, **more)[0]

    def stream(self, token):
        """A running curl that has got the first event."""
        log = self.phone.host.folder / f"{token[:8]}.stream"
        argv = ["curl", "-gsN", "--noproxy", "*", "-H", f"Authorization: Bearer {token}"]
        curl = self.phone.host.start([*argv, f"{self.page}api/v2/events/stream"], log=log)
        wait_for("the stream begins", lambda: "event: there" in log.read_text(), 10)
        return curl


def open_in(context, url):
    context.set_default_timeout(1000 * GENEROUS)
    page = context.new_page()
    page.goto(url)
    return page
