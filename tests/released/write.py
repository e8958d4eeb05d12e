"""Records the interfaces of a release and the files that it leaves on disk, in `release-N.json.xz`.

A release is recorded by its own copy of this folder, because the imports here follow today's tree. So check out the
release's commit, which `kept.py` names, extend that copy by what the release newly stores, and run as root:

    .venv/bin/python -m tests.released.write N

A file must never lose anything. If it exists, only its missing parts are added.
"""

import json
import lzma
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import click

from actors.control.reports.metrics.families import FAMILIES
from scenarios.hosts import World
from scenarios.script.files import library
from scenarios.script.writing import write
from scenarios.searching.random_scripts import draw
from smeg.api.app import make_app
from smeg.api.daemon import Daemon
from smeg.config.configuration import defaults, parse
from smeg.config.keys import KEYS
from smeg.config.variables import with_variables
from tests.machines.bed import open_bed
from tests.machines.logins import boot_laptop
from tests.released import agency, campus, fleet, homelab, household, installation, jobs, lab, office, team, workstation
from tests.released.describing import commands, of_token, option_defaults, plain
from tests.released.folders import get_state
from tests.released.network import (
    DNS,
    INVITES,
    KNOWN,
    NAMES,
    TOUR,
    Node,
    administer,
    answers,
    files,
    look_up,
    make,
    play,
    side_by_side,
    until,
)

