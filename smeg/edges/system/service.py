"""Installs, starts and stops smeg-node as a systemd service, or runs it in the background if there is no systemd.

A background process survives a logout, but not a reboot. `smeg-api` runs only under systemd.
"""

import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Sequence
from importlib import resources
from pathlib import Path

from smeg.edges.system.accounts import make_user
from smeg.edges.system.delayed_cleanup import MAX_SHUTDOWN_SECONDS
from smeg.edges.system.installation import programs_folder
from smeg.edges.system.listeners import listener_at
from smeg.edges.system.other_process import OtherProcess, is_busy
from smeg.edges.system.systemctl import OnWait, run_job, run_systemd_tool, systemctl, systemctl_output
from smeg.edges.system.writable import can_write
from smeg.errors import LocalError, Problem

NAME = "smeg-node"
API = "smeg-api"
"""The name of the executable, and of its user and group."""
SSO = "smeg-sso"
API_TOKEN_FILE = Path("/var/lib/smeg-api/token")
_COMPANIONS = {NAME: ("smeg-exit",)}
"""The units that are installed, enabled and removed together with a main unit. `smeg-exit` loads the kill switch."""
DROP_INS = {
    NAME: {
        "system/nftables.service.d/smeg-exit.conf": "nftables.conf",
        "networkd.conf.d/10-smegmesh.conf": "networkd.conf",
    }
}
"""Drop-ins for other services: the path below a folder such as /usr/lib/systemd, and the shipped file with its text."""
UNITS = Path("/usr/local/lib/systemd/system")
"""The unit folder for installations without a package. An administrator's units in /etc take precedence."""
_GENERATORS = {NAME: (UNITS.with_name("system-generators") / "smeg-mounts-generator",)}
"""Where the shipped generators of a unit are installed. One in /run would be gone at the next boot."""
_SHIPPED_BIN = "/opt/smegmesh/bin/"
"""The path of the executables in the shipped units. `_shipped_text` replaces it."""
_RUNTIME_UNITS = Path("/run/systemd/system")
"""The folder for runtime units. It exists if the machine was booted with systemd: sd_booted(3)."""
_ENABLED_UNITS = Path("/etc/systemd/system")
"""The folder with links to the units that start at boot."""
_HIDDEN_FOLDERS = ("/home", "/root", "/run/user", "/tmp", "/var/tmp")
"""The folders that `ProtectHome` and `PrivateTmp` in the units hide."""
_EXIT_EXEC = "203"
"""The exit status of a service whose program could not be executed: systemd.exec(5)."""
_ERROR_AND_HINT = re.compile(r"^error: (.+?)(?:\nhint: ([^\n]+))?\s*\Z", re.DOTALL | re.MULTILINE)
_MAX_LOG = 1024 * 1024  # In bytes. If the log is larger, the next start begins a new one.


def executable_path(name: str = NAME) -> Path:
    """The path of an executable of this installation. Raises `LocalError` (`program-missing`)."""
    sibling = programs_folder() / name
    found = str(sibling) if os.access(sibling, os.X_OK) else shutil.which(name)
    if found is None:
        raise LocalError("program-missing", f"{name} is not installed next to smeg-cli", "install smegmesh again")
    return Path(found)


def unit_text(name: str = NAME) -> str:
    """The unit for systemd, with the path of this installation's program."""
    return _shipped_text(f"{name}.service")


def _shipped_text(file: str) -> str:
    shipped = (resources.files("smeg.edges.system") / "units" / file).read_text()
    return re.sub(rf"{_SHIPPED_BIN}([\w-]+)", lambda found: str(executable_path(found[1])), shipped)


