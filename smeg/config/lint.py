"""Finds settings in a configuration file that are valid, but may not do what the user expects."""

from __future__ import annotations

from collections.abc import Mapping
from difflib import get_close_matches
from ipaddress import ip_address

from smeg.config.keys import MESHES
from smeg.config.predecessor import EXIT_WARNING
from smeg.config.reading import read
from smeg.model.per_mesh_config import without_mesh


def lint(text: str, source: str, meshes: Mapping[str, str] | None) -> list[str]:
    """Returns one line for each remark, with the name of the file and the line number. `meshes` are the names of this
    node's meshes by id, or None if they are not known."""
    parsed = read(text)
    found = []
    for endpoint in parsed.values.get("metrics_listen", ()):
        if ip_address(endpoint.host).is_unspecified:
            remark = "metricsListen: every address of this host serves the metrics to anyone who can reach it"
            found.append((parsed.lines["metricsListen"], remark))
    if parsed.values.get("advertise_defaults"):
        found.append((parsed.lines["advertiseDefaults"], f"advertiseDefaults: {EXIT_WARNING}"))
    if parsed.values.get("metered") and parsed.values.get("role") == "peer":
        found.append((parsed.lines["role"], "role: has no effect, because a node with `metered: true` is a client"))
    for field, name in (("exit_or_direct", "exitOrDirect"), ("exit_local_names", "exitLocalNames")):
        if parsed.values.get(field) and not parsed.values.get("exit_use"):
            found.append((parsed.lines[name], f"{name}: has no effect without exitUse"))
    if meshes is not None:
        for name in without_mesh(parsed.meshes, meshes):
            remark = f"{MESHES}.{name}: this node is in no mesh with this name or id{_did_you_mean(name, meshes)}"
            found.append((parsed.mesh_lines[name], f"{remark}; the settings will apply if it joins one"))
    return [f"{source}:{line}: {remark}" for line, remark in sorted(found)]


def _did_you_mean(name: str, meshes: Mapping[str, str]) -> str:
    near = get_close_matches(name, meshes.values(), 1)
    return f" (did you mean {near[0]}?)" if near else ""
