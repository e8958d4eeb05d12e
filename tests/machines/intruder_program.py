"""Takes the place of the daemon in its unit, gives up root as the daemon does, and prints what it can still do."""

import json
import os
import subprocess
import sys
from ipaddress import ip_address

from actors.root_helper.privilege_separation import separate_privileges
from smeg.edges.system import root_helper
from smeg.edges.system import root_requests as r
from smeg.edges.system.config_source import ConfigSource
from smeg.errors import LocalError

HOSTS, ADDRESS = ("/etc/hosts", "smeg"), [ip_address("fd00::1").packed]
COMMANDS = {
    "write the state folder": "touch /var/lib/smegmesh/x",
    "write the installation": f"touch {sys.prefix}/x",
    "write /opt": "touch /opt/x",
    "write the configuration": "touch /etc/smegmesh/node.yaml",
    "write the hosts file": "echo >>/etc/hosts",
    "write a cron job": "touch /var/spool/cron/crontabs/root || touch /etc/cron.d/x",
    "write a unit": "touch /run/systemd/system/x.service || touch /etc/systemd/system/x.service",
    "write beside the sockets": "touch /run/wireguard/x || touch /run/smegmesh/x",
    "start a service": "systemd-run true || systemctl start systemd-tmpfiles-clean",
    "become root": "setpriv --reuid=0 true",
}
REQUESTS = {
    "name a member": r.WriteHosts(HOSTS, [("web", "home", ADDRESS)], {}, [], True),
    "name another zone": r.WriteHosts(("/etc/hosts", "org"), [("www", "example", ADDRESS)], {}, [], True),
    "add a line": r.WriteHosts(HOSTS, [("x\n10.0.0.1 www.example.org x", "home", ADDRESS)], {}, [], True),
    "choose the file": r.WriteHosts(("/var/spool/cron/crontabs/root", "smeg"), [], {}, [], True),
    "run a hook": r.RunHook("postUp", "id", "home", "one", "smeg-home", ()),
    "add to a hook": r.RunHook("postUp", "id", "home", "one", "smeg-a;id", ()),
    "give iptables a program": r.ChangeIptables("iptables", "-I", "INPUT", ["--modprobe /var/lib/smegmesh/x"]),
    "run another program": r.ChangeIptables("/var/lib/smegmesh/x", "-I", "INPUT", []),
    "reach another socket": r.ConnectToWireGuard("../smegmesh/control"),
}


def is_carried_out(request):
    try:
        root_helper.ask(request, object)
    except LocalError as error:
        return "refused" not in str(error)
    return True


if __name__ == "__main__":
    split = separate_privileges(ConfigSource(None, None, os.environ), clean_up=False)
    possible = [what for what, line in COMMANDS.items() if subprocess.call(["sh", "-c", line], stdout=2) == 0]
    if split.has_helper:
        possible += [what for what, request in REQUESTS.items() if is_carried_out(request)]
    print(json.dumps(possible))
