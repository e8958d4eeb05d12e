"""The API on a free port of loopback, in front of a real or a canned daemon, and the requests that tests send."""

import http.client
import json
import logging
import os
import re
import secrets
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from logging.handlers import BufferingHandler
from pathlib import Path
from typing import Any

import smeg
from smeg.api.app import make_app
from smeg.api.daemon import Daemon
from smeg.api.guard import AccessPolicy, Guard
from smeg.api.main import allowed_hosts, loopback_names
from smeg.api.mesh_access import MeshAccess
from smeg.api.mesh_listeners import MeshListeners
from smeg.api.serving import listen, make_server
from smeg.api.sign_ins import SignIns
from smeg.documents.keys import Secret
from tests.helpers.loopback import PROGRAMS, TRACEBACK
from tests.helpers.nodes import PATIENCE, wait_for

# The import comes before the change of user, because the other user may not be able to read the modules.
AS_ANOTHER = """
import os, sys
import anyio._backends._asyncio, encodings.idna, uvicorn.lifespan.off, uvicorn.loops.asyncio, zmq
import smeg.api.app, smeg.api.guard, smeg.api.serving, smeg.api.token_file
from smeg.api.main import main
user, group = int(sys.argv.pop(1)), int(sys.argv.pop(1))
os.setgroups([])
os.setgid(group)
os.setuid(user)
main()
"""


class Service:
    def __init__(self, port: int, token: str) -> None:
        self.port = port
        self.token = token

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def connect(self) -> http.client.HTTPConnection:
        return http.client.HTTPConnection("127.0.0.1", self.port, timeout=60 * PATIENCE)

    def send(
        self, method: str, path: str, body: bytes | None = None, headers: Mapping[str, str] | None = None
    ) -> tuple[int, Mapping[str, str], bytes]:
        """Sends exactly this request: the token and other headers are not added."""
        connection = self.connect()
        try:
            connection.request(method, path, body, dict(headers or {}))
            response = connection.getresponse()
            return response.status, {name.lower(): value for name, value in response.getheaders()}, response.read()
        finally:
            connection.close()

    def ask(self, method: str, path: str, content: object = None) -> tuple[int, Any]:
        """Sends a correct request with the token. Returns the status and the JSON of the answer."""
        body = None if content is None else json.dumps(content).encode()
        kind = {} if body is None else {"Content-Type": "application/json"}
        status, _, data = self.send(method, path, body, {"Authorization": f"Bearer {self.token}", **kind})
        return status, json.loads(data)

    def does(self, method: str, path: str, content: object = None) -> Any:
        """The answer to a request that must have the status 200."""
        status, answer = self.ask(method, path, content)
        assert status == 200, answer
        return answer

    def get(self, path: str) -> Any:
        return self.does("GET", path)

    def refuses(self, method: str, path: str, content: object = None) -> tuple[int, str]:
        """The status and the error code of a request that must fail."""
        status, answer = self.ask(method, path, content)
        assert answer["error"]["message"]
        return status, answer["error"]["code"]


@contextmanager
def api_service(socket: Path, sign_ins: SignIns | None = None) -> Iterator[Service]:
    """Serves the API in a thread until the block ends, and checks that it has logged no exception. This saves the start
    of a process, which takes over a second."""
    token = secrets.token_urlsafe(32)
    log, logger = BufferingHandler(capacity=10_000), logging.getLogger("uvicorn.error")
    with listen("127.0.0.1", 0) as listening:
        port = listening.getsockname()[1]
        policy = AccessPolicy(allowed_hosts("127.0.0.1", port, ()), Secret(token.encode()), loopback_names("127.0.0.1"))
        daemon = Daemon(socket, 10 * PATIENCE)
        access = MeshAccess(daemon, sign_ins, MeshListeners(port), lambda problem: None) if sign_ins else None
        server = make_server(Guard(make_app(daemon, access), policy, access))
        if access:
            access.attach(server)
        thread = threading.Thread(target=server.run, args=([listening],))
        logger.addHandler(log)
        thread.start()
        try:
            yield Service(port, token)
        finally:
            server.should_exit = True
            thread.join()
            logger.removeHandler(log)
    assert not [log.format(record) for record in log.buffer if record.exc_info]


@contextmanager
def api_program(folder: Path, socket: Path, user: tuple[int, int] | None = None) -> Iterator[Service]:
    """Runs `smeg-api` until the block ends, and checks that it has written no traceback. The files `api.token` and
    `api.log` are in `folder`. `user` is a user ID and a group ID, by default those of this process."""
    folder.mkdir(exist_ok=True)
    log = folder / "api.log"
    token = folder / "api.token"
    program = [str(PROGRAMS / "smeg-api")]
    if user is not None:
        # The API reads its own source and its page, and the clone may be in a private folder.
        shutil.copytree(Path(smeg.__file__).parent, folder / "smeg", dirs_exist_ok=True)
        program = ["env", f"PYTHONPATH={folder}", sys.executable, "-P", "-c", AS_ANOTHER, *map(str, user)]
    command = [*program, "--socket", str(socket), "--port", "0", "--token-file", str(token)]
    with log.open("wb") as out:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=out, stderr=out, start_new_session=True)
    ports: list[int] = []

    def serves() -> bool:
        assert process.poll() is None, log.read_text()
        ports.extend(int(port) for port in re.findall(r"^serving: \S+:(\d+)/", log.read_text(), re.MULTILINE))
        return bool(ports)

    try:
        wait_for("smeg-api serves", serves, 20)
        yield Service(ports[0], token.read_text().strip())
        process.terminate()
        assert process.wait(20 * PATIENCE) in (0, -signal.SIGTERM)
        assert TRACEBACK not in log.read_text(), log.read_text()
    finally:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