CONFIGURATIONS = (
    "",
    """
    name: paris-1
    publicEndpoint: "[2001:db8::7]:51800"
    gossipAddress: "*"
    logFormat: json
    """,
    """
    advertiseRoutes: true
    advertise: 2001:db8:1::/48
    exitProbe: "[2001:db8:ffff::1]:443"
    meshes:
      guests:
        advertiseRoutes: false
        importRoutes: ["!2001:db8::/32"]
    """,
    """
    stateDir: /srv/state
    runtimeDir: /srv/run
    controlGroup: staff
    name: every-key
    role: client
    publicEndpoint: [192.0.2.7, "one.example.org:700", "[2001:db8::7]:51800"]
    ipDiscovery: peers
    gossipPort: 700
    gossipAddress: 192.0.2.7
    backend: userspace
    wireguardProgram: /usr/local/bin/wireguard-go
    wireguardPort: 7000
    mtu: 1380
    forwarding: host
    keepAliveWg: 15
    heartBeatInterval: 2.5
    suspectAfter: 4
    restartGrace: 0
    repairInterval: 20
    advertiseRoutes: yes
    advertise: [2001:db8:1::/48, 2001:db8:2::/48]
    advertiseDefaults: true
    acceptDefaults: false
    importRoutes: [2001:db8::/32, "!::/0"]
    exportRoutes: "!2001:db8:7::/48"
    weight: 3
    shards: 8
    exitProbe: ["[2001:db8::1]:443", "[2001:db8::2]:443"]
    dnsAddress: ["::1", 127.0.0.1]
    dnsPort: 53
    dnsResolved: false
    preUp: /bin/true
    postUp: ["/usr/sbin/ip -6 rule add iif %i lookup 100", "/bin/sh -c 'echo $SMEG_MESH'"]
    preDown: /bin/true
    postDown: /bin/false
    hookTimeout: 2
    metricsListen: "[::1]:9700"
    logLevel: debug
    logFormat: text
    meshes:
      office: {acceptDefaults: true, postUp: /bin/true}
    """,
    """
    role: auto
    metered: true
    portMapping: true
    packetFilter: leave
    presharedKeys: false
    dnsZone: mesh.example.org
    hostsFile: /etc/hosts
    """,
    """
    tokenFile: /run/secrets/token
    hideAfter: 2m
    share: [192.168.1.0/24, {network: 192.168.2.0/24, site: lab, as: 10.201.0.0/24, bothWays: true}]
    exitOffer: true
    exitUse: gateway
    exitOrDirect: true
    exitLocalNames: true
    alias: shop
    services: [http:80, {name: dns, port: 53, protocol: udp, text: zone=home}]
    importRoutes: [192.168.0.0/16, "!192.168.7.0/24"]
    meshes:
      office: {alias: desk, services: ssh:22}
    """,
    """
    deviceDns: "[2001:db8::53]:5353"
    acceptNames: office.lan
    meshes:
      office: {acceptNames: [corp.local, Lab.Example.org]}
    """,
    """
    dnsUpstream: [192.0.2.53, "[2001:db8::53]:5353"]
    containerDns: true
    """,
    """
    ipv4Address: 10.20.0.5
    meshes:
      office: {ipv4Address: 172.20.127.255}
      guests: {ipv4Address: auto}
    """,
    """
    backend: netstack
    proxy: http://proxy.example.org:3128
    socksPort: 1081
    socksUsers: [1000, 1001]
    localForward: 5432:db.home.smeg:5432
    publish: [8080, "80:3000"]
    remoteDevices: false
    """,
    """
    backend: wireguard-go
    publicDns: "[2001:db8::53]:5353"
    socksUsers: any
    """,
    """
    exitUse: gateway
    exitExcept: [203.0.113.0/24, "2001:db8:80::/48", user:backup]
    notify: https://ntfy.example.org/my-topic
    meshes:
      office:
        notify: {url: "https://chat.example.org/hook", as: json, watch: [nas, tag:server], ignore: laptop, after: 10m}
    """,
    """
    answerAdmins: false
    connectionLog: false
    notify: {url: "https://ntfy.example.org/my-topic", direct: true}
    """,
)
"""Together they use every key."""
ENVIRONMENTS = (
    fleet.VARIABLES,
    {
        "SMEG_NAME": "web-1",
        "SMEG_GOSSIP_PORT": "700",
        "SMEG_DNS_PORT": "tcp://10.0.0.1:53",
        "SMEG_MTU": "",
        "SMEG_PUBLIC_ENDPOINT": "192.0.2.7,[2001:db8::7]:51800",
        "SMEG_POST_UP": "/bin/echo one,two",
        "SMEG_SHARE": "[{network: 192.168.2.0/24, site: lab}]",
        "SMEG_EXIT_OFFER": "true",
        "SMEG_MESHES": "{office: {acceptDefaults: true}}",
        "SMEG_TOKEN": "smeg1.AAAA",
    },
    {"SMEG_DEVICE_DNS": "192.168.1.2", "SMEG_ACCEPT_NAMES": "office.lan,lab.example.org"},
    {"SMEG_DNS_UPSTREAM": "192.0.2.53,[2001:db8::53]:5353", "SMEG_CONTAINER_DNS": "true"},
    {"SMEG_IPV4_ADDRESS": "10.20.0.5"},
    {"SMEG_BACKEND": "netstack", "SMEG_PUBLISH": "8080,80:3000", "SMEG_REMOTE_DEVICES": "false"},
    {"SMEG_PUBLIC_DNS": "192.0.2.53", "SMEG_SOCKS_USERS": "any"},
    {
        "SMEG_EXIT_USE": "gateway",
        "SMEG_EXIT_EXCEPT": "203.0.113.0/24,user:backup",
        "SMEG_NOTIFY": "https://ntfy.example.org/my-topic",
    },
    {"SMEG_ANSWER_ADMINS": "false", "SMEG_CONNECTION_LOG": "false"},
)
"""Variables that configure a daemon."""


def state(node: Node) -> dict[str, str]:
    return get_state(node.host.folder / "state")


def reports() -> dict[str, Any]:
    """The files that `smeg-scenario` writes: the record of a run, and the account of a soak."""
    program = [sys.executable, "-m", "scenarios.run"]
    with TemporaryDirectory() as folder:
        subprocess.run([*program, "run", "leader-dies", "--nodes", "4", "--quiet", "--report", folder], check=True)
        subprocess.run([*program, "soak", "--minutes", "0.1", "--keep", folder], check=True)
        (record,) = Path(folder).glob("leader-dies-*.json")
        return {"run": json.loads(record.read_bytes()), "soak": json.loads((Path(folder) / "soak.json").read_bytes())}


