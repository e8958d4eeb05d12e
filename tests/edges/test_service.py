"""If smeg-node cannot start, the reason that is shown is the error that it has printed itself."""

import sys
from pathlib import Path

import pytest

from smeg.edges.system.service import API, Background, hidden_from_service, parse_startup_error
from smeg.edges.system.systemctl import timeout_error
from smeg.errors import LocalError

EARLIER = "2026-03-01T09:12:44Z [error    ] actor failed                   actor=gossip\n"


def test_the_error_with_which_a_program_ends_is_the_reason_with_every_line() -> None:
    why = parse_startup_error(f"{EARLIER}error: line 3: no\nline 7: no\nhint: correct them\n", "it failed", "log")
    assert (why.message, why.hint) == ("smeg-node did not start: line 3: no\nline 7: no", "correct them")
    assert parse_startup_error("error: no\n", "it failed", "tail log").hint == "see `tail log`"


def test_a_program_that_named_no_reason_is_not_given_one() -> None:
    why = parse_startup_error("Traceback (most recent call last):\nOSError\n", "it failed", "tail log")
    assert (why.message, why.hint) == ("smeg-node did not start: it failed", "see `tail log`")


def test_the_service_that_failed_is_named() -> None:
    assert parse_startup_error("error: no\n", "it failed", "log", API).message == "smeg-api did not start: no"


def test_a_program_that_cannot_run_is_not_blamed_on_the_log(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "smeg-node").touch(0o755)
    monkeypatch.setattr(sys, "executable", str(tmp_path / "python"))
    with pytest.raises(LocalError, match=f"cannot run {tmp_path}/smeg-node"):
        Background(tmp_path / "control", tmp_path / "log").start()
    with pytest.raises(LocalError, match="cannot write"):
        Background(tmp_path / "control", tmp_path).start()


def test_a_python_in_a_home_folder_is_named_as_the_reason() -> None:
    program, python = Path("/opt/elsewhere/bin/smeg-node"), Path("/home/ann/miniconda3/bin/python3")
    why = hidden_from_service("smeg-node", [program, python])
    assert why is not None
    assert why.message.endswith(str(python))
    assert "sudo make install" in why.hint
    assert hidden_from_service("smeg-node", [program, Path("/homework/python3")]) is None


def test_a_timeout_of_systemctl_names_the_jobs_that_hold_up_the_unit() -> None:
    jobs = (
        "149 systemd-networkd-wait-online.service start running\n"
        "148 network-online.target                start waiting\n"
        " 96 smeg-node.service                    start waiting\n"
    )
    start = ("systemctl", "start", "smeg-node.service")
    queued = timeout_error(start, jobs).problem
    assert queued.message.endswith("systemd is still busy with systemd-networkd-wait-online.service")
    assert "`systemctl status systemd-networkd-wait-online.service`" in queued.hint

    hanging = timeout_error(start, jobs.replace("waiting", "running")).problem
    assert hanging.message == "`systemctl start smeg-node.service` did not finish within 60 s"
    assert "journalctl --unit smeg-node.service" in hanging.hint
    assert timeout_error(("systemctl", "daemon-reload"), jobs).problem.message.endswith("within 60 s")
