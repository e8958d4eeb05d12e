"""A userspace WireGuard that is short of CPU time is not taken for a hung one."""

import os
import signal
import socket
import subprocess

import pytest

from smeg.edges.system.other_process import is_busy
from smeg.edges.wireguard import uapi


@pytest.mark.parametrize("is_stopped", [False, True])
def test_a_request_waits_longer_only_for_a_busy_process_and_not_forever(tmp_path, monkeypatch, is_stopped):
    client, verdicts = uapi.UapiSocket("test", timeout=0.01), []
    client.path = tmp_path / "uapi"
    monkeypatch.setattr(uapi, "is_busy", lambda pid: verdicts.append(is_busy(pid)) or verdicts[-1])
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(str(client.path))
        # A client sees the process that has called `listen`. This one then computes, and never answers.
        with subprocess.Popen(["yes"], stdout=subprocess.DEVNULL, preexec_fn=server.listen) as process:
            try:
                if is_stopped:
                    process.send_signal(signal.SIGSTOP)
                    os.waitpid(process.pid, os.WUNTRACED)
                with pytest.raises(uapi.UapiTimeoutError):
                    client.get()
            finally:
                process.kill()
    assert verdicts == ([False] if is_stopped else [True] * uapi.MAX_EXTENSIONS)