def record_office() -> dict[str, Any]:
    """The files, answers and kernel tables for rules, shares, exits and IPv4."""
    with World() as world:
        nodes = office.make(world)
        side_by_side(*(node.start for node in nodes.values()))
        office.play(nodes)
        # A relay hands a session to the kernel only after 16 packets.
        nodes["four"].host.run(["ping", "-c40", "-i0.05", nodes["one"].members("home")["two"]["address"]])
        until("the kernel relays", lambda: any("relay" in name for name in office.table_names(nodes["one"].host)))
        kept = {
            "answers": answers([nodes["one"]], office.TOUR),
            "settings": {name: office.settings(node) for name, node in nodes.items()},
            "tables": {name: office.tables(node.host) for name, node in nodes.items()},
        }
        side_by_side(*(node.stop for node in nodes.values()))
        return kept | {"states": {name: state(node) for name, node in nodes.items()}}


def record_fleet() -> dict[str, Any]:
    """The files and answers for devices, ephemeral members, places and `rename`."""
    with World() as world:
        nodes = fleet.make(world)
        token, one = fleet.play(nodes), nodes["one"]
        ephemeral = one.ask("invite", "--ephemeral", "--via", "mesh.example.org", "--via", "[2001:db8::7]:700")["token"]
        kept = {
            "token": token,
            "tokens": [[text, of_token(text)] for text in (token, ephemeral)],
            "answers": answers([one], fleet.TOUR),
            "settings": {name: fleet.settings(nodes[name]) for name in fleet.LIVING},
            "names": {f"{name} {type_}": look_up(one, name, type_) for name, type_ in fleet.DNS},
            "wall": int(time.time()),
        }
        # A killed daemon leaves the former values of the kernel's settings on its disk.
        one.daemon.kill9()
        side_by_side(nodes["two"].stop, nodes["job"].stop)
        return kept | {"states": {name: state(node) for name, node in nodes.items()}}


def record_jobs() -> dict[str, Any]:
    """The files for tallies."""
    with TemporaryDirectory() as folder:
        return jobs.play(Path(folder)) | {"states": {name: get_state(Path(folder, name)) for name in jobs.NAMES}}


def record_household() -> dict[str, Any]:
    """The files and answers for DNS records, accepted domains and changed devices."""
    with World() as world:
        nodes = household.make(world)
        former_key, one = household.play(nodes), nodes["one"]
        kept = {
            "former_key": former_key,
            "answers": answers([one], household.TOUR),
            "settings": {name: household.settings(node) for name, node in nodes.items()},
            "next_file": one.call("prepare-device", mesh="home", name="laptop", renew=True),
            "names": {f"{name} {type_}": look_up(one, name, type_) for name, type_ in household.DNS},
            "wall": int(time.time()),
        }
        side_by_side(*(node.stop for node in nodes.values()))
        return kept | {"states": {name: state(node) for name, node in nodes.items()}}


def record_workstation() -> dict[str, Any]:
    """The files and answers for `down`, web sign-ins and kept tokens."""
    with World() as world:
        nodes = workstation.make(world)
        kept, server = workstation.play(nodes), nodes["server"]
        server.ask("down")
        return kept | {"server": get_state(workstation.folder(server, workstation.STATE))}


def record_lab() -> dict[str, Any]:
    """The files and answers for manifests, an accepted loss and a chosen address."""
    with World() as world:
        nodes = lab.make(world)
        kept = lab.play(nodes)
        side_by_side(*(node.stop for node in nodes.values()))
        return kept | {"states": {name: state(nodes[name]) for name in ("one", "two")}}


def record_team() -> dict[str, Any]:
    """The files and answers for limits, owners and the sign-on service."""
    with TemporaryDirectory() as folder:
        return team.play(Path(folder))


def record_campus() -> dict[str, Any]:
    """The files and answers for `devices.json` and machines that have left."""
    with TemporaryDirectory() as folder:
        return campus.play(Path(folder))


def record_homelab() -> dict[str, Any]:
    """The files and answers for alerts, services, exit exceptions and guests."""
    with World() as world:
        nodes = homelab.make(world)
        kept = homelab.play(nodes)
        side_by_side(*(nodes[name].stop for name in homelab.ONLINE))
        return kept | {"states": {name: state(node) for name, node in nodes.items()}}


def record_agency() -> dict[str, Any]:
    """The files and answers for reaches, bridges, options of services, the order of sites, and settings in backups."""
    with World() as world:
        nodes = agency.make(world)
        kept = agency.play(nodes)
        side_by_side(*(nodes[name].stop for name in agency.ONLINE))
        return kept | {"states": {name: state(node) for name, node in nodes.items()}}