class Systemd:
    """Controls one of smegmesh's systemd services, and installs its unit files."""

    def __init__(self, name: str = NAME, on_wait: OnWait = lambda text: None) -> None:
        self._name = name
        self._on_wait = on_wait
        self._unit = f"{name}.service"
        self._companions = _COMPANIONS.get(name, ())
        self._drop_ins = DROP_INS.get(name, {})
        self._generators = _GENERATORS.get(name, ())
        self.log_hint = f"journalctl --unit {name}"
        """The shell command that shows why the service did not start."""

    @property
    def can_start_at_boot(self) -> bool:
        """Whether the service can be enabled. That needs a writable `/etc`, and a unit outside `/run`."""
        return can_write(_ENABLED_UNITS) and not self._unit_file().startswith(str(_RUNTIME_UNITS))

    def enable_at_boot(self) -> None:
        """Start the service at every boot from now on, if possible."""
        self._install()
        if self.can_start_at_boot:
            systemctl("enable", self._unit)

    def start(self) -> None:
        self.enable_at_boot()
        self._launch("start")

    def restart(self) -> None:
        self._install()
        if systemctl_output("is-enabled", self._unit) == "enabled":
            # An earlier version may have had fewer units.
            systemctl("enable", self._unit)
        self._launch("restart")

    def _launch(self, verb: str) -> None:
        """Run `systemctl start` or `restart`, which waits for readiness. Raises `LocalError` with the cause."""
        try:
            run_job(verb, self._unit, self._on_wait)
        except LocalError:
            if problem := self.startup_failure():
                raise LocalError(problem.code, problem.message, problem.hint) from None
            raise

    def stop(self) -> None:
        """Stop the service until the next boot."""
        if self.installed:
            systemctl("stop", self._unit)

    def remove(self) -> bool:
        """Stop, disable and uninstall the service. Returns False if it was not installed."""
        if not self.installed:
            return False
        systemctl("stop", self._unit)
        for name in self._companions:
            if Systemd(name).is_running:
                systemctl("stop", f"{name}.service")
        if self.can_start_at_boot:
            systemctl("disable", self._unit)

        self._uninstall()
        return True

    def _uninstall(self) -> None:
        for name in (self._name, *self._companions):
            for folder in (UNITS, _RUNTIME_UNITS):
                (folder / f"{name}.service").unlink(missing_ok=True)
        drop_ins = (folder.parent / path for folder in (UNITS, _RUNTIME_UNITS) for path in self._drop_ins)
        for drop_in in filter(Path.exists, drop_ins):
            drop_in.unlink()
            if not any(drop_in.parent.iterdir()):
                drop_in.parent.rmdir()
        for generator in filter(Path.exists, self._generators):
            generator.unlink()
        systemctl("daemon-reload")

    @property
    def installed(self) -> bool:
        return bool(self._unit_file())

    @property
    def is_running(self) -> bool:
        return systemctl_output("is-active", self._unit) == "active"

    @property
    def is_busy(self) -> bool:
        pid = self._property("MainPID")
        return pid.isdecimal() and is_busy(int(pid))

    def _unit_file(self) -> str:
        """The path of the unit file that systemd uses; empty if it has none."""
        return self._property("FragmentPath")

    def _property(self, name: str) -> str:
        return systemctl_output("show", f"--property={name}", "--value", self._unit)

    def _install(self) -> None:
        # Where /etc is read-only, no user can be added, and the daemon stays root.
        if self._name == NAME and can_write(Path("/etc/passwd")):
            make_user(NAME, "/var/lib/smegmesh")

        # Files in /run are lost at a reboot, so they are the second choice.
        folder = UNITS if can_write(UNITS) else _RUNTIME_UNITS
        # Never replace a unit that an administrator or a package has installed elsewhere.
        if self._unit_file() not in ("", str(folder / self._unit)):
            return

        texts = {folder / f"{name}.service": unit_text(name) for name in (*self._companions, self._name)}
        texts |= {folder.parent / path: _shipped_text(file) for path, file in self._drop_ins.items()}
        texts |= {path: _shipped_text(path.name) for path in self._generators if can_write(path)}

        changed = {path: text for path, text in texts.items() if not path.exists() or path.read_text() != text}
        for path, text in changed.items():
            _write(path, text, 0o755 if path in self._generators else 0o644)
        if changed:
            systemctl("daemon-reload")

    def startup_failure(self) -> Problem | None:
        """Why the service failed to start; None while it may still start."""
        # After a failure, systemd restarts the service again and again.
        if self._property("SubState") not in ("failed", "auto-restart"):
            return None

        could_not_execute = self._property("ExecMainStatus") == _EXIT_EXEC
        if could_not_execute:
            executables = (executable_path(self._name), Path(sys.executable))
            if hidden := hidden_from_service(self._name, executables):
                return hidden

        invocation = self._property("InvocationID")
        # The journal may not have read the service's last lines yet.
        run_systemd_tool(("journalctl", "--sync"))
        output = run_systemd_tool(("journalctl", "--output=cat", f"_SYSTEMD_INVOCATION_ID={invocation}")).stdout
        return parse_startup_error(output, f"systemd reports that {self._name} has failed", self.log_hint, self._name)

    def log_command(self, lines: int) -> list[str]:
        return ["journalctl", "--no-pager", f"--unit={self._name}", f"--lines={lines}"]


