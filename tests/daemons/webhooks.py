"""A webhook on a host, which accepts and records every post."""

import json
import sys

from tests.helpers.nodes import wait_for

PORT = 8080
_SERVER = f"""
import http.server, json, socket
class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        text = self.rfile.read(int(self.headers["Content-Length"])).decode()
        source = self.client_address[0].removeprefix("::ffff:")
        with open("posts", "a") as posts:
            posts.write(json.dumps([self.path, source, text]) + "\\n")
        self.wfile.write(b"HTTP/1.0 204 No Content\\r\\n\\r\\n")
class Server(http.server.ThreadingHTTPServer):
    address_family = socket.AF_INET6
    def server_bind(self):
        self.socket.bind(self.server_address)
server = Server(("::", {PORT}), Hook)
open("posts", "w").close()
server.serve_forever()
"""


class Webhook:
    def __init__(self, host):
        self._file = host.folder / "posts"
        host.start([sys.executable, "-IS", "-c", _SERVER])
        wait_for("the webhook listens", self._file.exists, 10)

    def _posts(self, topic):
        *complete_lines, _ = self._file.read_text().split("\n")
        return [(source, text) for path, source, text in map(json.loads, complete_lines) if path == f"/{topic}"]

    def sources(self, topic):
        return [source for source, _ in self._posts(topic)]

    def alerts(self, topic):
        """The texts after the test message."""
        return [text for _, text in self._posts(topic)[1:]]


def url(host, topic):
    return f"http://[{host}]:{PORT}/{topic}" if ":" in host else f"http://{host}:{PORT}/{topic}"
