"""Makes two bridged meshes with reaches, options of services, two sites of one subnet, and a backup with settings.
Records have it since release 11.

`hub` is the admin of `home`, an exit node, and the bridge to `work`, the mesh of `partner`. It has shared `OFFICE`
before `web`, whose site's name sorts first. `web` is the peer of the guest `priya`'s `phone`, and owes its webhook the
outage of `laptop`.
"""

import json
import time
from collections.abc import Callable, Mapping
from typing import Any

from scenarios.hosts import World
from tests.daemons.fresh import fresh
from tests.daemons.webhooks import PORT, Webhook, url
from tests.released import office
from tests.released.network import KEYS, PASSPHRASE, Node, answers, look_up, settle, side_by_side, until
from tests.released.office import OFFICE

NAMES = ("hub", "web", "partner", "laptop")
ONLINE = NAMES[:3]
RULES = """\
allow:
  - {from: non-guests, to: non-guests}
  - {from: mesh:work, to: web, ports: http}
  - {from: tag:server, to: internet, via: hub}
  - {from: laptop, to: db}
"""
REACH = ("web:ssh", "tag:server:http", "mesh:work:8080", "wiki")
SERVICE_FILES = {
    "/var/lib/smeg-api/token": "the token of the API\n",
    "/etc/smeg-sso/service.json": '{"issuer": "https://login.example.org"}\n',
    "/etc/smeg-sso/policy.yaml": "allow: {groups: [staff]}\n",
}
"""A backup copies these files of `smeg-api` and `smeg-sso`, whatever they hold."""
TOUR = (
    ("status", "home", "--all"), ("status", "--on", "web"), ("why", "hub", "--on", "web"), ("connections", "home"),
    ("connections", "--on", "web"), ("bridge", "list"), ("owners", "home"), ("rules", "status", "home"), ("shares",),
    ("history", "home"),
)  # fmt: skip
"""Commands that change nothing if they run on `hub`."""
DNS = (("erp.home.smeg", "AAAA"), ("wiki.home.smeg", "A"), ("db.home.smeg", "A"))
_CONFIGURATION = {**KEYS["one"], "answerAdmins": True, "connectionLog": False}
_CLOSE_WEBHOOK = (
    f"table inet closed {{ chain input {{ type filter hook input priority 0; tcp dport {PORT} reject; }}; }}"
)


def make(world: World) -> dict[str, Node]:
    keys = {"hub": KEYS["one"], "web": _CONFIGURATION, "partner": {}, "laptop": {"role": "client"}}
    nodes = {name: Node(fresh(world, name), world.wireguard(), **keys[name]) for name in NAMES}
    for name, address in (("hub", "192.168.77.1/24"), ("web", "192.168.77.2/24")):
        nodes[name].host.run(["ip", "address", "add", address, "dev", "eth0"])
    nodes["hub"].host.run(["ip", "route", "add", "default", "via", "192.168.77.254"])
    return nodes


def play(nodes: Mapping[str, Node]) -> dict[str, Any]:
    """Start the daemons and form the meshes. Returns the answers, and the backups of `hub` and `web`."""
    hub, web, partner, laptop = (nodes[name] for name in NAMES)
    side_by_side(*(node.start for node in nodes.values()))
    hub.call("new-mesh", name="home")
    web.join("home", hub, "--tag", "server", "--prefix", OFFICE)
    laptop.join("home", hub)
    settle(hub, "home", 3)
    _share_at_two_sites(hub, web)
    _bridge(hub, partner)
    _add_services_and_rules(hub)
    _add_guest(hub)
    web.do(("name", "accept", "office.lan"))
    _owe_alert(web, laptop)
    settle(hub, "home", 3)
    return {
        "answers": answers([hub], TOUR),
        "settings": {name: settings(nodes[name].call) for name in ("hub", "web")},
        "webhooks": web.ask("notify", "list")["webhooks"],
        "names": {f"{name} {type_}": look_up(hub, name, type_) for name, type_ in DNS},
        "configuration": (web.host.folder / "node.yaml").read_text(),
        "backups": {name: _backup(nodes[name]) for name in ("hub", "web")},
        "wall": int(time.time()),
    }


