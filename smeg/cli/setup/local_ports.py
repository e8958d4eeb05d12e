"""Saves the forwards of `smeg-cli up`, checks that the daemon has opened its local ports, and explains the proxy."""

import os
import time
from collections.abc import Iterator, Sequence
from typing import TypedDict, cast

from smeg.cli.output import print_message, sanitise
from smeg.cli.program import report
from smeg.cli.settings import CliSettings
from smeg.cli.setup.daemon_options import reconfigure
from smeg.client.configuring import config_or_defaults
from smeg.client.polling import poll_for
from smeg.commands.declaration import Ask
from smeg.commands.members import MEMBERS
from smeg.commands.meshes import LIST_MESHES
from smeg.commands.names import LIST_NAMES
from smeg.commands.node import STATUS
from smeg.commands.values import ProblemRow
from smeg.config.userspace import ineffective_keys
from smeg.config.userspace_ports import LocalForward, PublishedPort
from smeg.documents.endpoints import Endpoint
from smeg.edges.netstack.lookups import SHORT_NAME_SECONDS, look_up
from smeg.edges.underlay.http_proxy import proxy_variables
from smeg.errors import LocalError
from smeg.problems.interfaces import LISTEN_FAILED
from smeg.util.dns_labels import is_label

_OPEN_SECONDS = 30.0
_STALE_SECONDS = 3.0
"""For so long, a reported failure may be about a port that is free again, or that is no longer configured."""


class LocalPorts(TypedDict):
    socks: str  # The local proxy, with userspace networking.
    port_problems: list[ProblemRow]  # The ports that the daemon cannot open.


def postpone_forwards(values: dict[str, object]) -> Sequence[LocalForward] | None:
    """Take the forwards out of the values to save, until the members are known. The saved ones stay until then,
    unless their ports are to be published."""
    forwards = cast("Sequence[LocalForward] | None", values.pop("localForward", None))
    if forwards is not None and "publish" in values:
        published = {each.local_port for each in cast("Sequence[PublishedPort]", values["publish"])}
        saved = config_or_defaults().local_forward
        values["localForward"] = tuple(each for each in saved if each.local_port not in published)
    return forwards


def save_forwards(settings: CliSettings, mesh: str, forwards: Sequence[LocalForward]) -> bool:
    """Save members by their long names, which the host's resolver cannot capture. Returns whether anything changed."""
    by_host = {each.to.host: each for each in forwards}
    long_names = {host: _long_name(settings.ask, mesh, forward) for host, forward in by_host.items()}
    saved = tuple(LocalForward(each.local_port, Endpoint(long_names[each.to.host], each.to.port)) for each in forwards)
    return reconfigure(settings, {"localForward": saved})


def _long_name(ask: Ask, mesh: str, forward: LocalForward) -> str:
    host = forward.to.host
    if not is_label(host) or host == "localhost":
        return host

    names = list(_names_in_meshes(ask, host))
    if len(names) > 1:
        message = f"this machine is in {mesh}, but the forwards were not saved: {host} could be {' or '.join(names)}"
        example = LocalForward(forward.local_port, Endpoint(names[0], forward.to.port))
        hint = f"repeat all forwards with one of these names, as in `smeg-cli up --forward {example}`"
        raise LocalError("ambiguous-node", message, hint)
    if not names:
        report("warning", f"no member is called {host}, so this host's resolver is asked first for each connection")
        return host
    if outside := look_up(host, SHORT_NAME_SECONDS):
        report("warning", f"the forward leads to {names[0]}; this host's own resolver gives {outside[0]} for {host}")
    return names[0]


def _names_in_meshes(ask: Ask, label: str) -> Iterator[str]:
    """The full DNS name of `label` in each mesh that has such a member, alias, device (`statics`) or DNS record."""
    meshes = ask(LIST_MESHES({}))["meshes"]
    zone = config_or_defaults().dns_zone
    for mesh in meshes:
        listed = ask(MEMBERS({"mesh": mesh["id"]}))
        records = ask(LIST_NAMES({"mesh": mesh["id"]}))["names"]
        labels = {name for row in listed["members"] for name in (row["name"], row["alias"])}
        labels |= {row["name"] for row in listed["statics"]}
        labels |= {row["name"].removesuffix(f".{mesh['name']}.{zone}") for row in records}
        if label in labels:
            is_unique = sum(each["name"] == mesh["name"] for each in meshes) == 1
            mesh_label = mesh["name"] if is_unique else mesh["id"]
            yield f"{label}.{mesh_label}.{zone}"


def await_local_ports(settings: CliSettings) -> LocalPorts:
    """Wait until the proxy and the forwards are open, or have failed. Raises `LocalError`."""
    config = config_or_defaults() if settings.socket is None else None
    began = time.monotonic()
    wanted: set[str] = set()
    if config is not None:
        for warning in ineffective_keys(config):
            report("warning", warning)
        wanted = set(map(str, config.local_forward))

    for _ in poll_for(_OPEN_SECONDS):
        status = settings.ask(STATUS({}))
        served = status.get("userspace")
        problems = [each for each in status["problems"] if each["code"] == LISTEN_FAILED.code]
        open_forwards = set(served["forwards"] if served else ())
        is_open = wanted <= open_forwards and not problems
        has_failed = bool(problems) and time.monotonic() > began + _STALE_SECONDS
        if is_open or has_failed:
            return {"socks": served["proxy"] if served else "", "port_problems": problems}
    raise LocalError("not-applied", "smeg-node has not opened the configured forwards", "run `smeg-cli reload`")


def show_local_ports(ports: LocalPorts) -> None:
    if proxy := ports["socks"]:
        config = config_or_defaults()
        others = proxy_variables(config, os.environ, own=False) if config.proxy is None else []
        if others:
            command = f'smeg-cli up --proxy "${others[0]}"'
            report("hint", f"{others[0]} names another proxy; to keep using it, run `{command}` before the next line")
        variables = f"http_proxy=http://{proxy} https_proxy=http://{proxy}"
        print_message(f"Programs reach members through a proxy:\n\n    export {variables}\n")
    for problem in ports["port_problems"]:
        report("problem", sanitise(problem["message"]))
        report("hint", sanitise(problem["hint"]))
