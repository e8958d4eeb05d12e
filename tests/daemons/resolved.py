"""Runs systemd-resolved on a host."""

import os
import shutil

from scenarios.real.hosts import Host, Process
from tests.helpers.nodes import wait_for

RESOLVED = shutil.which("systemd-resolved", path=f"{os.environ['PATH']}:/usr/lib/systemd:/lib/systemd")
BUS = """<busconfig><type>system</type><listen>unix:path=/run/dbus/system_bus_socket</listen><auth>EXTERNAL</auth>
<policy context="default"><allow user="*"/><allow own="*"/><allow send_destination="*"/><allow send_type="signal"/>
<allow send_requested_reply="true" send_type="method_return"/><allow send_requested_reply="true" send_type="error"/>
<allow receive_type="method_call"/><allow receive_type="method_return"/><allow receive_type="error"/>
<allow receive_type="signal"/></policy></busconfig>
"""


def start_resolved(host: Host) -> Process:
    """Start systemd-resolved and the D-Bus daemon that it needs, with an `/etc` of their own."""
    (host.folder / "bus.conf").write_text(BUS)
    user = "systemd-resolve:x:996:996::/:/usr/sbin/nologin"
    script = f"""mkdir -p /run/dbus /run/systemd/resolve /run/systemd/system /run/etc
cp -a /etc/. /run/etc/
grep -q systemd-resolve /run/etc/passwd || echo {user} >>/run/etc/passwd
ln -sf /run/systemd/resolve/stub-resolv.conf /run/etc/resolv.conf
echo 'hosts: files dns' >/run/etc/nsswitch.conf
mount --bind /run/etc /etc
chown systemd-resolve: /run/systemd/resolve"""
    host.run(["sh", "-ec", script])
    host.start(["dbus-daemon", "--config-file=bus.conf", "--nofork"])
    bus = ["test", "-e", "/run/dbus/system_bus_socket"]
    wait_for("there is a bus", lambda: host.run(bus, check=False).returncode == 0, 10)
    return run_resolved(host)


def run_resolved(host: Host) -> Process:
    assert RESOLVED is not None
    process = host.start([RESOLVED])
    wait_for("resolved answers", lambda: host.run(["resolvectl", "status"], check=False).returncode == 0, 10)
    return process