def _share_at_two_sites(hub: Node, web: Node) -> None:
    hub.do(("share", OFFICE, "--site", "zurich", "--yes"))
    until("web knows the first site", lambda: web.call("shares")["shares"])
    web.do(("share", OFFICE, "--site", "aarhus", "--yes"))
    until("hub knows both sites", lambda: len(hub.call("shares")["shares"]) == 2)


def _bridge(hub: Node, partner: Node) -> None:
    partner.call("new-mesh", name="work")
    hub.join("work", partner)
    hub.do(("bridge", "on"))
    address = partner.members("work")["partner"]["address"]
    until("the bridged address has a name", lambda: hub.cli("name", "add", "home", "erp", address).returncode == 0)


def _add_services_and_rules(hub: Node) -> None:
    providers = ("--served-by=web", "--served-by=hub")
    (hub.host.folder / "rules.yaml").write_text(RULES)
    hub.do(
        ("name", "add", "home", "wiki", *providers, "--port=443", "--check=https://:443/healthz", "--balance"),
        ("name", "add", "home", "db", *providers, "--port=5432", "--check=none", "--failback"),
        ("exit", "offer"),
        ("rules", "apply", "home", "rules.yaml", "--yes"),
    )


def _add_guest(hub: Node) -> None:
    guest = ("--owner=priya", "--lasts=3650d", f"--reach={REACH[0]}")
    hub.do(
        ("device", "add", "home", "phone", "--peer=web", "--output=phone.conf", *guest),
        ("grant", "home", "--owner=priya", *(f"--reach={each}" for each in REACH[1:])),
        ("device", "renew", "home", "phone", "--output=renewed.conf"),
        ("device", "disable", "home", "phone"),
    )


def _owe_alert(web: Node, laptop: Node) -> None:
    Webhook(web.host)
    web.do(("notify", "add", url("127.0.0.1", "topic"), "--watch=laptop", "--after=10s", "--direct"))
    web.host.run(["nft", _CLOSE_WEBHOOK])
    laptop.stop()
    (file,) = web.host.folder.glob("state/meshes/*/notify.json")
    until("the alert is owed", lambda: json.loads(file.read_bytes())["owed_members"])


def _backup(node: Node) -> str:
    for path, text in SERVICE_FILES.items():
        node.host.run(["install", "-D", "-m", "600", "/dev/stdin", path], input=text)
    (node.host.folder / "passphrase").write_text(PASSPHRASE)
    node.do(("backup", "node.backup", "--config", "node.yaml", "--passphrase-file", "passphrase"))
    return (node.host.folder / "node.backup").read_bytes().hex()


def settings(ask: Callable[..., Any]) -> dict[str, Any]:
    """A daemon's answers about what `play` has made."""
    in_home = ("list-names", "list-devices", "rules", "history")
    return {"shares": ask("shares"), "bridges": ask("bridges")} | {each: ask(each, mesh="home") for each in in_home}


def lasting(answers: Mapping[str, Any]) -> dict[str, Any]:
    """The parts of the result of `settings` that do not change with time."""
    shares = answers["shares"]
    return {
        "sites": office.pick(shares["shares"], "site", "first_site"),
        "services": office.pick(shares["service_addresses"], "address", "ports", "check", "selection"),
        "names": office.pick(answers["list-names"]["names"], "target", "site", "served_by"),
        "devices": office.pick(answers["list-devices"]["devices"], "wireguard", "tags", "owner", "ends", "disabled"),
        "rules": [answers["rules"][field] for field in ("version", "text", "signed", "by", "reaches")],
        "bridged": office.pick(answers["bridges"]["meshes"], "bridged", "configured"),
    }