def record_installation() -> dict[str, Any]:
    """The layout of an installation, and a saved login. This needs test containers."""
    with open_bed(12) as bed:
        laptop = boot_laptop(bed)
        web = installation.add_server(bed, laptop, "-i", installation.SSH_KEY)
        return installation.describe(laptop, web)


def record_variables() -> dict[str, Any]:
    """The variable of each key, and the configuration that each of `ENVIRONMENTS` gives."""
    usual = defaults("host", True, {})
    return {
        "names": {key.name: key.variable for key in KEYS},
        "meanings": [[environ, plain(with_variables(usual, environ))] for environ in ENVIRONMENTS],
    }


def record() -> dict[str, Any]:
    kept: dict[str, Any] = {
        "commands": dict(commands()),
        "openapi": make_app(Daemon(Path("/nowhere"), 1.0)).openapi(),
        "metrics": {family.name: [family.kind, list(family.labels)] for family in FAMILIES},
        "configurations": [[text, plain(parse(text, "-", defaults("host", True, {})))] for text in CONFIGURATIONS],
        **reports(),
        "scripts": {path.stem: path.read_text() for path in library()}
        | {f"drawn-{seed}": write(draw(seed)) for seed in range(1, 11)},
    }
    with World() as world:
        nodes = make(world)
        side_by_side(*(node.start for node in nodes.values()))
        play(nodes)
        administer(nodes)
        kept["files"] = files(nodes["one"])
        kept["answers"] = answers([nodes["one"], nodes["three"]], TOUR)
        kept["names"] = {f"{name} {type_}": look_up(nodes["one"], name, type_) for name, type_ in DNS}
        texts = [nodes["one"].ask("invite", "home", *options)["token"] for options in INVITES]
        kept["tokens"] = [[text, of_token(text)] for text in texts]
        kept["hook"] = [line.partition("=")[0] for line in (nodes["one"].host.folder / "hook").read_text().splitlines()]
        meshes = {name: [row["name"] for row in node.ask("list-meshes")["meshes"]] for name, node in nodes.items()}
        kept["members"] = {
            name: {mesh: node.ask("members", mesh) for mesh in meshes[name]} for name, node in nodes.items()
        }
        kept["known"] = {
            name: {mesh: {" ".join(argv): node.ask(*argv, mesh) for argv in KNOWN} for mesh in meshes[name]}
            for name, node in nodes.items()
        }
        # One daemon is killed, so that it leaves the write-ahead log of its database. The others are stopped normally.
        nodes["three"].daemon.kill9()
        side_by_side(*(nodes[name].stop for name in NAMES if name != "three"))
        kept["states"] = {name: state(nodes[name]) for name in NAMES}
    return kept


FURTHER_PARTS: dict[str, Callable[[], Any]] = {
    "variables": record_variables,
    "surface": lambda: {"options": option_defaults()},
    "office": record_office,
    "fleet": record_fleet,
    "jobs": record_jobs,
    "household": record_household,
    "workstation": record_workstation,
    "lab": record_lab,
    "team": record_team,
    "campus": record_campus,
    "homelab": record_homelab,
    "agency": record_agency,
    "installation": record_installation,
}
"""The function that records each part that `record` lacks."""


def file_of(number: int) -> Path:
    return Path(__file__).with_name(f"release-{number}.json.xz")


def read_record(number: int) -> dict[str, Any]:
    return json.loads(lzma.decompress(file_of(number).read_bytes()))


def write_record(number: int, kept: dict[str, Any]) -> None:
    data = json.dumps(kept, separators=(",", ":"), default=sorted).encode()
    file_of(number).write_bytes(lzma.compress(data, preset=9))


@click.command()
@click.argument("number", type=int)
def main(number: int) -> None:
    kept = read_record(number) if file_of(number).exists() else record()
    try:
        for name, record_part in FURTHER_PARTS.items():
            if name not in kept:
                kept[name] = record_part()
    finally:
        write_record(number, kept)  # After a failure, the next run continues with the missing parts.


if __name__ == "__main__":
    main()