class Background:
    """Runs smeg-node as a detached process. `control` is the daemon's socket, and `log` the file for its output."""

    can_start_at_boot = False

    def __init__(self, control: Path, log: Path) -> None:
        self._control = control
        self._log_file = log
        self.log_hint = f"tail {log}"
        self._log_size_at_start = 0
        self._process: subprocess.Popen[bytes] | None = None

    def log_command(self, lines: int) -> list[str]:
        return ["tail", "-n", str(lines), str(self._log_file)]

    def enable_at_boot(self) -> None:
        """Does nothing: a background process cannot start at boot."""

    def start(self) -> None:
        """Raises `LocalError` (`log-failed`, `start-failed`)."""
        executable = executable_path()
        environment = dict(os.environ)
        if not os.path.isdir(environment.get("XDG_RUNTIME_DIR", "/")):  # A shell in tmux outlasts its login.
            del environment["XDG_RUNTIME_DIR"]

        try:
            self._log_file.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
            if self._log_file.exists() and self._log_file.stat().st_size > _MAX_LOG:
                self._log_file.replace(self._log_file.with_suffix(".log.1"))

            flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW
            with open(os.open(self._log_file, flags, 0o640), "ab") as log:
                self._log_size_at_start = log.tell()
                self._process = subprocess.Popen(
                    [executable],
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    cwd="/",
                    env=environment,
                    start_new_session=True,
                )
        except OSError as error:
            if str(error.filename) == str(executable):
                message = f"cannot run {executable}: {error.strerror}"
                raise LocalError("start-failed", message, "install smegmesh again") from error
            message = f"cannot write {self._log_file}: {error.strerror}"
            raise LocalError("log-failed", message, "free some disk space") from error

    def restart(self) -> None:
        """SIGUSR1 stops the daemon, and leaves the tunnels and routes for its successor."""
        self._stop(signal.SIGUSR1)
        self.start()

    def stop(self) -> None:
        self._stop(signal.SIGINT)

    def remove(self) -> bool:
        """Shut the daemon down. Returns whether it was running."""
        return self._stop(signal.SIGINT)

    def _stop(self, how: signal.Signals) -> bool:
        try:
            pid = listener_at(self._control).pid
        except OSError:
            return False
        if not pid:
            return False  # The daemon is in another PID namespace.

        # A slow shutdown ends by the daemon's own SIGALRM. A daemon that hangs sets no alarm, and needs SIGKILL.
        process = OtherProcess.find(pid)
        if process is None or process.signal_and_wait(how, MAX_SHUTDOWN_SECONDS):
            return True
        if not process.signal_and_wait(signal.SIGKILL, 5.0):
            message = f"{NAME} (process {pid}) has not ended, even after SIGKILL"
            raise LocalError("stop-failed", message, f"see its state with `ps -l {pid}`, or restart the host")
        return True

    @property
    def is_busy(self) -> bool:
        return self._process is not None and is_busy(self._process.pid)

    def startup_failure(self) -> Problem | None:
        """Why the process has exited; None while it runs."""
        if self._process is None or self._process.poll() is None:
            return None
        output = self._log_file.read_bytes()[self._log_size_at_start :].decode(errors="replace")
        return parse_startup_error(output, f"{NAME} stopped immediately", self.log_hint)


def hidden_from_service(name: str, files: Sequence[Path]) -> Problem | None:
    """A problem if a service cannot see one of the files that it needs."""
    for path in (each for file in files for each in (file, file.resolve())):
        if any(path.is_relative_to(folder) for folder in _HIDDEN_FOLDERS):
            message = f"{name} did not start: systemd hides home folders and /tmp from it, and so {path}"
            hint = "install smegmesh with `sudo make install`, which looks for a Python outside these folders"
            return Problem("start-failed", message, hint)
    return None


def parse_startup_error(output: str, default_message: str, log: str, name: str = NAME) -> Problem:
    """The error at the end of the output of `name`, or else `default_message`. `log` is a command for the hint."""
    found = _ERROR_AND_HINT.search(output)
    message, hint = found.groups() if found is not None else (default_message, None)
    return Problem("start-failed", f"{name} did not start: {message}", hint or f"see `{log}`")


Service = Systemd | Background


def service(control: Path, log: Path, on_wait: OnWait = lambda text: None) -> Service:
    return Systemd(on_wait=on_wait) if _systemd_runs() else Background(control, log)


def _systemd_runs() -> bool:
    return _RUNTIME_UNITS.is_dir() and shutil.which("systemctl") is not None


def api_service() -> Systemd | None:
    return Systemd(API) if _systemd_runs() else None


def sso_service() -> Systemd | None:
    return Systemd(SSO) if _systemd_runs() else None


def make_api_user() -> bool:
    """Create smeg-api's user and group. Returns False if the user exists. Raises `LocalError` (`user-failed`)."""
    return make_user(API, f"/var/lib/{API}")


def _write(path: Path, text: str, mode: int) -> None:
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        # systemd-networkd does not run as root, and a strict umask may have closed these folders, also in the past.
        for folder in path.parents[:2]:
            folder.chmod(folder.stat().st_mode | 0o055)
        path.write_text(text)
        path.chmod(mode)
    except OSError as error:
        hint = "run this as root, or start smeg-node another way"
        raise LocalError("unit-failed", f"cannot write {path}: {error.strerror}", hint) from error
